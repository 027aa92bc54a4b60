/** Draws the steps of one customer and an operator, and compares the stored credits with a ledger of the responses. */
import { expect } from "vitest";
import { FOREVER } from "../../../../shared/forever.ts";
import { sumLots } from "../../../../shared/owner/credits/balance.ts";
import type { CreditEntry } from "../../../../shared/protocol/list-entries.ts";
import { drawBelow, type Random, seededRandom } from "../../../../simulation/tools/random.ts";
import { type Shop, sumEntries } from "../../support/credit-shop.ts";
import { DAY, HOUR, MINUTE, SECOND } from "../../support/deployment.ts";
import { readHoldings } from "./holdings.ts";

const BEARER = "header:authorization=Bearer k1";
const SPELLINGS = ["k1", "k1", "Bearer k1", "key=k1", "header:authorization=k1", BEARER];
const EDITS = [{}, { time_zone: "Asia/Tokyo" }, { owners: 2 }];
const PLAN_LIMITS = { none: 0, basic: 5, pro: 20 } as const;

/** Expiring credits can pay for a debt, which changes their expiry time. A customer therefore has only one of the two. */
const KINDS = ["prepaid", "with plans", "with debts"] as const;

interface Reservation {
  readonly receipt: string;
  readonly cost: number;
  readonly until: number;
  /** The most that the plan's own quota may pay. */
  readonly ownMax: number;
}

export class Trial {
  readonly #shop: Shop;
  readonly #random: Random;
  readonly #kind: (typeof KINDS)[number];
  readonly #history: string[] = [];
  /** By expiry time. */
  readonly #bought = new Map<number, number>([[FOREVER, 0]]);
  readonly #expired = new Map<number, number>();
  #spent = 0;
  #refunded = 0;
  /** The most that the plans' own quota may have paid. Without plans it is 0, so the ledger is exact. */
  #ownMax = 0;
  #plan: keyof typeof PLAN_LIMITS = "none";
  #reservations: Reservation[] = [];
  /** The charges under the active counter. */
  #charges: { readonly cost: number; readonly chargedAt: number }[] = [];
  readonly #files: CreditEntry[][] = [];

  constructor(shop: Shop, seed: number) {
    this.#shop = shop;
    this.#random = seededRandom(seed);
    this.#kind = KINDS[seed % KINDS.length] ?? "prepaid";
  }

  #pick<const Item>(items: readonly Item[]): Item {
    return items[drawBelow(this.#random, items.length)] as Item;
  }

  #getOptions(): object {
    return this.#plan === "none" ? { limit: 0 } : { plan: this.#plan };
  }

