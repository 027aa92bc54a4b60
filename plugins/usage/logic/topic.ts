/** Sends an isolate's usage to its hub. */
import {
  type OutboundMessage,
  type OutboundTopic,
  POLL_INTERVAL,
} from "../../../shared/isolate/hub/flush-scheduler.ts";
import { type DurationMs, durationMs, type EpochMs } from "../../../shared/time.ts";
import { USAGE_INTERVAL } from "./parts.ts";

const NO_DELAY: DurationMs = durationMs(0);

/** The usage that an isolate has counted and no collector has stored yet. */
export interface PendingUsage {
  /** How long usage may be batched, or `undefined` if there is nothing to send. */
  readonly batchDelayMs: DurationMs | undefined;
  /** Returns all unacknowledged usage as messages. */
  getPendingMessages(now: EpochMs): readonly string[];
  onMessage(text: string): void;
}

export interface UsageMessage extends OutboundMessage {
  readonly body: string;
}

export const createUsageTopic = (usage: PendingUsage): OutboundTopic<UsageMessage> => ({
  method: "usage",
  // An evicted isolate loses its unsent usage, so usage is never delayed.
  turn: "borrows",
  needsStandby: true,
  needsContext: () => usage.batchDelayMs !== undefined,
  needsFrequentPolls: () => true,
  // All isolates send new usage in the same second, so that their hub can sleep for the rest of the interval.
  // If they are too many for one second, the offset spreads them.
  getInterval(now, offsetMs) {
    const delayMs = usage.batchDelayMs;
    return delayMs === USAGE_INTERVAL && (now - offsetMs) % USAGE_INTERVAL < POLL_INTERVAL
      ? NO_DELAY
      : delayMs;
  },
  takeMessages: (now) => usage.getPendingMessages(now).map((body) => ({ method: "usage", body })),
  onReply: (_, reply) => void usage.onMessage(String(reply?.value)),
  onMessage: (text) => void usage.onMessage(text),
});
