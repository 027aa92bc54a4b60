/** A plan's fee covers its `quota` of credits in each billing period. Beyond the quota, requests spend the credits that the customer has bought. */
export const PLANS = {
  free: { feeCents: 0, quota: 1_000 },
  starter: { feeCents: 900, quota: 10_000 },
  pro: { feeCents: 2_900, quota: 40_000 },
  enterprise: { feeCents: 50_000, quota: "unlimited" },
} as const;

/** The price of each credit of a finished job that neither the quota nor bought credits cover. */
export const OVERAGE_CENTS = 0.2;

export type Plan = keyof typeof PLANS;

export const isPlan = (value: unknown): value is Plan =>
  typeof value === "string" && Object.hasOwn(PLANS, value);
