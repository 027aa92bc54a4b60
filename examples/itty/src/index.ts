import { AutoRouter, type IRequest } from "itty-router";
import { createLimiter } from "onecount";
import { rateLimit } from "onecount/itty";
import { findAccount } from "./accounts.js";

export { KeyOwner } from "onecount";

const limiter = createLimiter({
  rules: { site: { limit: 5, limits: { paying: 50 }, window: "1m" } },
  // Send the quota headers with every response. By default, only clients near their limit get them.
  headers: "draft-10",
});

async function authenticate(request: IRequest): Promise<void> {
  request.account = await findAccount(request);
}

const limit = rateLimit(limiter, "site", {
  // Clients without an account are counted by IP address.
  key: ({ account }) => account?.id,
  plan: ({ account }) => account?.plan,
});

// Authenticate first. Otherwise the limiter treats every client as anonymous.
const router = AutoRouter({ before: [authenticate, ...limit.before], finally: limit.finally });
router.get("/hello/:name", ({ name }) => ({ hello: name }));

export default router;
