import { createLimiter } from "onecount";
import { PLANS } from "./plans.js";

export const limiter = createLimiter({
  rules: {
    // This rule counts by IP address. It protects the database from floods of invalid API keys.
    address: { limit: 6_000, window: "1m" },
    credits: {
      limit: PLANS.free.quota,
      limits: { starter: PLANS.starter.quota, pro: PLANS.pro.quota },
      window: "month",
      usage: true,
    },
  },
  // Send the quota headers with every response, so that customers can watch their quota.
  headers: "draft-10",
});
