/** Laws that hold under any sensible billing rules. Each probe continues its own copy of the history. */
import { isDeepStrictEqual } from "node:util";
import { DAY, MINUTE } from "../../support/deployment.ts";
import { CLIENT, Customer, LIMITS } from "./customer.ts";
import { type Books, type History, play } from "./history.ts";

/** Returns each broken law, with the figures that break it. */
export async function findBrokenLaws(history: History): Promise<Record<string, string>> {
  const broken: Record<string, string> = {};
  function need(law: string, holds: boolean, ...figures: unknown[]): void {
    if (!holds) {
      broken[law] = JSON.stringify(figures);
    }
  }

  // A rejected request states the plan, so that each probe starts from a settled state.
  const probe = <Result>(use: (customer: Customer, books: Books) => Promise<Result>): Promise<Result> =>
    Customer.run(history, async (customer) => {
      const books = await play(customer, history.steps);
      await customer.limiter.reserve(...CLIENT, { cost: 1e9, plan: customer.plan });
      return use(customer, books);
    });

  /** Runs a job of three minutes. Returns what the customer has afterwards, and in a later period. */
  const runJob = (hold: number, cost: number | undefined) =>
    probe(async (customer) => {
      const { limiter, plan, site } = customer;
      const job = cost === undefined ? undefined : await limiter.reserve(...CLIENT, { cost: 20, plan, hold });
      await site.advance(3 * MINUTE);
      if (job?.receipt !== undefined) {
        await limiter.settle(job.receipt, cost);
      }

      const { prepaid, overage } = await customer.getInvoice();
      const soon = [await customer.peek(), await customer.peek("pro")];
      await site.advance(40 * DAY);
      return { prepaid, overage, soon, later: [await customer.peek(), await customer.peek("pro")] };
    });

  const [idle, cancelled] = [await runJob(0, undefined), await runJob(3_600, 0)];
  need("a cancelled reservation changes nothing", isDeepStrictEqual(cancelled, idle), cancelled, idle);
  const [late, timely] = [await runJob(60, 7), await runJob(3_600, 7)];
  need("a late settlement pays as a timely one does", isDeepStrictEqual(late, timely), late, timely);

  await probe(async (customer, { bought, lasting, hasOnlyLasting, overRefund }) => {
    const { limiter, plan, site } = customer;
    need("a refund adds at most its cost", overRefund === 0, overRefund);

    const invoice = await customer.getInvoice();
    const { prepaid, overage, billable } = invoice;
    const spent = bought - (await customer.peek("pro")).credits;
    need("prepaid equals the spent credits", !hasOnlyLasting || prepaid === spent, prepaid, spent);
    need(
      "the overage is a part of what is billable",
      prepaid >= 0 && overage >= 0 && overage <= billable,
      invoice,
    );
    const isPrepaid = history.plans.every((one) => one === "prepaid");
    need("under a limit of 0, only overage is billable", !isPrepaid || billable === overage, invoice);

    // A refund names only an amount, so another unit's payer may get it back. The sum must stay the same.
    async function getWorth(): Promise<number> {
      const { remaining, credits } = await customer.peek();
      return remaining + Math.min(0, credits) - (await customer.getInvoice()).overage;
    }
    const before = await getWorth();
    if (hasOnlyLasting && (await customer.request(20))) {
      await limiter.refund(...CLIENT, { cost: 20, chargedAt: site.now });
      const after = await getWorth();
      need("a refunded request costs nothing", after === before, before, after);
    }

    await limiter.charge(...CLIENT, 150, { plan });
    await limiter.refund(...CLIENT, { cost: 150, chargedAt: site.now });
    await site.advance(40 * DAY);
    const { credits } = await customer.peek();
    need("no credit outlives its expiry", credits <= lasting, credits, lasting);
  });

  await probe(async (customer) => {
    const { remaining } = await customer.peek();
    if (remaining === 0) {
      return;
    }
    const isSpent = (await customer.request(remaining)) && (await customer.peek()).remaining === 0;
    need("what remains can be spent", isSpent, remaining);

    const [next] = idle.later as [{ remaining: number; credits: number }];
    const isWhole = next.remaining - Math.max(0, next.credits) === LIMITS[customer.plan];
    need("no debt waits while quota is free", isWhole || customer.plan === "trial", remaining, next);
  });
  return broken;
}
