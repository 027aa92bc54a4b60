import type { Calendar } from "../calendar.ts";

/**
 * The settings of a rule that affect its guarantee or its latency. A setting is disabled if it is missing, 0
 * or `off`.
 */
export interface RuleSettings {
  /** With an automatic threshold: the maximum overshoot, as a fraction of the limit. */
  readonly excessMax?: number | undefined;
  readonly lease?: "auto" | number;
  readonly grace?: number;
  readonly spread?: "auto" | "off";
  /** Set only for calendar windows. */
  readonly calendar?: Calendar | undefined;
}
