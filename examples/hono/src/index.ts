import { Hono } from "hono";
import { createLimiter } from "onecount";
import { rateLimit } from "onecount/hono";
import { type Account, findAccount } from "./accounts.js";

export { KeyOwner } from "onecount";

const limiter = createLimiter({
  rules: { site: { limit: 5, limits: { paying: 50 }, window: "1m" } },
  // Send the quota headers with every response. By default, only clients near their limit get them.
  headers: "draft-10",
});

const app = new Hono<{ Variables: { account: Account | undefined } }>();

// Authenticate first. Otherwise the limiter treats every client as anonymous.
app.use(async (c, next) => {
  c.set("account", await findAccount(c.req.raw));
  await next();
});
app.use(
  rateLimit(limiter, "site", {
    // Clients without an account are counted by IP address.
    key: (c) => c.get("account")?.id,
    plan: (c) => c.get("account")?.plan,
    onDenied: (c) => c.json({ error: "slow down" }, 429),
  }),
);
app.get("/hello/:name", (c) => c.text(`hello ${c.req.param("name")}\n`));

export default app;
