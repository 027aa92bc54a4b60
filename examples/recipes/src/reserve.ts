/**
 * A backend takes 100 requests a minute from everybody together, and 20 of them are kept for the checkout. A request that one rule denies
 * counts under no other, so a crowd cannot use up the reserve by trying.
 */
import { withRateLimit } from "onecount";

export { KeyOwner } from "onecount";

const checkout = { path: "/checkout", methods: ["POST"] };
const everybody = { key: ["all"], window: "1m", threshold: 1 };

export default withRateLimit((request) => fetch(request), {
  rules: [
    // No single client can take the reserve.
    { name: "client", limit: 10, window: "1m" },
    { name: "browsing", match: { not: checkout }, limit: 80, ...everybody },
    { name: "backend", limit: 100, ...everybody },
  ],
});
