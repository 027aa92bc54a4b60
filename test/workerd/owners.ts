/** Creates owners, and sends them lease requests as an isolate would. */
import { env } from "cloudflare:workers";
import type { KeyOwner } from "../../presets/objects.ts";
import { decodeReply, encodeLeaseRequests } from "../../shared/protocol/lease-codec.ts";
import type { GrantReply, LeaseReply, LeaseRequest } from "../../shared/protocol/messages.ts";
import type { RulePolicy } from "../../shared/protocol/policy.ts";
import { durationMs } from "../../shared/time.ts";
import { buildLeaseRequest } from "../unit/support/lease-request-fixtures.ts";

export type Owner = DurableObjectStub<KeyOwner>;

let ownerCount = 0;
export const newOwner = (): Owner => {
  ownerCount += 1;
  return env.KEY_OWNER.getByName(`owner-${ownerCount}`);
};

/** A test never crosses the end of a 30-day window. No lease is granted in advance, so every count is exact. */
export const policy: RulePolicy = {
  version: "00112233445566aa",
  name: "test",
  algorithm: "fixed-window",
  limit: 5,
  grid: { lengthMs: durationMs(30 * 86_400_000), offsetMs: durationMs(0) },
};

export const createLeaseRequest = (fields: Partial<LeaseRequest> = {}): LeaseRequest =>
  buildLeaseRequest({ source: "a.1", rule: policy, ...fields });

/** Encodes one lease request for each argument. */
export const encodeFrame = (...fields: readonly Partial<LeaseRequest>[]): Uint8Array =>
  encodeLeaseRequests(fields.map(createLeaseRequest));

/** Returns the fields of a lease request that report a cost spent `agoMs` ago. */
export const reportSpent = (cost: number, agoMs = 0): Pick<LeaseRequest, "spent" | "credit" | "recent"> => ({
  spent: cost,
  credit: cost,
  recent: [{ agoMs: durationMs(agoMs), cost }],
});

export async function getReply(owner: Owner, fields: Partial<LeaseRequest>): Promise<LeaseReply> {
  const requests = [createLeaseRequest(fields)];
  const decoded = decodeReply(await owner.ask(encodeFrame(fields)), requests);
  if (!decoded.ok) {
    throw new Error(`no reply: ${JSON.stringify(decoded)}`);
  }
  return decoded.replies[0] as LeaseReply;
}

/** Sends a lease request, and throws unless the reply is a grant. The grant may be zero. */
export async function requestLease(owner: Owner, fields: Partial<LeaseRequest>): Promise<GrantReply> {
  const reply = await getReply(owner, fields);
  if (reply.kind !== "granted") {
    throw new Error(reply.kind);
  }
  return reply;
}
