/** The scenario of a script, read strictly: what the runner does not do must not look done. */
import { RunnerError, refuseOthers } from "./error.ts";
import type { Load } from "./executor.ts";
import { constantArrivals, durationOf, rampingArrivals } from "./schedule.ts";

/** How long iterations may go on after the last start, as in k6. */
const GRACE_MS = 30_000;

const FIELDS = {
  "constant-arrival-rate": ["rate", "duration", "preAllocatedVUs"],
  "ramping-arrival-rate": ["startRate", "stages", "preAllocatedVUs"],
  // One VU and one iteration, which are k6's defaults.
  "shared-iterations": ["maxDuration"],
} as const;

/** The compiler holds the scripts to k6's own types. */
export interface Scenario {
  readonly executor: keyof typeof FIELDS;
  readonly rate: number;
  readonly duration: string;
  readonly startRate: number;
  readonly stages: readonly { readonly target: number; readonly duration: string }[];
  readonly preAllocatedVUs: number;
  readonly maxDuration: string;
}

/** Throws `RunnerError` for what the runner cannot do. */
export function loadOf({ executor, ...given }: Scenario): Load {
  if (!Object.hasOwn(FIELDS, executor))
    throw new RunnerError(`the built-in runner has no executor ${executor}`);
  refuseOthers("field", given, FIELDS[executor]);
  if (executor === "shared-iterations")
    return { arrivals: [0], vus: 1, graceMs: durationOf(given.maxDuration) + GRACE_MS };
  const arrivals =
    executor === "constant-arrival-rate"
      ? constantArrivals(given.rate, durationOf(given.duration))
      : rampingArrivals(
          given.startRate,
          given.stages.map(({ target, duration }) => ({ target, durationMs: durationOf(duration) })),
        );
  return { arrivals, vus: given.preAllocatedVUs, graceMs: GRACE_MS };
}
