/** Lease requests for tests of owners. */
import type { CommandCall } from "../../../shared/protocol/commands.ts";
import type { LeaseRequest } from "../../../shared/protocol/messages.ts";
import type { RulePolicy } from "../../../shared/protocol/policy.ts";
import { durationMs, epochMs } from "../../../shared/time.ts";

export const NOW = epochMs(1_700_000_000_000);

export const POLICY: RulePolicy = {
  version: "0123456789abcdef",
  name: "login",
  algorithm: "sliding-window",
  limit: 5,
  threshold: 1,
  lease: 0.5,
  grid: { lengthMs: durationMs(60_000), offsetMs: durationMs(0) },
};

export const buildLeaseRequest = (fields: Partial<LeaseRequest> = {}): LeaseRequest => ({
  source: "00000000000000aa.1",
  pop: "LHR",
  rule: POLICY,
  key: "0123456789abcdef0123456789abcdef",
  seq: 1,
  epochSeen: 0,
  spent: 0,
  confirmed: 0,
  recent: [],
  kept: 0,
  credit: 0,
  want: [],
  refill: false,
  patienceMs: durationMs(0),
  ...(fields.refill && { leaseMax: Number.MAX_SAFE_INTEGER }),
  ...fields,
});

let callCount = 0;

/** Returns the `call` of a command's first attempt, with a new ID. */
export function createCall(sentAt: number = NOW): CommandCall {
  callCount += 1;
  return { id: callCount.toString(16).padStart(16, "0"), sentAt: epochMs(sentAt) };
}
