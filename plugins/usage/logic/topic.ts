/** Sends an isolate's usage to its hub. */
import type { OutboundMessage, OutboundTopic } from "../../../shared/hub/flush-scheduler.ts";
import type { DurationMs } from "../../../shared/time.ts";

/** The usage that an isolate has counted and no collector has stored yet. */
export interface PendingUsage {
  /** How long usage may be batched, or `undefined` if there is nothing to send. */
  readonly batchDelayMs: DurationMs | undefined;
  /** Returns all unacknowledged usage as messages. */
  getPendingMessages(): readonly string[];
  onMessage(text: string): void;
}

export interface UsageMessage extends OutboundMessage {
  readonly body: string;
}

export const createUsageTopic = (usage: PendingUsage): OutboundTopic<UsageMessage> => ({
  method: "usage",
  needsContext: () => usage.batchDelayMs !== undefined,
  getInterval: () => usage.batchDelayMs,
  takeMessages: () => usage.getPendingMessages().map((body) => ({ method: "usage", body })),
  onReply: (_, reply) => void usage.onMessage(String(reply?.value)),
  onMessage: (text) => void usage.onMessage(text),
});
