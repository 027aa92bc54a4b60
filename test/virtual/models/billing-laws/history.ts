/** Draws and plays a customer's history. No step is left out. */
import { seededRandom } from "../../../../simulation/tools/random.ts";
import { DAY, HOUR, MINUTE, SECOND } from "../../support/deployment.ts";
import { pick } from "../plain-object/draw.ts";
import { CLIENT, type Customer, type Incident, type Plan, type Terms } from "./customer.ts";

const KINDS = [
  ...([
    "request",
    "request",
    "request",
    "request",
    "burst",
    "reserve",
    "reserve",
    "settle",
    "settle",
  ] as const),
  ...(["charge", "refund", "refund", "credits", "minutes", "minutes", "days", "incident"] as const),
];

export interface Step {
  readonly kind: (typeof KINDS)[number] | "expiring" | "top-up" | "reset";
  readonly amount: number;
  readonly plan: Plan;
  /** Selects a reservation, a charge, a duration or an incident. */
  readonly choice: number;
}

export interface History extends Terms {
  readonly steps: readonly Step[];
}

const PLANS: readonly (readonly Plan[])[] = [
  ["prepaid"],
  ["small", "prepaid", "pro"],
  ["small", "prepaid", "pro"],
  ["small", "prepaid", "pro", "daily", "trial"],
  ["small", "prepaid", "pro", "daily", "trial"],
];

export const INCIDENTS: readonly Incident[] = ["eviction", "deployment", "move"];

export function drawHistory(seed: number): History {
  const random = seededRandom(seed);
  const plans = pick(random, PLANS);
  const kinds: Step["kind"][] = [
    ...KINDS,
    ...(random() < 0.5 ? (["expiring", "top-up"] as const) : []),
    ...(random() < 0.5 ? (["reset"] as const) : []),
  ];

  let plan = pick(random, plans);
  const steps = Array.from({ length: 25 }, (): Step => {
    plan = random() < 0.2 ? pick(random, plans) : plan;
    const amount = pick(random, [5, 20, 50, 90, 150, 300]);
    return { kind: pick(random, kinds), amount, plan, choice: Math.floor(random() * 60) };
  });
  return { seed, plans, steps };
}

export const formatStep = ({ kind, amount, plan, choice }: Step): string =>
  `${kind === "incident" ? INCIDENTS[choice % 3] : kind} ${amount} ${plan} #${choice}`;

/** What the application knows after a history. */
export interface Books {
  bought: number;
  /** The part of `bought` that never expires. */
  lasting: number;
  /** True if the customer has bought only credits that never expire. */
  hasOnlyLasting: boolean;
  /** The most by which a refund has added more than its cost. */
  overRefund: number;
}

/** Returns with all reservations settled, and all running isolates idle. */
export async function play(customer: Customer, steps: readonly Step[]): Promise<Books> {
  const { site } = customer;
  const books: Books = { bought: 0, lasting: 0, hasOnlyLasting: true, overRefund: 0 };
  const open: { receipt: string; at: number }[] = [];
  const charges: { cost: number; chargedAt: number }[] = [];

  async function settle(index: number, cost: number): Promise<void> {
    for (const { receipt, at } of open.splice(index, 1)) {
      await customer.limiter.settle(receipt, cost);
      if (cost > 0 && Math.floor(at / DAY) === Math.floor(site.now / DAY)) {
        charges.push({ cost, chargedAt: site.now });
      }
    }
  }

  async function settleAll(): Promise<void> {
    while (open.length > 0) {
      await settle(0, 5);
    }
  }

  async function refund(index: number): Promise<void> {
    for (const charge of charges.splice(index, 1)) {
      const before = await customer.peek();
      await customer.limiter.refund(...CLIENT, charge);
      const gain = (await customer.peek()).remaining - before.remaining;
      books.overRefund = Math.max(books.overRefund, gain - charge.cost);
    }
  }

  async function buy(amount: number, isLasting: boolean, options: object): Promise<void> {
    await customer.limiter.topUp(...CLIENT, amount, options);
    books.bought += amount;
    books.lasting += isLasting ? amount : 0;
    books.hasOnlyLasting &&= isLasting && "carryOver" in options;
  }

  async function apply({ kind, amount: cost, plan, choice }: Step): Promise<unknown> {
    switch (kind) {
      case "request":
        return (await customer.request(cost, plan)) && charges.push({ cost, chargedAt: site.now });
      case "burst":
        return customer.burst(Math.min(cost, 30), plan);
      case "incident":
        return customer.suffer(INCIDENTS[choice % 3] as Incident, Math.min(cost, 30), plan);
      case "charge":
        customer.plan = plan;
        await customer.limiter.charge(...CLIENT, cost, { plan });
        return charges.push({ cost, chargedAt: site.now });
      case "reserve": {
        customer.plan = plan;
        const hold = (choice % 3 ? 2 * MINUTE : HOUR) / SECOND;
        const { receipt } = await customer.limiter.reserve(...CLIENT, { cost, plan, hold });
        return receipt && open.push({ receipt, at: site.now });
      }
      case "settle":
        return settle(choice % (open.length || 1), choice % 3 ? cost : 0);
      case "refund":
        return refund(choice % (charges.length || 1));
      case "credits":
        return buy(cost, true, { carryOver: true });
      case "expiring":
        return buy(cost, false, { carryOver: true, expiresAt: site.now + 5 * DAY });
      case "top-up":
        return buy(cost, customer.plan === "trial", { plan: customer.plan });
      case "reset":
        return customer.limiter.reset(...CLIENT);
      case "minutes":
        return site.advance(3 * MINUTE);
      case "days":
        await settleAll();
        return site.advance((choice % 3 ? 1 : 13) * DAY);
    }
  }

  for (const step of steps) {
    await apply(step);
    await site.advance(15 * SECOND);
  }
  await settleAll();
  await site.advance(10 * MINUTE);
  return books;
}
