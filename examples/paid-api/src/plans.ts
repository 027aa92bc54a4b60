/**
 * A plan's fee covers its `included` credits. Further credits are billed at CENTS_PER_CREDIT, up to the plan's `quota`. Beyond the
 * quota, requests are rejected until the customer buys a top-up or the next billing period starts.
 */
export const PLANS = {
  free: { feeCents: 0, included: 1_000, quota: 1_000 },
  starter: { feeCents: 900, included: 5_000, quota: 10_000 },
  pro: { feeCents: 2_900, included: 20_000, quota: 40_000 },
} as const;

export const CENTS_PER_CREDIT = 0.2;

export type Plan = keyof typeof PLANS;

export const isPlan = (value: unknown): value is Plan =>
  typeof value === "string" && Object.hasOwn(PLANS, value);
