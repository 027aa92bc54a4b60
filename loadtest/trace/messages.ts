/** Messages between an isolate and an owner in words. Times are left out: they are others in each run. */
import type { LeaseReply, LeaseRequest } from "../../shared/protocol/messages.ts";

export const toldAsk = ({ spent, credit, want }: LeaseRequest): string =>
  `Ask: "I have admitted ${spent}, and go no further than ${credit} until you answer. Requests that wait: ${want.length}."`;

export function toldAnswer(answer: LeaseReply): string {
  if (answer.kind !== "granted") return `Answer: ${answer.kind}`;
  const { credit, retryMs, fullMs = 0 } = answer;
  const denied = retryMs.length === 0 ? "" : ` Denied: ${retryMs.length}, and when that would fit.`;
  return `Answer: "You may go up to ${credit}.${denied}${fullMs > 0 ? " The limit is used up." : ""}"`;
}
