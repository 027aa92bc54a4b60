/**
 * Selects the clients that the report lists: for each rule, those with the most rejections and those closest
 * to the limit. Also keeps the totals over all rules.
 */
import type { LogEntry } from "../logs/entry.ts";
import { ClientHistory, type TrackedRule } from "./client-history.ts";
import type { LogProfile } from "./log-profile.ts";
import type { TimeAxis } from "./report/timeline.ts";
import type { TrialPlan } from "./simulation/trials.ts";
import type { TrialTally } from "./tally.ts";

/** Keeps each list short enough to read. */
export const TOP_CLIENTS_MAX = 10;

export interface ClientSelection {
  /** For each trial, the tracked rules by name. */
  readonly wanted: readonly ReadonlyMap<string, TrackedRule>[];
  readonly overall: OverallTally;
}

export function selectClients(
  { deployed }: TrialPlan,
  tallies: readonly TrialTally[],
  seen: LogProfile,
  axis: TimeAxis,
): ClientSelection {
  const tracked = tallies.slice(0, deployed.length).map(
    ({ byName, denied }) =>
      new Map(
        Array.from(byName, ([name, tally]) => {
          const topClients = [...tally.clients.top(TOP_CLIENTS_MAX), ...tally.nearest.top(TOP_CLIENTS_MAX)];
          return [
            name,
            {
              tally,
              denied,
              stories: new Map(topClients.map(({ text }) => [text, new ClientHistory(axis)])),
            },
          ];
        }),
      ),
  );
  return { wanted: tracked, overall: new OverallTally(seen, tallies.slice(0, deployed.length)) };
}

/** Totals over all rules: the busiest clients, and how many requests any rule would reject. */
export class OverallTally {
  readonly clients: ReadonlyMap<string, { requests: number; denied: number; readonly pops: Set<string> }>;
  denied = 0;
  readonly #tallies: readonly TrialTally[];

  constructor({ busiest }: LogProfile, tallies: readonly TrialTally[]) {
    const top = busiest.top(TOP_CLIENTS_MAX);
    this.clients = new Map(top.map(({ text }) => [text, { requests: 0, denied: 0, pops: new Set() }]));
    this.#tallies = tallies;
  }

  add({ client, pop }: LogEntry, number: number): void {
    const isDenied = this.#tallies.some(({ denied }) => denied.has(number));
    if (isDenied) {
      this.denied += 1;
    }
    const stats = this.clients.get(client);
    if (stats === undefined) {
      return;
    }
    stats.requests += 1;
    if (isDenied) {
      stats.denied += 1;
    }
    if (pop !== undefined) {
      stats.pops.add(pop);
    }
  }
}
