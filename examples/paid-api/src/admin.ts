/** Routes for your own backend: your sign-up form, your customer dashboard and your billing job. */
import { type Context, Hono } from "hono";
import { bearerAuth } from "hono/bearer-auth";
import {
  type AccountRoutes,
  createKey,
  deleteAccount,
  findAccount,
  revokeAllKeys,
  revokeKey,
  saveAccount,
} from "./accounts.js";
import { buildInvoice } from "./invoice.js";
import { limiter } from "./limiter.js";
import { isPlan, PLANS } from "./plans.js";

/** A body that is not JSON has no fields. The route or the limiter validates each value. */
const readBody = async <Fields>(c: Context): Promise<Fields> =>
  ((await c.req.json().catch(() => null)) ?? {}) as Fields;

export const admin = new Hono<AccountRoutes>();

admin.use((c, next) => bearerAuth<AccountRoutes>({ token: c.env.BACKEND_TOKEN })(c, next));

/** Creates an account, or changes its plan. `anchor` is the start of a billing period, and defaults to now. */
admin.put("/accounts/:id{[\\w-]{1,64}}", async (c) => {
  const { plan, anchor } = await readBody<{ plan: unknown; anchor?: string }>(c);
  if (!isPlan(plan)) return c.json({ error: `plan: expected one of ${Object.keys(PLANS).join(", ")}.` }, 400);
  const anchorMs = anchor === undefined ? Date.now() : Date.parse(anchor);
  if (!(anchorMs >= Date.UTC(2000) && anchorMs <= Date.now()))
    return c.json({ error: 'anchor: expected a time in the past, such as "2026-01-31T09:30:00Z".' }, 400);
  const id = c.req.param("id");
  await saveAccount(c.env.DB, { id, plan, anchor: anchorMs });
  return c.json(await findAccount(c.env.DB, id));
});

admin.use("/accounts/:id/*", async (c, next) => {
  const account = await findAccount(c.env.DB, c.req.param("id"));
  if (account === null) return c.json({ error: "Unknown account." }, 404);
  c.set("account", account);
  await next();
});

/** Erases an account with its credits and its usage, so write its last invoice first. After a failure, repeat the call. */
admin.delete("/accounts/:id", async (c) => {
  const { id } = c.get("account");
  // Revoke the keys first. Otherwise a request could create a new counter.
  await revokeAllKeys(c.env.DB, id);
  await Promise.all([limiter.forget("credits", id), limiter.forget("summaries", id)]);
  await deleteAccount(c.env.DB, id);
  return c.body(null, 204);
});

/** To rotate a key, create a new one, and revoke the old one once the customer has switched. */
admin.post("/accounts/:id/keys", async (c) => c.json(await createKey(c.env.DB, c.get("account").id), 201));

admin.delete("/accounts/:id/keys/:keyId", async (c) =>
  (await revokeKey(c.env.DB, c.get("account").id, c.req.param("keyId")))
    ? c.body(null, 204)
    : c.json({ error: "Unknown key." }, 404),
);

/** Imports what the customer has used in your previous system during the current period. That amount is not billed again. */
admin.post("/accounts/:id/import", async (c) => {
  const { used } = await readBody<{ used: number }>(c);
  const { id, plan, anchor } = c.get("account");
  const { remaining } = await limiter.setCount("credits", id, used, {
    plan,
    anchor,
    idempotencyKey: "import",
  });
  return c.json({ remaining });
});

/**
 * Charges for one run of a batch job, even if it exceeds the quota. A repeated call counts once, also after a refund, so the
 * retry of a job needs a new `runId`.
 */
admin.put("/accounts/:id/jobs/:jobId/runs/:runId", async (c) => {
  const { credits } = await readBody<{ credits: number }>(c);
  const { id, plan, anchor } = c.get("account");
  const { used } = await limiter.charge("credits", id, credits, {
    plan,
    anchor,
    idempotencyKey: JSON.stringify([c.req.param("jobId"), c.req.param("runId")]),
  });
  return c.json({ used });
});

/** Gives back the credits of a request, for example after a complaint. `chargedAt` is the time of that request. */
admin.put("/accounts/:id/refunds/:refundId", async (c) => {
  const { credits, chargedAt } = await readBody<{ credits?: number; chargedAt?: string }>(c);
  if (credits === undefined || chargedAt === undefined)
    return c.json({ error: "Expected the fields credits and chargedAt." }, 400);
  const { id, plan, anchor } = c.get("account");
  const { remaining } = await limiter.refund("credits", id, {
    cost: credits,
    chargedAt,
    plan,
    anchor,
    idempotencyKey: c.req.param("refundId"),
  });
  return c.json({ remaining });
});

/** `at` is any time in the billing period, such as 2026-12-01. The default is now. */
admin.get("/accounts/:id/invoice", async (c) =>
  c.json(await buildInvoice(c.env.DB, c.get("account"), c.req.query("at"))),
);
