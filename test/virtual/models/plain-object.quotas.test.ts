/**
 * Draws charges, reservations under two rules, purchases and changes of the limit, with failures and repeats. Every result,
 * the used quota and the usage records must equal those of a plain object. `SEED=7` replays one case.
 */
import { expect, it } from "vitest";
import { drawBelow, seededRandom } from "../../../simulation/tools/random.ts";
import { createConnectionError } from "../../../simulation/virtual-platform/faults.ts";
import { cases } from "../../length.ts";
import { type Deployment, deploy, MINUTE, type Rules, SECOND } from "../support/deployment.ts";
import { ADMIN_TOKEN, createFrontEnds, type FrontEnds } from "../support/front-ends.ts";
import { listSeeds } from "./plain-object/draw.ts";
import { type Hold, PlainQuota } from "./plain-object/quotas.ts";

const RULE_NAMES = ["calls", "tokens"] as const;
type RuleName = (typeof RULE_NAMES)[number];
type ByRule<T> = Record<RuleName, T>;

const LIMITS = {
  free: { calls: 6, tokens: 60 },
  pro: { calls: 12, tokens: 200 },
  enterprise: { calls: Number.POSITIVE_INFINITY, tokens: Number.POSITIVE_INFINITY },
};
type Plan = keyof typeof LIMITS;

// Without leases, the owner knows all usage at every moment.
const createRule = (name: RuleName): Rules[string] => ({
  match: { path: "/**" },
  limit: LIMITS.free[name],
  limits: { pro: LIMITS.pro[name], enterprise: "unlimited" },
  window: "month",
  usage: true,
  lease: 0,
});

const STEPS = 60;
const HOLD_MS = 60 * MINUTE;
const key = "ann";

/** `lost` and `cut` last for the whole call, so that it fails. The limiter's own retry overcomes the others. */
type Fault = "none" | "lost" | "cut" | "lost once" | "reset";

