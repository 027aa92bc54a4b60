/**
 * All reports to a hub share one budget. The hub divides it by its connections, and states the result as an interval. Each
 * isolate then gets one turn per interval. The turns have random offsets, so that an event that reaches all isolates at
 * once, such as an announcement or a dashboard that opens, causes no burst that would delay revocations and bans.
 */
import { type DurationMs, durationMs } from "../time.ts";
import { ANNOUNCEMENTS_PER_SECOND } from "./announcement-load.ts";

/** This leaves two fifths of a hub's 500 events per second to the connections, even while announcements are at their limit. */
export const REPORTS_PER_SECOND: number = ANNOUNCEMENTS_PER_SECOND / 2;

/** Returns the interval for a hub's isolates in whole seconds, or 0 if all of them may report at every poll. */
export const getReportInterval = (connections: number): DurationMs =>
  durationMs(connections > REPORTS_PER_SECOND ? 1_000 * Math.ceil(connections / REPORTS_PER_SECOND) : 0);

/**
 * The maximum number of rules in one report. An environment variable holds 30 to 40 rules, and a bundled file
 * holds more.
 */
export const RULES_REPORTED_MAX = 1_024;
