/** The periods of trouble that a hub remembers, so that plug-ins can show them. */

import type { DurationMs, EpochMs } from "../time.ts";
import { durationMs } from "../time.ts";

/** A time during which a rule sheds load at one hub (`shedding.ts`). */
export interface SheddingPeriod {
  readonly ruleVersion: string;
  /** The rule's name, if an announcement has stated it. */
  readonly rule?: string | undefined;
  readonly since: EpochMs;
  /** Moves for as long as the load lasts. */
  readonly until: EpochMs;
}

/** The dashboard shows the end of a `SheddingPeriod` for this long. */
export const SHEDDING_SHOWN_FOR: DurationMs = durationMs(3_600_000);

/** A time during which the platform refused connections to a hub, because the hub was overloaded. */
export interface HubOverload {
  readonly since: EpochMs;
  readonly until: EpochMs;
}

/** The dashboard shows a `HubOverload` for this long after its end. A shorter pause does not end it. */
export const OVERLOAD_SHOWN_FOR: DurationMs = durationMs(300_000);
