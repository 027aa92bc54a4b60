/** Turns a violation into a readable counterexample: the shortest violating event order of its world. */

import type { WorldEvent } from "./events.ts";
import { buildTranscript, countLines, explore, findShortest } from "./explore.ts";
import type { ModelWorld } from "./model-world.ts";
import { listScripts, type Script, type WorldSpec } from "./scripts.ts";

/** The time limit for finding a shorter order. */
const SHRINK_MS = 20_000;

/** A longer transcript contains a loop, and is abbreviated. */
const FULL_TRANSCRIPT_MAX = 40;

export interface Counterexample {
  readonly world: string;
  readonly rules: readonly object[];
  /** The last line describes the violation. */
  readonly transcript: readonly string[];
  /** False if the search for a shorter order timed out. */
  readonly isShortest: boolean;
}

export function shrink(
  World: typeof ModelWorld,
  world: WorldSpec,
  found: { readonly script: Script; readonly order: readonly WorldEvent[] },
): Counterexample {
  const until = Date.now() + SHRINK_MS;
  const isTimeUp = (): boolean => Date.now() > until;
  let best = found;
  for (const script of listScripts(world)) {
    const order = findShortest(World, script, countLines(best.order), isTimeUp);
    if (order !== undefined) {
      best = { script, order };
    }
  }
  const transcript = abbreviate(buildTranscript(World, best.script, best.order));
  return { world: world.name, rules: best.script.rules, transcript, isShortest: !isTimeUp() };
}

/** Omits timers without an effect, and the longest run of lines that differ from earlier ones only in their numbers. */
function abbreviate(all: readonly string[]): readonly string[] {
  if (all.length <= FULL_TRANSCRIPT_MAX) {
    return all;
  }
  const lines = all.filter((line) => !line.endsWith("wakes"));
  const shapes = lines.map((line) => line.replace(/[\d.\s]+/g, ""));
  let [from, longest] = [0, { from: 0, to: 0 }];
  shapes.forEach((shape, at) => {
    if (shapes.indexOf(shape) === at) {
      from = at + 1;
    } else if (at + 1 - from > longest.to - longest.from) {
      longest = { from, to: at + 1 };
    }
  });
  if (longest.to === 0) {
    return lines;
  }
  return lines.toSpliced(
    longest.from,
    longest.to - longest.from,
    `      …  ${longest.to - longest.from} lines like those above`,
  );
}

/** Checks the worlds in order, up to the first violation. */
export function findCounterexample(
  World: typeof ModelWorld,
  worlds: readonly WorldSpec[],
): Counterexample | undefined {
  for (const world of worlds) {
    for (const script of listScripts(world)) {
      const order = explore(World, script).violating;
      if (order !== undefined) {
        return shrink(World, world, { script, order });
      }
    }
  }
  return undefined;
}

export function formatCounterexample({ world, rules, transcript, isShortest }: Counterexample): string {
  const which = isShortest
    ? "The shortest counterexample"
    : "The shortest counterexample that was found in time";
  return `${which} in "${world}", under ${JSON.stringify(rules)}:\n${transcript.join("\n")}\n`;
}
