import { Hono } from "hono";
import { HTTPException } from "hono/http-exception";
import { LimiterError } from "onecount";
import { rateLimit } from "onecount/hono";
import { accountPage } from "./account-page.js";
import type { Env } from "./accounts.js";
import { admin } from "./admin.js";
import { api } from "./api.js";
import { limiter } from "./limiter.js";
import { payments } from "./payments.js";

export { KeyOwner } from "onecount";

const app = new Hono<{ Bindings: Env }>();

app.use(rateLimit(limiter, "address"));
app.route("/v1", api);
app.route("/account", accountPage);
app.route("/webhooks/payments", payments);
app.route("/admin", admin);

app.onError((error, c) => {
  if (error instanceof HTTPException) return error.getResponse();
  if (error instanceof LimiterError && error.code === "invalid-argument")
    return c.json({ error: error.message }, 400);
  console.error(error);
  return c.json({ error: "Something went wrong. Please try again." }, 500);
});

export default app;