class Trial {
  readonly #site: Deployment;
  readonly #random: () => number;
  readonly #frontEnds: readonly FrontEnds[];
  readonly #plain: ByRule<PlainQuota> = {
    calls: new PlainQuota(LIMITS.free.calls),
    tokens: new PlainQuota(LIMITS.free.tokens),
  };
  readonly #charges: { rule: RuleName; cost: number; idempotencyKey: string }[] = [];
  readonly #open: { receipt: string; holds: ByRule<Hold> }[] = [];
  /** Printed if the trial fails. */
  readonly #log: string[] = [];
  #plan: Plan = "free";
  #hasOverride = false;
  #month = 0;

  constructor(site: Deployment, seed: number) {
    this.#site = site;
    this.#random = seededRandom(seed);
    this.#frontEnds = site.startIsolates(3).map((isolate) => createFrontEnds(() => isolate));
  }

  async run(): Promise<void> {
    const often = [this.#charge, this.#reserve, this.#settle, this.#limit];
    const steps = [...often, ...often, ...often, this.#repeatCharge, this.#buy, this.#changeLimit];
    for (let step = 1; step <= STEPS; step += 1) {
      await this.#pick(steps).call(this);
      // Idle objects hibernate in the longer pause.
      await this.#site.advance(this.#pick([2, 15]) * SECOND);
      await this.#compareQuotas();
      if (step % (STEPS / 2) === 0) {
        await this.#endMonth();
      }
    }
  }

  #pick<T>(items: readonly T[]): T {
    return items[drawBelow(this.#random, items.length)] as T;
  }

  #drawCost(rule: RuleName): number {
    return 1 + drawBelow(this.#random, rule === "calls" ? 2 : 35);
  }

  #check(actual: unknown, expected: object): void {
    expect(actual, this.#log.join("\n")).toMatchObject(expected);
  }

  async #withFault<T>(fault: Fault, call: () => Promise<T>): Promise<T> {
    const { network } = this.#site;
    const link = { to: "owner", method: "command" };
    if (fault === "cut") {
      network.cut(link);
    } else if (fault !== "none") {
      network.loseReplies({ ...link, ...(fault !== "lost" && { times: 1 }) });
    }

    const result = call();
    if (fault === "reset") {
      await this.#site.advance(drawBelow(this.#random, 300));
      this.#site.resetObjects("owner");
    }
    return result.finally(() => network.heal());
  }

  /** Calls the limiter in code, through the service binding or with the Node client. */
  #send(method: "charge" | "acquire" | "settle", request: object, inCode: readonly unknown[]) {
    const { code, binding, client } = this.#pick(this.#frontEnds);
    const { receipt, costs } = Object(request);
    return this.#pick([
      () => code(...inCode),
      () => binding(method, request),
      () => (method === "settle" ? client.settle(receipt, costs) : client[method](request as never)),
    ])();
  }

  #sendCharge(rule: RuleName, cost: number, idempotencyKey?: string) {
    const options = { idempotencyKey, plan: this.#plan };
    return this.#send("charge", { rule, key, cost, ...options }, ["charge", rule, key, cost, options]);
  }

  async #charge(): Promise<void> {
    const rule = this.#pick(RULE_NAMES);
    const cost = this.#drawCost(rule);
    const fault = this.#pick<Fault>(["none", "none", "lost", "cut", "lost once", "reset"]);
    const fails = fault === "lost" || fault === "cut";
    const idempotencyKey = fails || this.#random() < 0.7 ? `job-${this.#log.length}` : undefined;
    this.#log.push(`charge ${rule} ${cost} ${idempotencyKey}, fault: ${fault}`);

    let result = await this.#withFault(fault, () => this.#sendCharge(rule, cost, idempotencyKey));
    if (fails) {
      this.#check(result, { message: expect.stringContaining("can be repeated") });
      result = await this.#sendCharge(rule, cost, idempotencyKey);
    }

    this.#plain[rule].charge(cost, idempotencyKey);
    const { used, remaining } = this.#plain[rule].status;
    this.#check(result, { used, remaining, duplicate: fault === "lost" });
    if (idempotencyKey !== undefined) {
      this.#charges.push({ rule, cost, idempotencyKey });
    }
  }

  async #repeatCharge(): Promise<void> {
    if (this.#charges.length === 0) {
      return;
    }
    const { rule, cost, idempotencyKey } = this.#pick(this.#charges);
    this.#log.push(`repeat ${idempotencyKey}`);
    const duplicate = !this.#plain[rule].charge(cost, idempotencyKey);
    this.#check(await this.#sendCharge(rule, cost, idempotencyKey), { duplicate });
  }

  async #reserve(): Promise<void> {
    const costs = { calls: this.#drawCost("calls"), tokens: this.#drawCost("tokens") };
    const fault = this.#pick(["none", "none", "lost once", "reset", "second owner"] as const);
    this.#log.push(`reserve ${JSON.stringify(costs)}, fault: ${fault}`);
    const entries = RULE_NAMES.map((rule) => [rule, { key, cost: costs[rule], plan: this.#plan }] as const);
    const request = { all: entries.map(([rule, entry]) => ({ rule, ...entry })), holdMs: HOLD_MS };
    const inCode = ["reserveAll", Object.fromEntries(entries), { hold: HOLD_MS / SECOND }];

    if (fault === "second owner") {
      let first: unknown;
      this.#site.network.inject({ to: "owner", method: "command" }, ({ to }) => {
        first ??= to;
        return to === first ? undefined : { error: createConnectionError() };
      });
    }
    const result = await this.#withFault(fault === "second owner" ? "none" : fault, () =>
      this.#send("acquire", request, inCode),
    );

    const { calls, tokens } = this.#plain;
    const fitsCalls = calls.fits(costs.calls);
    if (fitsCalls && (fault === "second owner" || !tokens.fits(costs.tokens))) {
      calls.settle(calls.reserve(costs.calls), 0);
      const failure = { message: expect.stringContaining("could not be reached") };
      this.#check(result, fault === "second owner" ? failure : { success: false, rule: "tokens" });
    } else if (fitsCalls) {
      this.#check(result, { success: true });
      const holds = { calls: calls.reserve(costs.calls), tokens: tokens.reserve(costs.tokens) };
      this.#open.push({ receipt: result.receipt, holds });
    } else {
      // The rule with the longest wait is named, and of equal ones the first.
      const isLonger = calls.fitsWithoutHolds(costs.calls) && !tokens.fitsWithoutHolds(costs.tokens);
      this.#check(result, {
        success: false,
        rule: isLonger && fault !== "second owner" ? "tokens" : "calls",
      });
    }
  }

  async #settle(): Promise<void> {
    const [reservation] = this.#open.splice(drawBelow(this.#random, Math.max(1, this.#open.length)), 1);
    if (reservation === undefined) {
      return;
    }
    const { receipt, holds } = reservation;
    const costs: Partial<ByRule<number>> = {};
    for (const rule of RULE_NAMES) {
      const reserved = holds[rule].own + holds[rule].credits;
      if (this.#random() < 0.7) {
        costs[rule] = drawBelow(this.#random, reserved + 1);
      }
      this.#plain[rule].settle(holds[rule], costs[rule] ?? reserved);
    }
    const fault = this.#pick<Fault>(["none", "lost", "cut", "lost once", "reset"]);
    this.#log.push(`settle ${JSON.stringify(holds)} with ${JSON.stringify(costs)}, fault: ${fault}`);

    const send = () => this.#send("settle", { receipt, costs }, ["settle", receipt, costs]);
    await this.#withFault(fault, send);
    if (fault === "lost" || fault === "cut" || this.#random() < 0.3) {
      await send();
    }
  }

  async #limit(): Promise<void> {
    const rule = this.#pick(RULE_NAMES);
    const cost = this.#drawCost(rule);
    this.#log.push(`limit ${rule} ${cost}`);
    const success = this.#plain[rule].fits(cost);
    this.#check(await this.#pick(this.#frontEnds).code("limit", rule, key, { cost, plan: this.#plan }), {
      success,
    });
    if (success) {
      this.#plain[rule].charge(cost);
    }
  }

  async #buy(): Promise<void> {
    for (const rule of RULE_NAMES) {
      const amount = 2 * this.#drawCost(rule);
      this.#log.push(`buy ${rule} ${amount}`);
      await this.#pick(this.#frontEnds).code("topUp", rule, key, amount, {
        carryOver: true,
        plan: this.#plan,
      });
      this.#plain[rule].buy(amount);
    }
  }

  async #settleAll(): Promise<void> {
    while (this.#open.length > 0) {
      await this.#settle();
    }
  }

  async #changeLimit(): Promise<void> {
    await this.#settleAll();
    const { code } = this.#pick(this.#frontEnds);
    const changesOverride = this.#hasOverride || this.#random() < 0.3;
    if (changesOverride) {
      this.#hasOverride = !this.#hasOverride;
    } else {
      this.#plan = this.#pick(["free", "pro", "enterprise"]);
    }
    this.#log.push(`plan ${this.#plan}, override: ${this.#hasOverride}`);

    for (const rule of RULE_NAMES) {
      if (changesOverride) {
        await (this.#hasOverride
          ? code("override", rule, key, "unlimited", "forever")
          : code("removeOverride", rule, key));
      }
      this.#plain[rule].setLimit(LIMITS[this.#hasOverride ? "enterprise" : this.#plan][rule]);
    }
  }

  async #compareQuotas(): Promise<void> {
    for (const rule of RULE_NAMES) {
      const result = await this.#pick(this.#frontEnds).code("peek", rule, key, { plan: this.#plan });
      const { used, remaining, credits = 0, unlimited = false } = result;
      this.#check({ rule, used, remaining, credits, unlimited }, { rule, ...this.#plain[rule].status });
    }
  }

  async #endMonth(): Promise<void> {
    await this.#settleAll();
    await this.#site.advance(2 * MINUTE);
    for (const rule of RULE_NAMES) {
      const usage = await this.#pick(this.#frontEnds).code("usage", rule, key);
      this.#check(usage, { allowed: this.#plain[rule].billed });
      this.#plain[rule].startPeriod();
    }

    this.#month += 1;
    this.#log.push("next month");
    await this.#site.advanceTo(Date.UTC(2027, this.#month, 1, 0, 5));
    await this.#compareQuotas();
  }
}

it.each(listSeeds(cases(30)))("keeps quotas as a plain object does with SEED=%i", async (seed) => {
  const rules = { calls: createRule("calls"), tokens: createRule("tokens") };
  await new Trial(await deploy({ seed, rules, env: { ADMIN_TOKEN } }), seed).run();
});
