/** Draws the faults of a run from its seed. The seed fixes what is done and when, but not how the processes are scheduled. */
import { drawBelow, seededRandom, seedFor, shuffled } from "../../simulation/tools/random.ts";

export const FAULT_KINDS = [
  "kill",
  "upgrade",
  "peer-partition",
  "pause",
  "bucket-partition",
  "rolling-restart",
  "peer-delay",
  "bucket-delay",
] as const;

export type FaultKind = (typeof FAULT_KINDS)[number];

export interface Fault {
  readonly kind: FaultKind;
  /** The time since the end of the previous fault, or since the start of the load. */
  readonly afterMs: number;
  /** A restart and an upgrade last as long as they need. */
  readonly durationMs: number;
  /** The affected members, by index. A restart and an upgrade take all members, in this order. */
  readonly members: readonly number[];
  /** The delay of a link, in each direction. */
  readonly delayMs: number;
  readonly partition: "silent" | "refusing";
}

export interface Plan {
  readonly seed: number;
  readonly size: number;
  /** How the clients' requests reach the limiter. */
  readonly via: "middleware" | "api";
  /** Divides workerd's 20 s until a takeover. Most runs shorten that time, so that they see more takeovers. */
  readonly timeDivisor: number;
  readonly banAfterMs: number;
  readonly faults: readonly Fault[];
}

export function drawPlan(seed: number): Plan {
  const random = seededRandom(seedFor(seed, "faults"));
  const between = (least: number, most: number): number => least + drawBelow(random, most - least + 1);
  const size = random() < 0.2 ? 4 : 3;
  // Consecutive seeds cover all kinds. An upgrade can only be the first fault.
  const laterKinds = shuffled(FAULT_KINDS, random).filter((kind) => kind !== "upgrade");
  const kinds = [FAULT_KINDS[seed % FAULT_KINDS.length] as FaultKind, ...laterKinds.slice(0, between(0, 2))];
  const faults = kinds.map((kind): Fault => {
    const takesAll = kind === "upgrade" || kind === "rolling-restart" || random() < 0.2;
    return {
      kind,
      afterMs: between(3_000, 8_000),
      durationMs: between(500, 13_000),
      members: shuffled([...Array(size).keys()], random).slice(0, takesAll ? size : 1),
      delayMs: between(20, 400),
      partition: random() < 0.5 ? "silent" : "refusing",
    };
  });
  return {
    seed,
    size,
    via: random() < 0.6 ? "middleware" : "api",
    timeDivisor: random() < 0.1 ? 1 : 2,
    banAfterMs: between(500, 6_000),
    faults,
  };
}

export const formatPlan = ({ size, via, timeDivisor, faults }: Plan): string =>
  `${size} processes, ${via}, takeover after ${20 / timeDivisor} s, ${faults.map(({ kind }) => kind).join(" + ")}`;
