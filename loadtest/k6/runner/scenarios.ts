/** Parses a script's scenario. Unsupported fields are errors, so that they are never silently ignored. */
import { RunnerError, rejectUnknownFields } from "./error.ts";
import type { Load } from "./executor.ts";
import { constantArrivals, parseDuration, rampingArrivals } from "./schedule.ts";

/** How long iterations may continue after the last one has started, as in k6. */
const GRACE_MS = 30_000;

const FIELDS = {
  "constant-arrival-rate": ["rate", "duration", "preAllocatedVUs"],
  "ramping-arrival-rate": ["startRate", "stages", "preAllocatedVUs"],
  // One VU and one iteration, which are k6's defaults.
  "shared-iterations": ["maxDuration"],
} as const;

/** The scripts are type-checked against k6's own types, so these fields need no validation. */
export interface Scenario {
  readonly executor: keyof typeof FIELDS;
  readonly rate: number;
  readonly duration: string;
  readonly startRate: number;
  readonly stages: readonly { readonly target: number; readonly duration: string }[];
  readonly preAllocatedVUs: number;
  readonly maxDuration: string;
}

/** Throws a `RunnerError` for an unsupported executor or field. */
export function parseScenario({ executor, ...given }: Scenario): Load {
  if (!Object.hasOwn(FIELDS, executor)) {
    throw new RunnerError(`the built-in runner has no executor ${executor}`);
  }
  rejectUnknownFields("field", given, FIELDS[executor]);
  if (executor === "shared-iterations") {
    return { arrivals: [0], vus: 1, graceMs: parseDuration(given.maxDuration) + GRACE_MS };
  }
  const arrivals =
    executor === "constant-arrival-rate"
      ? constantArrivals(given.rate, parseDuration(given.duration))
      : rampingArrivals(
          given.startRate,
          given.stages.map(({ target, duration }) => ({ target, durationMs: parseDuration(duration) })),
        );
  return { arrivals, vus: given.preAllocatedVUs, graceMs: GRACE_MS };
}
