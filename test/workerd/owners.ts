/** Owner objects, and what an isolate would ask of them. */
import { env } from "cloudflare:workers";
import type { KeyOwner } from "../../presets/objects.ts";
import { decodeReply, encodeLeaseRequests } from "../../shared/protocol/lease-codec.ts";
import type { GrantReply, LeaseReply, LeaseRequest } from "../../shared/protocol/messages.ts";
import type { RulePolicy } from "../../shared/protocol/policy.ts";
import { durationMs } from "../../shared/time.ts";
import { askWith } from "../unit/core/credit-asks.ts";

export type Owner = DurableObjectStub<KeyOwner>;

let names = 0;
export const newOwner = (): Owner => {
  names += 1;
  return env.KEY_OWNER.getByName(`owner-${names}`);
};

/** A window of 30 days: no test depends on where in it it starts. Nothing is lent ahead, so each number is exact. */
export const policy: RulePolicy = {
  version: "00112233445566aa",
  name: "test",
  algorithm: "fixed-window",
  limit: 5,
  grid: { lengthMs: durationMs(30 * 86_400_000), offsetMs: durationMs(0) },
};

export const askOf = (fields: Partial<LeaseRequest> = {}): LeaseRequest =>
  askWith({ source: "a.1", rule: policy, ...fields });

/** The same as bytes. */
export const frameOf = (...fields: readonly Partial<LeaseRequest>[]): Uint8Array =>
  encodeLeaseRequests(fields.map(askOf));

/** What was spent so long ago. */
export const spent = (cost: number, agoMs = 0): Pick<LeaseRequest, "spent" | "credit" | "recent"> => ({
  spent: cost,
  credit: cost,
  recent: [{ agoMs: durationMs(agoMs), cost }],
});

export async function answerOf(owner: Owner, fields: Partial<LeaseRequest>): Promise<LeaseReply> {
  const asks = [askOf(fields)];
  const reply = decodeReply(await owner.ask(frameOf(fields)), asks);
  if (!reply.ok) throw new Error(`no answer: ${JSON.stringify(reply)}`);
  return reply.replies[0] as LeaseReply;
}

/** Sends an Ask that is granted something, or nothing. */
export async function ask(owner: Owner, fields: Partial<LeaseRequest>): Promise<GrantReply> {
  const answer = await answerOf(owner, fields);
  if (answer.kind !== "granted") throw new Error(answer.kind);
  return answer;
}
