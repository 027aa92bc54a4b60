/**
 * Receives the payment provider's webhook, for purchases of credits and for their refunds. The events and their signature have the format of
 * Stripe Checkout. When you create the checkout session, set `client_reference_id` to the account's id, and `metadata.credits` to the
 * amount.
 */
import { Hono } from "hono";
import { bodyLimit } from "hono/body-limit";
import { type Env, findAccount } from "./accounts.js";
import { addPurchase, recordReversal, refundPurchase } from "./purchases.js";

/** An older signature is refused, so that a recorded webhook cannot be replayed later. */
const SIGNATURE_AGE_MAX_SECONDS = 300;

/** A bank transfer is still unpaid in the first of these events. */
const PAYMENT_EVENTS = ["checkout.session.completed", "checkout.session.async_payment_succeeded"];

/** With a coupon for 100 %, no payment is required. */
const PAID_STATUSES = ["paid", "no_payment_required"];

const REFUND_EVENTS = ["refund.created", "refund.updated", "refund.failed"];

/** A mere inquiry of the customer's bank moves no funds, and so causes neither event. */
const DISPUTE_EVENTS = ["charge.dispute.funds_withdrawn", "charge.dispute.funds_reinstated"];

interface RefundOrDispute {
  readonly id: string;
  readonly payment_intent?: string | null;
  readonly amount: number;
  readonly status: string;
}

interface CheckoutSession {
  readonly id: string;
  readonly payment_intent?: string | null;
  readonly amount_total?: number | null;
  readonly payment_status: string;
  readonly client_reference_id?: string | null;
  readonly metadata?: { readonly credits?: string } | null;
}

interface Charge {
  readonly payment_intent?: string | null;
  readonly amount: number;
  /** The sum of all refunds so far. */
  readonly amount_refunded: number;
}

/** @param header `t=<Unix time in seconds>,v1=<HMAC-SHA256 of "<t>.<body>">`. While the secret is rotated, it has two `v1`. */
async function hasValidSignature(header: string, body: string, secret: string): Promise<boolean> {
  const time = /\bt=(\d+)/.exec(header)?.[1];
  if (time === undefined || Math.abs(Date.now() / 1_000 - Number(time)) > SIGNATURE_AGE_MAX_SECONDS)
    return false;
  const encoder = new TextEncoder();
  const algorithm = { name: "HMAC", hash: "SHA-256" };
  const key = await crypto.subtle.importKey("raw", encoder.encode(secret), algorithm, false, ["sign"]);
  const expected = await crypto.subtle.sign("HMAC", key, encoder.encode(`${time}.${body}`));
  return Array.from(header.matchAll(/\bv1=([0-9a-f]{64})\b/g)).some(([, hex = ""]) =>
    crypto.subtle.timingSafeEqual(Uint8Array.fromHex(hex), expected),
  );
}

export const payments = new Hono<{ Bindings: Env }>();

payments.post("/", bodyLimit({ maxSize: 1_000_000 }), async (c) => {
  const { DB, WEBHOOK_SECRET } = c.env;
  const body = await c.req.text();
  if (!(await hasValidSignature(c.req.header("Stripe-Signature") ?? "", body, WEBHOOK_SECRET)))
    return c.json({ error: "Invalid signature." }, 400);

  // If a step fails, the response has status 500, and the provider sends the event again.
  const { type, data } = JSON.parse(body) as { type: string; data: { object: unknown } };
  if (type === "charge.refunded") {
    const { payment_intent, amount, amount_refunded } = data.object as Charge;
    if (!payment_intent) return c.json({ applied: false });
    return c.json({ applied: await refundPurchase(DB, payment_intent, amount_refunded / amount) });
  }

  if (REFUND_EVENTS.includes(type) || DISPUTE_EVENTS.includes(type)) {
    const { id, payment_intent: paymentIntent, amount, status } = data.object as RefundOrDispute;
    if (!paymentIntent) return c.json({ applied: false });
    const kind = REFUND_EVENTS.includes(type) ? "refund" : "chargeback";
    const isUndone = ["failed", "canceled", "won"].includes(status);
    return c.json({ applied: await recordReversal(DB, { id, paymentIntent, kind, amount, isUndone }) });
  }

  if (!PAYMENT_EVENTS.includes(type)) return c.json({ applied: false });
  const { id, payment_intent, amount_total, payment_status, client_reference_id, metadata } =
    data.object as CheckoutSession;
  if (!PAID_STATUSES.includes(payment_status) || metadata?.credits === undefined)
    return c.json({ applied: false });

  const credits = Number(metadata.credits);
  const account = await findAccount(DB, client_reference_id ?? "");
  if (account === null || !Number.isSafeInteger(credits) || credits < 1)
    return c.json({ error: "The payment has an unknown account or an invalid number of credits." }, 400);

  const purchase = {
    id,
    accountId: account.id,
    paymentIntent: payment_intent ?? null,
    credits,
    amount: amount_total,
  };
  return c.json({ applied: await addPurchase(DB, purchase) });
});
