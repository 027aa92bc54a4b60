/** One customer of a paid API, who uses only the public methods. The same seed and the same calls always give the same account. */
import type { QuotaWarning } from "../../../../presets/library.ts";
import { DAY, Deployment, type Isolate, type Rules, type Scope, SECOND } from "../../support/deployment.ts";
import { getBundle } from "../../support/package.ts";

export const LIMITS = { prepaid: 0, small: 100, pro: 400, daily: 30, trial: 60 } as const;
export type Plan = keyof typeof LIMITS;

export interface Terms {
  readonly seed: number;
  /** The plans `daily` and `trial` have their own windows, so a rule without them has only one. */
  readonly plans: readonly Plan[];
  readonly warnRemaining?: number;
}

export type Incident = "eviction" | "deployment" | "move";

const START = Date.UTC(2027, 2, 20, 10);
export const CLIENT = ["api", "ann"] as const;

function worker({ createLimiter, rules }: Scope) {
  const limiter = createLimiter({ rules });
  const options = { key: () => CLIENT[1], plan: (request: Request) => request.headers.get("x-plan") };
  return { limiter, fetch: limiter.protect(() => new Response("ok"), "api", options).fetch };
}

function createRules({ plans, warnRemaining }: Terms, owners?: number): Rules {
  const windows = {
    daily: { limit: LIMITS.daily, window: "day" },
    trial: { limit: LIMITS.trial, window: "forever" },
  };
  const limits = { prepaid: LIMITS.prepaid, pro: LIMITS.pro, ...(plans.includes("daily") && windows) };
  const warns = warnRemaining !== undefined && { warn_remaining: warnRemaining };
  const api = { match: false, limit: LIMITS.small, window: "month", usage: true, limits, ...warns };
  return { api: { ...api, ...(owners && { owners }) } } as Rules;
}

export class Customer {
  readonly site: Deployment<ReturnType<typeof worker>>;
  readonly warnings: QuotaWarning[];
  /** The plan of the latest request. */
  plan: Plan;
  readonly #terms: Terms;
  #isolate: Isolate<ReturnType<typeof worker>> | undefined;
  #moves = 0;

  static async run<Result>(terms: Terms, use: (customer: Customer) => Promise<Result>) {
    const warnings: QuotaWarning[] = [];
    const env = { WARN_QUEUE: { send: async (warning: QuotaWarning) => void warnings.push(warning) } };
    const options = { seed: terms.seed, start: START, rules: createRules(terms), worker, env };
    const site = new Deployment(options, await getBundle({}));
    try {
      return await use(new Customer(site, terms, warnings));
    } finally {
      site.close();
    }
  }

  constructor(site: Customer["site"], terms: Terms, warnings: QuotaWarning[]) {
    this.site = site;
    this.warnings = warnings;
    this.plan = terms.plans[0] as Plan;
    this.#terms = terms;
  }

  get limiter() {
    this.#isolate ??= this.site.startIsolate();
    return this.#isolate.limiter;
  }

  async request(cost: number, plan = this.plan): Promise<boolean> {
    this.plan = plan;
    return (await this.limiter.limit(...CLIENT, { cost, plan })).success;
  }

  /** Sends requests to a middleware in a new isolate, which takes leases. Returns that isolate. */
  async burst(count: number, plan = this.plan): Promise<Pick<Isolate, "evict">> {
    this.plan = plan;
    const isolate = this.site.startIsolate("CDG");
    for (let sent = 0; sent < count; sent += 1) {
      await (await isolate.fetch("/", { headers: { "x-plan": plan } })).text();
    }
    return isolate;
  }

  /** Interrupts a burst, so that its isolate cannot report its lease. */
  async suffer(incident: Incident, count: number, plan = this.plan): Promise<void> {
    const isolate = await this.burst(count, plan);
    if (incident === "eviction") {
      isolate.evict();
      return;
    }

    this.#moves += Number(incident === "move");
    await this.redeploy({ rules: createRules(this.#terms, this.#moves && 2 ** Math.min(6, this.#moves)) });
  }

  async redeploy(changes: { rules?: Rules; source?: string | undefined }): Promise<void> {
    this.#isolate = undefined;
    await this.site.redeploy(changes);
  }

  async peek(plan = this.plan): Promise<{ remaining: number; credits: number }> {
    const { remaining, credits = 0 } = await this.limiter.peek(...CLIENT, { plan });
    return { remaining, credits };
  }

  /** Returns the figures of all periods together. */
  async getInvoice() {
    await this.site.advance(20 * SECOND);
    const range = { from: START, to: Math.ceil(this.site.now / DAY) * DAY };
    const { allowed, refunded, prepaid, overage, billable } = await this.limiter.usage(...CLIENT, range);
    return { allowed, refunded, prepaid, overage, billable } as Record<
      "allowed" | "refunded" | "prepaid" | "overage" | "billable",
      number
    >;
  }
}
