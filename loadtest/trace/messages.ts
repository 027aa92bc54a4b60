/** Describes the messages between an isolate and an owner. Times are omitted, because they differ in each run. */
import type { LeaseReply, LeaseRequest } from "../../shared/protocol/messages.ts";

export const describeLeaseRequest = ({ spent, credit, want }: LeaseRequest): string =>
  `Lease request: the isolate has allowed ${spent}, and allows at most ${credit} in total until the reply. Waiting requests: ${want.length}.`;

export function describeReply(reply: LeaseReply): string {
  if (reply.kind !== "granted") return `Reply: ${reply.kind}`;
  const { credit, retryMs, fullMs = 0 } = reply;
  const rejected = retryMs.length === 0 ? "" : ` Rejected requests: ${retryMs.length}.`;
  return `Reply: the isolate may allow ${credit} in total.${rejected}${fullMs > 0 ? " The quota is used up." : ""}`;
}
