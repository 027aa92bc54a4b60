/** Sends an isolate's decision counters to its hub. */
import type { OutboundMessage, OutboundTopic } from "../../../shared/isolate/hub/flush-scheduler.ts";
import { decodeReceipt, parseReceipt } from "./report.ts";
import type { Reporter } from "./reporter.ts";

export interface ReportMessage extends OutboundMessage {
  readonly body: Uint8Array;
}

export const createReportTopic = (reporter: Reporter): OutboundTopic<ReportMessage> => ({
  method: "report",
  // The limiter for wrong admin tokens never connects to a hub, and hubs count only the application's requests.
  needsHub: true,
  turn: "waits",
  // Decision counters can wait for the next request.
  needsContext: () => false,
  needsFrequentPolls: (now) => reporter.isWatched(now),
  getInterval: (now) => reporter.getInterval(now),
  takeMessages: (now) => [{ method: "report", body: reporter.nextReport(now) }],
  onReply(_, reply) {
    const receipt = decodeReceipt(reply?.value);
    reporter.markLost();
    return receipt.ok ? reporter.onReply(receipt.value) : undefined;
  },
  onMessage(text) {
    const receipt = parseReceipt(text);
    return receipt === undefined ? undefined : reporter.onReply(receipt);
  },
  onInterrupted: () => reporter.markLost(),
  onHubChange: () => reporter.restart(),
});
