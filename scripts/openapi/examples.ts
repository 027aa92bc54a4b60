/** Values that several examples of the document share. A test validates every example against its schema. */
import { DEFAULT_ALGORITHM } from "../../shared/algorithms/table.ts";

export const NOW = 1_795_604_920_000;
export const HASH = "9f2c41d07be35a68c1e04d7f83b6a529";
export const RECEIPT = `5d1c0a7e42b9f386.${HASH}.0b7e5f21c9d4a683`;

export const REQUEST = { rule: "mail", key: "user-42" };
export const CLIENT = { rule: "login", key: "203.0.113.9" };

const reset = NOW + 60_000;

/** Returns a decision's own quota, and the same as the only entry of `quotas`. */
export const buildQuota = (rule: string, limit: number, remaining: number): object => ({
  rule,
  limit,
  remaining,
  reset,
  quotas: [{ rule, limit, remaining, reset }],
});

export const ALLOWED = {
  success: true,
  ...buildQuota("mail", 20, 19),
  retryAfter: 0,
  source: "local",
};
export const REJECTED = {
  success: false,
  ...buildQuota("mail", 20, 0),
  retryAfter: 53,
  reason: "limit",
  source: "owner",
};

export const ACCOUNT = {
  rule: "login",
  key: HASH,
  count: 7,
  limit: 20,
  resetAt: reset,
  blockedUntil: null,
  bannedUntil: null,
  override: null,
  claimed: true,
  claimedBy: "LHR",
  sources: 2,
  window: 29_926_748,
  epoch: 1,
};

export const RULE = {
  name: "login",
  limit: 20,
  windowMs: 60_000,
  algorithm: DEFAULT_ALGORITHM,
  mode: "enforce",
  onFailure: "local",
  threshold: 4,
  guarantee: "...",
  version: "5d1c0a7e42b9f386",
};

const until = NOW + 3_600_000;
export const CHANGE = {
  rule: "login",
  limit: 10,
  until,
  who: "Anna",
  by: "c4bbcb1f",
  id: NOW * 1_000,
  ruleVersion: RULE.version,
  keptUntil: until,
};
