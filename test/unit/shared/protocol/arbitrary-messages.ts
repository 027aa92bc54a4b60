/** fast-check generators for messages of every kind, with the full range of each field. */
import * as fc from "fast-check";
import { CALENDAR_UNITS } from "../../../../shared/calendar.ts";
import type { Command, CommandAction, CommandReply } from "../../../../shared/protocol/commands.ts";
import type {
  Announcement,
  GrantReply,
  LeaseReply,
  LeaseRequest,
} from "../../../../shared/protocol/messages.ts";
import type { RulePolicy } from "../../../../shared/protocol/policy.ts";
import { durationMs, epochMs } from "../../../../shared/time.ts";

export const count = fc.oneof(
  fc.nat(),
  fc.maxSafeNat(),
  fc.constantFrom(0, 127, 128, 2 ** 31, 2 ** 32, 2 ** 53 - 1),
);
const length = count.map(durationMs);
const time = count.map(epochMs);
const positive = fc.integer({ min: 1 });
export const hex = (digits: number) =>
  fc.string({ unit: fc.constantFrom(..."0123456789abcdef"), minLength: digits, maxLength: digits });
export const text = fc.string({ unit: "grapheme" });

export const policy = fc.record(
  {
    version: hex(16),
    name: text,
    algorithm: fc.constantFrom("fixed-window", "sliding-window", "token-bucket"),
    limit: positive,
    grid: fc.record({ lengthMs: positive.map(durationMs), offsetMs: fc.nat().map(durationMs) }),
    calendar: fc.record({
      unit: fc.constantFrom(...CALENDAR_UNITS),
      timeZone: fc.constantFrom("UTC", "Europe/Berlin"),
    }),
    threshold: positive,
    tellSources: fc.boolean(),
    lease: fc.double({ min: 0.001, max: 1, noNaN: true }),
    grace: positive,
    burst: positive,
    blockForMs: fc.nat().map(durationMs),
  },
  { requiredKeys: ["version", "name", "algorithm", "limit", "grid"] },
) as fc.Arbitrary<RulePolicy>;

/** @param cost generates the running totals, which must remain safe integers if a test adds them up */
export const createLeaseRequests = (cost: fc.Arbitrary<number>): fc.Arbitrary<LeaseRequest> =>
  fc.record(
    {
      source: fc.string({ minLength: 1 }),
      pop: text,
      rule: policy,
      key: hex(32),
      label: text,
      seq: count,
      epochSeen: count,
      spent: cost,
      confirmed: cost,
      recent: fc.array(fc.record({ agoMs: fc.nat().map(durationMs), cost: positive }), { maxLength: 8 }),
      kept: cost,
      credit: cost,
      want: fc.array(positive, { maxLength: 8 }),
      refill: fc.boolean(),
      patienceMs: length,
    },
    {
      requiredKeys: [
        ...(["source", "pop", "rule", "key", "seq", "epochSeen", "spent", "confirmed"] as const),
        ...(["recent", "kept", "credit", "want", "refill", "patienceMs"] as const),
      ],
    },
  ) as fc.Arbitrary<LeaseRequest>;
export const leaseRequest = createLeaseRequests(count);

const notice = {
  epoch: count,
  version: count,
  fullMs: length,
  barredMs: length,
  askFirstMs: length,
  quota: fc.record({ limit: count, capacity: count }),
  limit: positive,
};

const granted = fc.record(
  {
    kind: fc.constant("granted"),
    ...notice,
    seq: count,
    credit: count,
    creditMs: length,
    retryMs: fc.array(length, { maxLength: 8 }),
    moreMs: length,
    remaining: count,
    resetMs: length,
    sources: count,
    busy: fc.boolean(),
  },
  {
    requiredKeys: [
      ...(["kind", "epoch", "version", "quota", "seq", "credit"] as const),
      ...(["creditMs", "retryMs", "remaining", "resetMs"] as const),
    ],
  },
) as fc.Arbitrary<GrantReply>;

export const leaseReply: fc.Arbitrary<LeaseReply> = fc.oneof(
  { weight: 3, arbitrary: granted },
  { weight: 1, arbitrary: fc.record({ kind: fc.constantFrom("replaced", "crowded"), seq: count }) },
);

export const announcement = fc.record(
  {
    key: hex(32),
    ruleVersion: hex(16),
    label: text,
    claimedBy: text,
    ...notice,
    claimedMs: length,
    recall: fc.array(text, { maxLength: 4 }),
    tell: fc.boolean(),
    isSurvey: fc.boolean(),
    sources: count,
    released: fc.boolean(),
    found: fc.boolean(),
  },
  { requiredKeys: ["key", "ruleVersion", "epoch", "version", "claimedMs", "recall"] },
) as fc.Arbitrary<Announcement>;

// ── Commands ────────────────────────────────────────────────────────────────────────────────────

const action: fc.Arbitrary<CommandAction> = fc.oneof(
  fc.record({ kind: fc.constantFrom("peek", "reset", "unblock") }),
  fc.record({ kind: fc.constant("block" as const), until: time }),
  fc.record({ kind: fc.constant("override" as const), limit: positive, until: time }),
  fc.constant({ kind: "override", limit: null } as const),
);
export const command = fc.record(
  { rule: policy, key: hex(32), label: text, action, call: fc.record({ id: hex(16), sentAt: time }) },
  { requiredKeys: ["rule", "key", "action", "call"] },
) as fc.Arbitrary<Command>;
const result = fc.record({
  rule: text,
  key: text,
  epoch: count,
  window: count,
  count,
  limit: positive,
  resetAt: time,
  claimed: fc.boolean(),
  claimedBy: text,
  sources: count,
  lent: count,
  busy: fc.boolean(),
  blockedUntil: fc.option(time),
  bannedUntil: fc.option(time),
  override: fc.option(fc.record({ limit: positive, until: time })),
});
export const commandReply: fc.Arbitrary<CommandReply> = fc.oneof(
  fc.record({ result }),
  fc.record({ error: fc.constantFrom("until-passed", "until-too-far", "limit-too-large") }),
  fc.record({ error: fc.constantFrom("unknown-schema", "malformed"), speaks: count }),
);
