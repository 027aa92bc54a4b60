/** Builds the invoice of one billing period from the account's plans and the usage that Onecount has recorded. */
import type { Account } from "./accounts.js";
import { limiter } from "./limiter.js";
import { OVERAGE_CENTS, PLANS, type Plan } from "./plans.js";

export interface InvoiceLine {
  readonly description: string;
  /** Absent in the line of a plan's fee. */
  readonly credits?: number;
  readonly cents: number;
}

export interface Invoice {
  readonly start: Date;
  readonly end: Date;
  /** False while usage can still arrive. Charge the customer only for a final invoice. */
  readonly final: boolean;
  readonly lines: readonly InvoiceLine[];
  readonly totalCents: number;
}

interface PlanChange {
  readonly plan: Plan;
  readonly changed_at: number;
}

/** Lists the plans that the account had in a period, each with its share of the period. */
async function listPlans(db: D1Database, { id }: Account, start: number, end: number) {
  const { results } = await db
    .prepare("SELECT plan, changed_at FROM plan_changes WHERE account_id = ? ORDER BY changed_at, rowid")
    .bind(id)
    .all<PlanChange>();
  const shares = new Map<Plan, number>();
  for (const [index, { plan, changed_at }] of results.entries()) {
    const length = Math.min(end, results[index + 1]?.changed_at ?? end) - Math.max(start, changed_at);
    if (length > 0) shares.set(plan, (shares.get(plan) ?? 0) + length / (end - start));
  }
  return Array.from(shares, ([plan, share]) => ({ plan, share }));
}

/** @param at any time in the billing period. The default is now. */
export async function buildInvoice(db: D1Database, account: Account, at?: string): Promise<Invoice> {
  const {
    start,
    end,
    allowed,
    overage = 0,
    final,
  } = await limiter.usage("credits", account.id, {
    anchor: account.anchor,
    at,
  });
  const plans = await listPlans(db, account, start, end);
  const lines = [
    ...plans.map(({ plan, share }) => ({
      description: `Plan: ${plan}`,
      cents: Math.round(PLANS[plan].feeCents * share),
    })),
    { description: "Credits used", credits: allowed, cents: 0 },
    // The plan's fee or a purchase has paid for all other credits. A refund of earlier overage makes this negative.
    ...(overage === 0
      ? []
      : [{ description: "Overage", credits: overage, cents: Math.round(overage * OVERAGE_CENTS) }]),
  ];
  const totalCents = lines.reduce((sum, { cents }) => sum + cents, 0);
  return { start: new Date(start), end: new Date(end), final, lines, totalCents };
}
