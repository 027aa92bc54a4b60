/** Whom the answer names: of each rule those who were denied most, and who came closest; and what all came to. */
import type { LogEntry } from "../logs/entry.ts";
import type { Seen } from "./seen.ts";
import { Story, type Wanted } from "./stories.ts";
import type { TrialTally } from "./tally.ts";
import type { Axis } from "./timeline.ts";
import type { Trials } from "./trials.ts";

/** A list that somebody reads to its end. */
export const SHOWN_MAX = 10;

export interface Selected {
  /** By the rule's name, for each trial. */
  readonly wanted: readonly ReadonlyMap<string, Wanted>[];
  readonly overall: Overall;
}

export function select(
  { deployed }: Trials,
  tallies: readonly TrialTally[],
  seen: Seen,
  axis: Axis,
): Selected {
  const wanted = tallies.slice(0, deployed.length).map(
    ({ byName, denied }) =>
      new Map(
        Array.from(byName, ([name, tally]) => {
          const shown = [...tally.clients.top(SHOWN_MAX), ...tally.nearest.top(SHOWN_MAX)];
          return [
            name,
            { tally, denied, stories: new Map(shown.map(({ text }) => [text, new Story(axis)])) },
          ];
        }),
      ),
  );
  return { wanted, overall: new Overall(seen, tallies.slice(0, deployed.length)) };
}

/** All requests, whatever the rule: who sent most of them, and how many any rule would deny. */
export class Overall {
  readonly clients: ReadonlyMap<string, { requests: number; denied: number; readonly pops: Set<string> }>;
  denied = 0;
  readonly #tallies: readonly TrialTally[];

  constructor({ busiest }: Seen, tallies: readonly TrialTally[]) {
    const top = busiest.top(SHOWN_MAX);
    this.clients = new Map(top.map(({ text }) => [text, { requests: 0, denied: 0, pops: new Set() }]));
    this.#tallies = tallies;
  }

  add({ client, pop }: LogEntry, number: number): void {
    const isDenied = this.#tallies.some(({ denied }) => denied.has(number));
    if (isDenied) this.denied += 1;
    const known = this.clients.get(client);
    if (known === undefined) return;
    known.requests += 1;
    if (isDenied) known.denied += 1;
    if (pop !== undefined) known.pops.add(pop);
  }
}
