/** One customer of the deployed example. Each action is written into the customer's ledger, and checked against it. */
import { createHmac } from "node:crypto";
import { expect, vi } from "vitest";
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

const POLL = { timeout: 30_000, interval: 10 };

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
  readonly #payments: { readonly id: string; readonly credits: number }[] = [];
  /** The allowed cost that the invoice has not shown yet. */
  #unconfirmed = 0;

  static async signUp(world: World, id: string, plan: Plan, anchor?: string): Promise<Customer> {
    const account = await callAdmin<{ anchor: number }>(world, "PUT", id, { plan, anchor });
    const customer = new Customer(world, id, anchor === undefined ? account.anchor : Date.parse(anchor));
    customer.ledger.setPlan(plan, world.deployment.now());
    await customer.rotateKey();
    return customer;
  }

  constructor(world: World, id: string, anchor: number) {
    this.id = id;
    this.#world = world;
    this.ledger = new Ledger(anchor, world.deployment.now(), world.endAt);
  }

  get period(): Period {
    return this.ledger.getPeriod(this.#world.deployment.now());
  }

  get #limit(): number {
    return this.#world.quotas[this.ledger.plan] + this.period.toppedUp;
  }

  /** Negative after a downgrade. */
  get remaining(): number {
    const { allowed, imported, lostQuota } = this.period;
    return this.#limit - allowed - imported - lostQuota;
  }

  get #label(): string {
    const now = new Date(this.#world.deployment.now()).toISOString();
    return `${this.id} on the ${this.ledger.plan} plan at ${now}, with ${JSON.stringify(this.period)}`;
  }

  async importUsage(used: number): Promise<void> {
    await callAdmin(this.#world, "POST", `${this.id}/import`, { used });
    this.period.imported = used;
  }

  async changePlan(plan: Plan): Promise<void> {
    await callAdmin(this.#world, "PUT", this.id, { plan });
    this.ledger.setPlan(plan, this.#world.deployment.now());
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

  /** Pays for a top-up. Its webhook arrives at two POPs at once, together with that of the customer's first payment. */
  async topUp(credits: number): Promise<void> {
    const payment = { id: `cs_${this.id}_${this.#payments.length}`, credits };
    const deliveries = [payment, payment, ...this.#payments.slice(0, 1)];
    const applied = await Promise.all(deliveries.map((delivery, pop) => this.#sendWebhook(pop, delivery)));
    expect(applied.filter(Boolean), this.#label).toHaveLength(1);
    this.#payments.push(payment);
    this.period.toppedUp += credits;
  }

  async #sendWebhook(pop: number, { id, credits }: { id: string; credits: number }): Promise<boolean> {
    const { deployment } = this.#world;
    const object = {
      id,
      payment_status: "paid",
      client_reference_id: this.id,
      metadata: { credits: `${credits}` },
    };
    const body = JSON.stringify({ type: "checkout.session.completed", data: { object } });
    const time = Math.floor(deployment.now() / 1_000);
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
    const [allowed, rejected] = [sum(getCosts(200)), getCosts(429)];
    this.period.allowed += allowed;
    this.period.rejections += rejected.length;
    this.#unconfirmed += allowed;
    if (allowed > 0)
      expect(this.remaining, `the limit was exceeded: ${this.#label}`).toBeGreaterThanOrEqual(0);
    expect(
      rejected.filter((cost) => cost <= this.remaining),
      `rejected under the limit: ${this.#label}`,
    ).toEqual([]);
    return rejected.length;
  }

  async #readPage(): Promise<{ remaining: number; limit: number; reset: number; billed: number }> {
    const headers = { Authorization: `Basic ${btoa(`:${this.#keys[0]?.key}`)}` };
    const page = (await (await this.#world.deployment.send("home", "/account", { headers })).text()).replace(
      /(?<=\d),/g,
      "",
    );
    const [, remaining, limit] = /You have (\d+) of (\d+) credits/.exec(page) ?? [];
    const billed = sum(Array.from(page.matchAll(/<td>(\d+)<\/td>/g), ([, credits]) => Number(credits)));
    const reset = Date.parse(/resets on (.+?)\./.exec(page)?.[1] ?? "");
    return { remaining: Number(remaining), limit: Number(limit), reset, billed };
  }

  /** Waits until the account page shows what the ledger has. */
  async checkPage(): Promise<void> {
    const { period } = this;
    const { allowed, lostUsage, end } = period;
    const page = await vi.waitFor(async () => {
      const { remaining, limit, reset, billed } = await this.#readPage();
      expect([remaining, limit, reset], this.#label).toEqual([
        Math.max(0, this.remaining),
        this.#limit,
        end - (end % 1_000),
      ]);
      // Usage that only one collector had stored before a deploy reaches the other one later.
      expectBetween(billed, allowed - lostUsage, allowed, `billed: ${this.#label}`);
      return { billed };
    }, POLL);
    period.lostUsage = allowed - page.billed;
    this.#unconfirmed = 0;
  }

  /** Waits until the isolates have reported everything, and hold no leases. */
  async returnLeases(): Promise<void> {
    await this.checkPage();
    const getLeased = async () =>
      (await this.#world.deployment.send("home", `/test/leased?${this.id}`)).json();
    await expect.poll(getLeased, { ...POLL, message: this.#label }).toBe(0);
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
    const leasedMax = Math.floor(this.#limit / 16);
    for (let cost = 512; cost >= 1; cost /= 2)
      while ((await this.#request(0, cost)) === 200) {
        period.allowed += cost;
        expect(this.remaining, `the limit was exceeded: ${this.#label}`).toBeGreaterThanOrEqual(0);
      }
    expect(this.remaining, `lost quota: ${this.#label}`).toBeLessThanOrEqual(leasedMax);
    period.lostQuota += Math.max(0, this.remaining);
  }

  async checkInvoice(period: Period): Promise<void> {
    const at = new Date(period.start).toISOString();
    const { start, end, final, lines, totalCents } = await callAdmin<Invoice>(
      this.#world,
      "GET",
      `${this.id}/invoice?at=${at}`,
    );
    const { fees, credits, additionalCents } = this.ledger.getInvoice(period);
    const label = `the invoice of ${this.id} for ${JSON.stringify(period)}`;
    expect([Date.parse(start), Date.parse(end), final], label).toEqual([period.start, period.end, true]);
    expect(lines.slice(fees.size), label).toEqual([
      { description: "Included credits", credits: credits[0], cents: 0 },
      { description: "Credits paid by top-ups", credits: credits[1], cents: 0 },
      { description: "Additional credits", credits: credits[2], cents: additionalCents },
    ]);
    for (const [index, [plan, cents]] of [...fees].entries()) {
      expect(lines[index]?.description, label).toBe(`Plan: ${plan}`);
      expect(Math.abs((lines[index]?.cents as number) - cents), label).toBeLessThan(1);
    }
    expect(totalCents, label).toBe(sum(lines.map(({ cents }) => cents)));
  }
}
