/**
 * Converts the limiter's message counts into billable platform usage. It overestimates: calls that overlap in
 * one Durable Object are billed as if each ran alone.
 */
import { HUB_COALESCE } from "../../shared/hub/feed.ts";
import { REGIONS } from "../../shared/places/region.ts";
import { type Bill, estimateBill, type Usage } from "./prices.ts";

/** Totals of one run. */
export interface MessageCounts {
  /** Calls from Workers to owners. */
  readonly calls: number;
  /** Lease requests in those calls. */
  readonly asks: number;
  /** Rows that owners wrote for those calls, excluding the rows for alarms. */
  readonly rowsWritten: number;
  /** Calls from owners to hubs: one per hub for each announcement. */
  readonly announcements: number;
  /** Frames that hubs sent to isolates. They are free. */
  readonly frames: number;
  /** Connections that isolates opened to their hubs. */
  readonly connections: number;
  /** Accounts that owners opened. Each sets an alarm, which later deletes its row. */
  readonly opened: number;
}

export const NO_MESSAGES: MessageCounts = {
  calls: 0,
  asks: 0,
  rowsWritten: 0,
  announcements: 0,
  frames: 0,
  connections: 0,
  opened: 0,
};

/**
 * How long a call keeps an owner active, which is until its write is confirmed. This is a generous estimate.
 */
const CALL_SECONDS = 0.01;
/** How long each of these keeps a hub active, in seconds. These are generous estimates. */
export const HUB_SECONDS = { connection: 0.005, message: 0.001, row: 0.01 } as const;
/** Setting the alarm writes one row, and the alarm deletes one. */
const ALARM_ROWS = 2;

/**
 * Returns the billable usage for these messages.
 * @param farthestHubMs how long an announcement keeps an owner active, which is until the farthest hub has
 *   replied
 */
export function estimateUsage(messages: MessageCounts, requests: number, farthestHubMs: number): Usage {
  const { calls, asks, rowsWritten, announcements, connections, opened } = messages;
  const announced = announcements / REGIONS.length;
  return {
    requests,
    objectRequests: calls + announcements + connections + opened,
    rowsWritten: rowsWritten + ALARM_ROWS * opened,
    // An owner that was hibernated reads one row per lease request. An active owner reads none.
    rowsRead: asks,
    objectSeconds: calls * CALL_SECONDS + (announced * farthestHubMs + announcements * HUB_COALESCE) / 1_000,
  };
}

/** Scales the bill to a million requests with the same average usage. */
export function estimateBillPerMillion(
  messages: MessageCounts,
  requests: number,
  farthestHubMs: number,
): Bill {
  const usage = estimateUsage(messages, requests, farthestHubMs);
  const scale = requests === 0 ? 0 : 1e6 / requests;
  return estimateBill({
    requests: usage.requests * scale,
    objectRequests: usage.objectRequests * scale,
    rowsWritten: usage.rowsWritten * scale,
    rowsRead: usage.rowsRead * scale,
    objectSeconds: usage.objectSeconds * scale,
  });
}
