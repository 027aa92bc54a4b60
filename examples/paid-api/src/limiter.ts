import { createLimiter } from "onecount";
import { PLANS } from "./plans.js";

export const limiter = createLimiter({
  rules: {
    // This rule counts by IP address. It protects the database from floods of invalid API keys.
    address: { limit: 6_000, window: "1m" },
    credits: {
      limit: PLANS.free.quota,
      limits: { starter: PLANS.starter.quota, pro: PLANS.pro.quota, enterprise: PLANS.enterprise.quota },
      window: "month",
      usage: true,
      // Onecount calls the webhook WARN_URL at 80 %, and when the quota has run out.
      warn_at: [0.8, 1],
      // Warnings and reports name the account. IP addresses stay hashed.
      key_display: "plain",
    },
    summaries: { limit: 10, window: "1m" },
  },
  // Send the quota headers with every response, so that customers can watch their quota.
  headers: "draft-10",
});