  async #call(...call: unknown[]) {
    const result = await this.#shop.code(...call);
    this.#history.push(`  ${JSON.stringify(call)} → ${result.success ?? result} ${result.credits ?? ""}`);
    expect(result.code, result.message).toBeUndefined();
    return result;
  }

  async runStep(): Promise<void> {
    const { site, exportCredits, importCredits, rotate, edit } = this.#shop;
    const steps: [name: string, weight: number, run: () => unknown][] = [
      ["buy", 5, () => this.#buy()],
      ["spend", 4, () => this.#spend()],
      ["reserve", 4, () => this.#reserve()],
      ["settle", 3, () => this.#settle()],
      ["refund", 2, () => this.#refund()],
      ["reset", 1, () => this.#call("reset", "api", BEARER)],
      ["change the plan", this.#kind === "with plans" ? 3 : 0, () => this.#changePlan()],
      ["approach the period's end", 1, () => site.advance(DAY - ((site.now + 5 * MINUTE) % DAY))],
      ["wait", 2, () => site.advance(11 * MINUTE)],
      ["restart", 1, () => site.redeploy()],
      ["rotate", 1, () => this.#deploy(rotate(this.#pick([0, 1, 2])))],
      ["edit", 1, () => this.#deploy(edit(this.#pick(EDITS)))],
      ["move", 4, () => this.#move()],
      ["back up", 1, async () => this.#files.push(await exportCredits(false))],
      ["import an old file", 1, () => importCredits(this.#pick(this.#files) ?? [])],
    ];
    const [name, , run] = this.#pick(steps.flatMap((step) => Array<typeof step>(step[1]).fill(step)));
    this.#history.push(`${new Date(site.now).toISOString()} ${name}`);
    await run();
    await this.#check();
  }

  #changePlan(): void {
    this.#plan = this.#pick(["none", "basic", "pro"]);
  }

  async #deploy(deployed: Promise<void>): Promise<void> {
    this.#charges = [];
    await deployed;
  }

  async #buy(): Promise<void> {
    const { site, http } = this.#shop;
    const hasDebts = this.#kind === "with debts";
    const amount = this.#pick([7, 30, 100, hasDebts ? -40 : 40]);
    const until = hasDebts ? FOREVER : this.#pick([FOREVER, FOREVER, site.now + 8 * MINUTE, site.now + DAY]);
    const options = {
      carryOver: true,
      idempotencyKey: `payment-${this.#history.length}`,
      ...(until !== FOREVER && { expiresAt: until }),
    };
    const key = this.#pick(SPELLINGS);
    for (let deliveries = this.#pick([1, 1, 2]); deliveries > 0; deliveries -= 1) {
      if (key.startsWith("key=")) {
        await http("top-up", { rule: "api", key, amount, ...options });
      } else {
        await this.#call("topUp", "api", key, amount, options);
      }
    }
    this.#bought.set(until, (this.#bought.get(until) ?? 0) + amount);
  }

  /** An upgrade lets the period's own quota pay for a reservation from before it. */
  #getOwnMax(cost: number): number {
    return this.#kind === "with plans" ? Math.min(cost, PLAN_LIMITS.pro) : 0;
  }

  async #spend(): Promise<void> {
    const [key, cost] = [this.#pick([BEARER, BEARER, BEARER, "k1"]), this.#pick([1, 6, 25])];
    if (!(await this.#call("limit", "api", key, { cost, ...this.#getOptions() })).success) {
      return;
    }
    this.#spent += cost;
    this.#ownMax += this.#getOwnMax(cost);
    if (key === BEARER) {
      this.#charges.push({ cost, chargedAt: this.#shop.site.now });
    }
  }

  async #reserve(): Promise<void> {
    const cost = this.#pick([4, 22, 60]);
    const { success, receipt } = await this.#call("reserve", "api", BEARER, {
      cost,
      hold: "30m",
      ...this.#getOptions(),
    });
    if (success) {
      this.#reservations.push({
        receipt,
        cost,
        until: this.#shop.site.now + 30 * MINUTE,
        ownMax: this.#getOwnMax(cost),
      });
    }
  }

  async #settle(): Promise<void> {
    if (this.#reservations.length === 0) {
      return;
    }
    const reservation = this.#pick(this.#reservations);
    const cost = reservation.cost * this.#pick([0, 0.5, 1, this.#kind === "with debts" ? 2 : 1]);
    // After an edit, a receipt no longer settles, and the reservation expires.
    if (await this.#call("settle", reservation.receipt, cost)) {
      this.#endReservation(reservation, cost);
    }
  }

  #endReservation(reservation: Reservation, cost: number): void {
    this.#reservations = this.#reservations.filter((other) => other !== reservation);
    this.#spent += cost;
    this.#ownMax += Math.min(cost, reservation.ownMax);
  }

  async #refund(): Promise<void> {
    const charge = this.#charges.pop();
    if (charge === undefined) {
      return;
    }
    await this.#call("refund", "api", BEARER, charge);
    this.#refunded += charge.cost;
  }

  async #move(): Promise<void> {
    const { exportCredits, importInterrupted } = this.#shop;
    const file = await exportCredits();
    this.#files.push(file);
    const count = this.#pick([Number.POSITIVE_INFINITY, drawBelow(this.#random, 1 + 8 * file.length)]);
    const result = await importInterrupted(file, count, this.#pick([true, false]));
    this.#history.push(`  ${count} commands → ${JSON.stringify(result)}`);
  }

  async #check(): Promise<void> {
    const { site } = this.#shop;
    await site.advance(SECOND);
    for (const open of this.#reservations) {
      if (open.until <= site.now) {
        this.#endReservation(open, open.cost);
      }
    }
    const { balance, held, paid } = readHoldings(this.#shop);
    const context = `${this.#history.join("\n")}\nA customer ${this.#kind}`;
    const all = [...balance, ...held, ...paid];
    expect(
      all.filter(({ until }) => !this.#bought.has(until)),
      context,
    ).toEqual([]);
    for (const [until, bought] of this.#bought) {
      const missing = bought - sumLots(all.filter((lot) => lot.until === until));
      // Credits disappear only after their expiry time, and never return.
      if (until > site.now) {
        expect(missing, `${context}: missing credits`).toBe(0);
      } else {
        expect(missing, `${context}: expired credits`).toBeGreaterThanOrEqual(this.#expired.get(until) ?? 0);
      }
      this.#expired.set(until, missing);
    }
    const expectCovered = (name: string, cost: number, credits: number, ownMax: number): void => {
      expect(credits, `${context}: ${name} credits`).toBeLessThanOrEqual(cost);
      expect(credits, `${context}: ${name} credits`).toBeGreaterThanOrEqual(cost - ownMax);
    };
    const sumOpen = (field: "cost" | "ownMax"): number =>
      this.#reservations.reduce((sum, open) => sum + open[field], 0);
    expectCovered("spent", this.#spent - this.#refunded, sumLots(paid), this.#ownMax);
    expectCovered("held", sumOpen("cost"), sumLots(held), sumOpen("ownMax"));
  }

  /** One complete move makes every remaining credit available. */
  async finish(): Promise<void> {
    const { site, move, exportCredits } = this.#shop;
    await site.advance(HOUR);
    const context = [...this.#history, JSON.stringify(await move())].join("\n");
    await this.#check();
    expect(await exportCredits(), context).toEqual([]);
    expect(sumEntries(await exportCredits(false)), context).toBe(sumLots(readHoldings(this.#shop).balance));
  }
}
