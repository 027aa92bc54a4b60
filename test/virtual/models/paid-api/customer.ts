/** One customer of the deployed example. Each action is written into the customer's ledger, and checked against it. */
import { createHmac } from "node:crypto";
import { expect } from "vitest";
import { type Deployment, POPS, SECRETS } from "./deployment.ts";
import { Ledger, type Period, type Plan } from "./ledger.ts";

interface Invoice {
  readonly start: string;
  readonly end: string;
  readonly final: boolean;
  readonly lines: readonly {
    readonly description: string;
    readonly credits?: number;
    readonly cents: number;
  }[];
  readonly totalCents: number;
}

export interface World {
  readonly deployment: Deployment;
  /** The quotas that are deployed. */
  readonly quotas: Record<Plan, number>;
  readonly endAt: number;
}

interface Payment {
  readonly id: string;
  readonly credits: number;
  /** A purchase with a coupon for 100 % has no payment to refund. */
  readonly isFree: boolean;
  refundedPercent: number;
}

interface Charge {
  readonly period: Period;
  readonly at: number;
  readonly cost: number;
}

/** Within this time, idle isolates return their leases, and their usage reaches the collectors. */
const REPORTED_AFTER_MS = 30_000;

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

function expectBetween(value: number, min: number, max: number, label: string): void {
  expect(value, label).toBeGreaterThanOrEqual(min);
  expect(value, label).toBeLessThanOrEqual(max);
}

async function callAdmin<Result>(
  { deployment }: World,
  method: string,
  path: string,
  body?: object,
): Promise<Result> {
  const headers = { Authorization: `Bearer ${SECRETS.BACKEND_TOKEN}` };
  const response = await deployment.send("home", `/admin/accounts/${path}`, {
    method,
    headers,
    body: JSON.stringify(body),
  });
  const text = await response.text();
  expect(response.ok, `${method} ${path}: ${text}`).toBe(true);
  return text === "" ? (undefined as Result) : JSON.parse(text);
}

export class Customer {
  readonly id: string;
  readonly ledger: Ledger;
  readonly #world: World;
  #keys: { readonly id: string; readonly key: string }[] = [];
  readonly #anchor: number;
  readonly #payments: Payment[] = [];
  /** The charges that have not been refunded. */
  readonly #charges: Charge[] = [];
  #reservation: { readonly receipt: string; readonly cost: number; readonly at: number } | undefined;
  /** Each invoice as it was when it first was final. */
  readonly #finalInvoices = new Map<Period, Invoice>();
  /** The allowed cost that the invoice has not shown yet. */
  #unconfirmed = 0;

  static async signUp(world: World, id: string, plan: Plan, anchor?: string): Promise<Customer> {
    const account = await callAdmin<{ anchor: number }>(world, "PUT", id, { plan, anchor });
    const customer = new Customer(world, id, anchor === undefined ? account.anchor : Date.parse(anchor));
    customer.ledger.setPlan(plan, world.deployment.site.now);
    await customer.rotateKey();
    return customer;
  }

  constructor(world: World, id: string, anchor: number) {
    this.id = id;
    this.#world = world;
    this.#anchor = anchor;
    this.ledger = new Ledger(anchor, world.deployment.site.now, world.endAt);
  }

  get period(): Period {
    return this.ledger.getPeriod(this.#world.deployment.site.now);
  }

  get #quota(): number {
    return this.#world.quotas[this.ledger.plan];
  }

