/** A shop that buys one pack of credits for each warning of `warn_remaining`. Its purchases must neither loop nor stall. */
import { seededRandom } from "../../../../simulation/tools/random.ts";
import { DAY, MINUTE } from "../../support/deployment.ts";
import { pick } from "../plain-object/draw.ts";
import { CLIENT, Customer, type Plan } from "./customer.ts";
import { INCIDENTS } from "./history.ts";

const KINDS = ["job", "job", "job", "job", "huge", "huge", "charge", "refund", "wait", "incident"] as const;

/**
 * Returns what has gone wrong.
 * @param otherRelease the folder of a release that runs stretches of the history. Purchases may stall in it.
 */
export function runShop(seed: number, otherRelease?: string): Promise<string[]> {
  const random = seededRandom(seed);
  const [level, pack, pays] = [pick(random, [0, 50, 200]), pick(random, [100, 200, 400]), random() < 0.7];
  const plans: Plan[] =
    random() < 0.5 ? ["prepaid"] : ["prepaid", "prepaid", "small", "pro", "daily", "trial"];

  return Customer.run({ seed, plans, warnRemaining: level }, async (customer) => {
    const { site, warnings } = customer;
    const buy = (idempotencyKey: string) =>
      customer.limiter.topUp(...CLIENT, pack, { carryOver: true, idempotencyKey });
    const faults: string[] = [];
    let [sent, refunded] = [0, 0];
    await buy("first");

    for (let step = 0; step < 40; step += 1) {
      if (otherRelease !== undefined && step % 5 === 4) {
        await customer.redeploy({ source: step % 10 === 4 ? otherRelease : undefined });
      }

      const [kind, plan, cost] = [
        pick(random, KINDS),
        pick(random, plans),
        pick(random, [1, 1, 30, 90, 150, 390]),
      ];
      const isRejected = kind === "job" && !(await customer.request(cost, plan));
      if (kind === "huge") {
        await customer.request(1e6, plan);
      } else if (kind === "charge") {
        await customer.limiter.charge(...CLIENT, cost, { plan });
      } else if (kind === "refund") {
        await customer.limiter.refund(...CLIENT, { cost: 30 });
        refunded += 30;
      } else if (kind === "incident") {
        await customer.suffer(pick(random, INCIDENTS), 5, plan);
      }
      await site.advance(kind === "wait" ? pick(random, [DAY, 31 * DAY]) : MINUTE);

      const answered = warnings.splice(0);
      sent += answered.length;
      for (const { id } of pays ? answered : []) {
        await buy(id);
      }

      const balance = (await customer.peek("prepaid")).credits - refunded;
      if (pays && isRejected && cost <= pack && answered.length === 0 && otherRelease === undefined) {
        faults.push(`step ${step}: a job of ${cost} has stalled`);
      }
      if (balance > pack + Math.max(level, pack)) {
        faults.push(`step ${step}: purchases have raised the balance to ${balance}`);
      }
    }
    return !pays && plans.length === 1 && sent > 1
      ? [...faults, `${sent} warnings for one purchase`]
      : faults;
  });
}
