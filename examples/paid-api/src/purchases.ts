/**
 * Turns purchases, refunds and chargebacks into credits. The payment provider can send an event twice, at the same time, or out of order. So each
 * change is first stored under a unique id, and then applied with that id as the idempotency key. Every step is safe to repeat.
 */
import type { Account } from "./accounts.js";
import { limiter } from "./limiter.js";

export interface Purchase {
  readonly id: string;
  readonly accountId: string;
  /** Null if a coupon has paid for everything. */
  readonly paymentIntent: string | null;
  readonly credits: number;
  /** The price. Without it, a refund or a chargeback counts as one of the whole payment. */
  readonly amount?: number | null | undefined;
}

/** Returns false if the purchase was already known. */
export async function addPurchase(
  db: D1Database,
  { id, accountId, paymentIntent, credits, amount }: Purchase,
): Promise<boolean> {
  if (paymentIntent && amount)
    await db.prepare("INSERT OR IGNORE INTO payment_amounts VALUES (?, ?)").bind(paymentIntent, amount).run();
  await db
    .prepare("INSERT OR IGNORE INTO credit_changes VALUES (?, ?, ?, ?, 0)")
    .bind(id, accountId, paymentIntent, credits)
    .run();
  return applyChanges(db, paymentIntent, id);
}

/**
 * Takes back a share of a purchase's credits. If they are already spent, the balance becomes negative. Returns false if nothing changes.
 * @param share the part of the payment that all its refunds add up to
 */
export async function refundPurchase(db: D1Database, paymentIntent: string, share: number): Promise<boolean> {
  await db
    .prepare(
      "INSERT INTO refunded_payments VALUES (?, ?) ON CONFLICT DO UPDATE SET share = MAX(share, excluded.share)",
    )
    .bind(paymentIntent, share)
    .run();
  return applyChanges(db, paymentIntent, null);
}

export interface Reversal {
  readonly id: string;
  readonly paymentIntent: string;
  readonly kind: "refund" | "chargeback";
  readonly amount: number;
  /** True if the money has come back to you. That is final, whichever event arrives last. */
  readonly isUndone: boolean;
}

/** Takes back the credits of one refund or chargeback, or returns them. Returns false if nothing changes. */
export async function recordReversal(
  db: D1Database,
  { id, paymentIntent, kind, amount, isUndone }: Reversal,
): Promise<boolean> {
  await db
    .prepare(
      "INSERT INTO reversals VALUES (?, ?, ?, ?, ?) ON CONFLICT DO UPDATE SET is_undone = MAX(is_undone, excluded.is_undone)",
    )
    .bind(id, paymentIntent, kind, amount, Number(isUndone))
    .run();
  return applyChanges(db, paymentIntent, null);
}

/**
 * Stores the difference between the credits that a payment should have and those that it has. It is one statement, so that two events
 * cannot both store it. A refund is reported both alone and in its payment's total, so the larger share counts.
 */
const INSERT_CORRECTION = `
  WITH purchase AS (
    SELECT payment_intent, account_id, COUNT(*) AS changes, SUM(credits) AS held, MAX(credits) AS bought
    FROM credit_changes WHERE payment_intent = ? GROUP BY payment_intent
  ), shares AS (
    SELECT kind, is_undone, reversals.amount / COALESCE(payment_amounts.amount, reversals.amount) AS part
    FROM purchase JOIN reversals USING (payment_intent) LEFT JOIN payment_amounts USING (payment_intent)
  ), totals AS (
    SELECT TOTAL(part) FILTER (WHERE kind = 'refund' AND NOT is_undone) AS refunded,
      TOTAL(part) FILTER (WHERE kind = 'refund' AND is_undone) AS failed,
      TOTAL(part) FILTER (WHERE kind = 'chargeback' AND NOT is_undone) AS disputed
    FROM shares
  )
  INSERT INTO credit_changes
  SELECT payment_intent || '#' || changes, account_id, payment_intent, kept - held, 0 FROM (
    SELECT *, CAST(ROUND(bought * MAX(0, 1 - disputed - MAX(refunded, COALESCE(share, 0) - failed))) AS INTEGER) AS kept
    FROM purchase LEFT JOIN refunded_payments USING (payment_intent), totals
  ) WHERE kept != held`;

/** Onecount remembers an idempotency key for 35 days. `is_applied` also stops an event that is sent again after that. */
const SELECT_PENDING = `
  SELECT accounts.*, credit_changes.id AS changeId, credits FROM credit_changes JOIN accounts ON accounts.id = account_id
  WHERE (payment_intent = ? OR credit_changes.id = ?) AND is_applied = 0`;

async function applyChanges(
  db: D1Database,
  paymentIntent: string | null,
  purchaseId: string | null,
): Promise<boolean> {
  await db.prepare(INSERT_CORRECTION).bind(paymentIntent).run();
  const { results } = await db
    .prepare(SELECT_PENDING)
    .bind(paymentIntent, purchaseId)
    .all<Account & { changeId: string; credits: number }>();
  let hasChanged = false;
  for (const { id, plan, anchor, changeId, credits } of results) {
    const { duplicate } = await limiter.topUp("credits", id, credits, {
      carryOver: true,
      plan,
      anchor,
      idempotencyKey: changeId,
    });
    await db.prepare("UPDATE credit_changes SET is_applied = 1 WHERE id = ?").bind(changeId).run();
    hasChanged ||= !duplicate;
  }
  return hasChanged;
}