  /** After a downgrade, the limit of a customer with bought credits also covers the usage above the new quota. */
  get #limit(): number {
    const { own, paid } = this.period;
    const { balance } = this.ledger;
    return paid + (balance > 0 ? Math.max(this.#quota, own) + balance : this.#quota);
  }

  get #unusedQuota(): number {
    return Math.max(0, this.#quota - this.period.own);
  }

  get remaining(): number {
    return this.#unusedQuota + Math.max(0, this.ledger.balance) - (this.#reservation?.cost ?? 0);
  }

  get #label(): string {
    const now = new Date(this.#world.deployment.site.now).toISOString();
    const state = { ...this.period, balance: this.ledger.balance, reserved: this.#reservation?.cost };
    return `${this.id} on the ${this.ledger.plan} plan at ${now}, with ${JSON.stringify(state)}`;
  }

  #charge(cost: number, at = this.#world.deployment.site.now): void {
    const period = this.ledger.getPeriod(at);
    expect(cost, `the limit was exceeded: ${this.#label}`).toBeLessThanOrEqual(this.remaining);
    this.ledger.charge(period, cost, this.#quota, this.period);
    this.#unconfirmed += cost;
    if (cost > 0) {
      this.#charges.push({ period, at, cost });
    }
  }

  async importUsage(used: number): Promise<void> {
    await callAdmin(this.#world, "POST", `${this.id}/import`, { used });
    this.period.own = used;
  }

  async changePlan(plan: Plan): Promise<void> {
    await callAdmin(this.#world, "PUT", this.id, { plan });
    this.ledger.setPlan(plan, this.#world.deployment.site.now);
  }

  /** Creates a key. The customer then uses it and the previous one, and the key before those is revoked. */
  async rotateKey(): Promise<void> {
    const all = [
      await callAdmin<{ id: string; key: string }>(this.#world, "POST", `${this.id}/keys`),
      ...this.#keys,
    ];
    this.#keys = all.slice(0, 2);
    for (const { id, key } of all.slice(2)) {
      await callAdmin(this.#world, "DELETE", `${this.id}/keys/${id}`);
      expect(await this.#request(0, 1, key)).toBe(401);
    }
  }

  /** Buys credits. The webhook arrives at two POPs at once, together with that of the customer's first payment. */
  async buy(credits: number, isFree = false): Promise<void> {
    const payment = { id: `${this.id}_${this.#payments.length}`, credits, isFree, refundedPercent: 0 };
    const sessions = [payment, payment, ...this.#payments.slice(0, 1)].map((delivery) => ({
      id: `cs_${delivery.id}`,
      payment_intent: delivery.isFree ? null : `pi_${delivery.id}`,
      payment_status: delivery.isFree ? "no_payment_required" : "paid",
      client_reference_id: this.id,
      metadata: { credits: `${delivery.credits}` },
    }));
    const applied = await Promise.all(
      sessions.map((session, pop) => this.#sendWebhook(pop, "checkout.session.completed", session)),
    );
    expect(applied.filter(Boolean), this.#label).toHaveLength(1);
    this.#payments.push(payment);
    this.ledger.balance += credits;
  }

  /** Refunds another half of the latest payment that has any left. The webhook arrives twice. Returns false if there is no such payment. */
  async refundPayment(): Promise<boolean> {
    const payment = this.#payments.findLast(
      ({ isFree, refundedPercent }) => !isFree && refundedPercent < 100,
    );
    if (payment === undefined) {
      return false;
    }
    payment.refundedPercent += 50;
    const charge = {
      payment_intent: `pi_${payment.id}`,
      amount: 100,
      amount_refunded: payment.refundedPercent,
    };
    const applied = await Promise.all([2, 3].map((pop) => this.#sendWebhook(pop, "charge.refunded", charge)));
    expect(applied.filter(Boolean), this.#label).toHaveLength(1);
    this.ledger.balance -= payment.credits / 2;
    return true;
  }

  /**
   * Refunds the last charge of a period, twice under one id. Returns the bought credits that come back, or `undefined` if the period has
   * no charge.
   */
  async refundCharge(period: Period | undefined): Promise<number | undefined> {
    const index = this.#charges.findLastIndex((charge) => charge.period === period);
    if (index === -1) {
      return undefined;
    }
    const [charge] = this.#charges.splice(index, 1) as [Charge];
    const path = `${this.id}/refunds/${this.#world.deployment.site.now}`;
    for (const _ of [1, 2]) {
      await callAdmin(this.#world, "PUT", path, { credits: charge.cost, chargedAt: charge.at });
    }
    return this.ledger.refund(charge.period, charge.cost, this.#world.deployment.site.now);
  }

  /** Returns true if the reservation fits. */
  async reserve(cost: number): Promise<boolean> {
    const options = { cost, plan: this.ledger.plan, anchor: this.#anchor, hold: "1h" } as const;
    const { receipt } = await this.#world.deployment.getLimiter("ORD").reserve("credits", this.id, options);
    expect(receipt !== undefined, `a reservation of ${cost}: ${this.#label}`).toBe(cost <= this.remaining);
    if (receipt !== undefined) {
      this.#reservation = { receipt, cost, at: this.#world.deployment.site.now };
    }
    return receipt !== undefined;
  }

  /** Settles the open reservation, if there is one, for a share of its cost. The settlement comes from another POP, and is repeated. */
  async settle(share: number): Promise<void> {
    if (this.#reservation === undefined) {
      return;
    }
    const { receipt, at } = this.#reservation;
    const cost = Math.round(this.#reservation.cost * share);
    for (const isNew of [true, false]) {
      expect(await this.#world.deployment.getLimiter("NRT").settle(receipt, cost), this.#label).toBe(isNew);
    }
    this.#reservation = undefined;
    // With bought credits, the period of the grant pays.
    const { now } = this.#world.deployment.site;
    this.#charge(cost, this.ledger.hasCredits(now) ? at : now);
  }

  async #sendWebhook(pop: number, type: string, object: object): Promise<boolean> {
    const { deployment } = this.#world;
    const body = JSON.stringify({ type, data: { object } });
    const time = Math.floor(deployment.site.now / 1_000);
    const signature = createHmac("sha256", SECRETS.WEBHOOK_SECRET).update(`${time}.${body}`).digest("hex");
    const headers = { "Stripe-Signature": `t=${time},v1=${signature}` };
    const response = await deployment.send(POPS[pop] ?? "home", "/webhooks/payments", {
      method: "POST",
      headers,
      body,
    });
    expect(response.status).toBe(200);
    return ((await response.json()) as { applied: boolean }).applied;
  }

  async #request(pop: number, cost: number, key = this.#keys[pop % this.#keys.length]?.key): Promise<number> {
    const response = await this.#world.deployment.send(POPS[pop] ?? "home", "/v1/slugs", {
      method: "POST",
      headers: { Authorization: `Bearer ${key}`, "CF-Connecting-IP": `203.0.113.${this.id.charCodeAt(0)}` },
      body: JSON.stringify({ titles: Array.from({ length: cost }, () => "") }),
    });
    await response.arrayBuffer();
    return response.status;
  }

  /**
   * Sends requests at the same time. The rule is exact, so its published bound is the limit itself.
   * @returns the number of rejected requests
   */
  async send(requests: readonly { readonly pop: number; readonly cost: number }[]): Promise<number> {
    const statuses = await Promise.all(requests.map(({ pop, cost }) => this.#request(pop, cost)));
    expect(
      statuses.filter((status) => status !== 200 && status !== 429),
      this.#label,
    ).toEqual([]);
    const getCosts = (status: number) =>
      requests.filter((_, index) => statuses[index] === status).map(({ cost }) => cost);
    const rejected = getCosts(429);
    for (const cost of getCosts(200)) {
      this.#charge(cost);
    }
    this.period.rejections += rejected.length;
    expect(
      rejected.filter((cost) => cost <= this.remaining),
      `rejected under the limit: ${this.#label}`,
    ).toEqual([]);
    return rejected.length;
  }

  async #readPage(): Promise<{
    remaining: number;
    limit: number;
    reset: number;
    balance: number;
    billed: number;
  }> {
    const headers = { Authorization: `Basic ${btoa(`:${this.#keys[0]?.key}`)}` };
    const page = (await (await this.#world.deployment.send("home", "/account", { headers })).text()).replace(
      /(?<=\d),/g,
      "",
    );
    const [, remaining, limit] = /You have (\d+) of (\d+) credits/.exec(page) ?? [];
    const billed = sum(Array.from(page.matchAll(/<td>(\d+)<\/td>/g), ([, credits]) => Number(credits)));
    const balance = Number(/bought credits is (-?\d+)/.exec(page)?.[1]);
    const reset = Date.parse(/resets on (.+?)\./.exec(page)?.[1] ?? "");
    return { remaining: Number(remaining), limit: Number(limit), reset, balance, billed };
  }

  /** Waits for the isolates' reports. The account page must then show what the ledger has. */
  async checkPage(): Promise<void> {
    const { period } = this;
    const { allowed, lostUsage, end } = period;
    await this.#world.deployment.site.advance(REPORTED_AFTER_MS);
    const { remaining, limit, reset, balance, billed } = await this.#readPage();
    expect([remaining, limit, balance, reset], this.#label).toEqual([
      this.remaining,
      this.#limit,
      this.ledger.balance,
      end - (end % 1_000),
    ]);
    // Usage that only one collector had stored before a deploy reaches the other one later.
    expectBetween(billed, allowed - lostUsage, allowed, `billed: ${this.#label}`);
    period.lostUsage = allowed - billed;
    this.#unconfirmed = 0;
  }

  /**
   * Measures what the eviction of all isolates has lost, and checks that against the documented maximum: a sixteenth of the limit in
   * leases, and the usage of the last seconds. Later checks allow only the loss that was measured.
   */
  async measureLoss(): Promise<void> {
    const { period } = this;
    const lostUsage = period.allowed - period.lostUsage - (await this.#readPage()).billed;
    expectBetween(lostUsage, 0, this.#unconfirmed, `lost usage: ${this.#label}`);
    period.lostUsage += lostUsage;
    // An owner notices lost leases only when a request needs them. So the customer uses up the quota, in ever smaller requests.
    const leasedMax = Math.min(this.#unusedQuota, Math.floor(this.#limit / 16));
    let allowed = 0;
    for (let cost = 512; cost >= 1; cost /= 2) {
      while (allowed <= this.remaining && (await this.#request(0, cost)) === 200) {
        allowed += cost;
      }
    }
    // Only the period's quota can be lost, and never a bought credit.
    const lostQuota = this.remaining - allowed;
    expectBetween(lostQuota, 0, leasedMax, `lost quota: ${this.#label}`);
    period.lostQuota += lostQuota;
    period.own += lostQuota;
    this.ledger.charge(period, allowed, this.#quota);
  }

  /** Returns the invoice if it is final. From then on, it must never change. */
  async readFinalInvoice(period: Period): Promise<Invoice | undefined> {
    const at = new Date(period.start).toISOString();
    const invoice = await callAdmin<Invoice>(this.#world, "GET", `${this.id}/invoice?at=${at}`);
    const first = this.#finalInvoices.get(period);
    if (first !== undefined) {
      expect(invoice, `a final invoice of ${this.id} has changed`).toEqual(first);
    } else if (invoice.final) {
      this.#finalInvoices.set(period, invoice);
    }
    return this.#finalInvoices.get(period);
  }

  async checkInvoice(period: Period): Promise<void> {
    const label = `the invoice of ${this.id} for ${JSON.stringify(period)}`;
    const { start, end, lines, totalCents } =
      (await this.readFinalInvoice(period)) ?? expect.fail(`${label} is not final`);
    const { fees, credits } = this.ledger.getInvoice(period);
    const missing = credits - (lines.at(-1)?.credits as number);
    period.deferred += missing;
    expectBetween(period.deferred, 0, period.duringOutage, `deferred usage: ${label}`);
    expect([Date.parse(start), Date.parse(end)], label).toEqual([period.start, period.end]);
    expect(lines.slice(fees.size), label).toEqual([
      { description: "Credits used", credits: credits - missing, cents: 0 },
    ]);
    for (const [index, [plan, cents]] of [...fees].entries()) {
      expect(lines[index]?.description, label).toBe(`Plan: ${plan}`);
      expect(Math.abs((lines[index]?.cents as number) - cents), label).toBeLessThan(1);
    }
    expect(totalCents, label).toBe(sum(lines.map(({ cents }) => cents)));
  }
}
