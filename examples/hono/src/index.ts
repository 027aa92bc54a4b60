import { Hono } from "hono";
import type { RateLimitEnv } from "onecount";
import { rateLimiter } from "onecount/hono";
import { type Account, accountOf } from "./accounts.js";

export { KeyOwner, RegionHub } from "onecount";

const app = new Hono<{ Bindings: RateLimitEnv; Variables: { account: Account | undefined } }>();
// The log-in comes first, or the limiter takes everybody for a stranger.
app.use(async (c, next) => {
  c.set("account", await accountOf(c.req.raw));
  await next();
});
app.use(
  rateLimiter({
    customerOf: (c) => ({ key: c.get("account")?.id, limit: c.get("account")?.plan }),
    onDenied: ({ status }) => Response.json({ error: "slow down" }, { status }),
  }),
);
app.get("/hello/:name", (c) => c.text(`hello ${c.req.param("name")}\n`));

export default app;
