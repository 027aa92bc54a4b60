/** Laws that hold under any sensible billing rules. Two copies of a history are continued in ways that must not differ. */
import { isDeepStrictEqual } from "node:util";
import { DAY, MINUTE } from "../../support/deployment.ts";
import { CLIENT, Customer, LIMITS } from "./customer.ts";
import { type Books, type History, play } from "./history.ts";

type Need = (law: string, holds: boolean, ...figures: unknown[]) => void;

/** Runs a job of three minutes, or with a hold of 0 only waits. Returns what the customer has afterwards. */
async function runJob(customer: Customer, hold: number, cost: number) {
  const { limiter, plan, site } = customer;
  const job = hold > 0 ? await limiter.reserve(...CLIENT, { cost: 20, plan, hold }) : undefined;
  await site.advance(3 * MINUTE);
  if (job?.receipt !== undefined) {
    await limiter.settle(job.receipt, cost);
  }

  const { prepaid, overage } = await customer.getInvoice();
  return { prepaid, overage, own: await customer.peek(), pro: await customer.peek("pro") };
}

async function checkInvoice(customer: Customer, history: History, books: Books, need: Need): Promise<void> {
  need("a refund adds at most its cost", books.overRefund === 0, books.overRefund);

  const invoice = await customer.getInvoice();
  const { prepaid, overage, billable } = invoice;
  const spent = books.bought - (await customer.peek("pro")).credits;
  need("prepaid equals the spent credits", !books.hasOnlyLasting || prepaid === spent, prepaid, spent);
  need(
    "the overage is a part of what is billable",
    prepaid >= 0 && overage >= 0 && overage <= billable,
    invoice,
  );
  const isPrepaid = history.plans.every((one) => one === "prepaid");
  need("under a limit of 0, only overage is billable", !isPrepaid || billable === overage, invoice);
}

/** Spends and refunds, and returns what the customer has in a later period. */
async function checkRefunds(customer: Customer, { lasting, hasOnlyLasting }: Books, need: Need) {
  const { limiter, plan, site } = customer;

  // A refund names only an amount, so another unit's payer may get it back. The sum must stay the same.
  async function getWorth(): Promise<number> {
    const { remaining, credits } = await customer.peek();
    return remaining + Math.min(0, credits) - (await customer.getInvoice()).overage;
  }
  const before = await getWorth();
  const { remaining } = await customer.peek();
  if (remaining > 0) {
    const isSpent = (await customer.request(remaining)) && (await customer.peek()).remaining === 0;
    need("what remains can be spent", isSpent, remaining);
    await limiter.refund(...CLIENT, { cost: remaining, chargedAt: site.now });
    const after = await getWorth();
    need("a refunded request costs nothing", !hasOnlyLasting || after === before, before, after);
  }

  await limiter.charge(...CLIENT, 150, { plan });
  await limiter.refund(...CLIENT, { cost: 150, chargedAt: site.now });
  await site.advance(40 * DAY);
  const next = await customer.peek();
  need("no credit outlives its expiry", next.credits <= lasting, next.credits, lasting);

  const isWhole = next.remaining - Math.max(0, next.credits) === LIMITS[plan];
  need("no debt waits while quota is free", remaining === 0 || isWhole || plan === "trial", remaining, next);
  return [next, await customer.peek("pro")];
}

/** Returns each broken law, with the figures that break it. */
export async function findBrokenLaws(history: History): Promise<Record<string, string>> {
  const broken: Record<string, string> = {};
  const need: Need = (law, holds, ...figures) => {
    if (!holds) {
      broken[law] = JSON.stringify(figures);
    }
  };

  const probe = (cancelledHold: number, settledHold: number) =>
    Customer.run(history, async (customer) => {
      const books = await play(customer, history.steps);
      // A rejected request states the plan, so that both copies start from a settled state.
      await customer.limiter.reserve(...CLIENT, { cost: 1e9, plan: customer.plan });
      await checkInvoice(customer, history, books, need);

      const cancelled = await runJob(customer, cancelledHold, 0);
      const settled = await runJob(customer, settledHold, 7);
      return { cancelled, settled, later: await checkRefunds(customer, books, need) };
    });

  const [one, other] = [await probe(0, 60), await probe(3_600, 3_600)];
  const compare = (law: string, part: keyof typeof one): void =>
    need(law, isDeepStrictEqual(one[part], other[part]), one[part], other[part]);
  compare("a cancelled reservation changes nothing", "cancelled");
  compare("a late settlement pays as a timely one does", "settled");
  compare("neither of those shows in a later period", "later");
  return broken;
}
