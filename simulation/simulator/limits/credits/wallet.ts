/** A model of one customer's credits that shares no code with the owner. It keeps each credit as a separate item. */
import { FOREVER } from "../../../../shared/forever.ts";

/** A credit that has paid for a unit, and the limit under which it was spent. */
interface Payment {
  until: number;
  limit: number;
}

interface PeriodUsage {
  /** The cost that the period's own quota has paid for. */
  own: number;
  readonly paid: Payment[];
}

/** What pays for a reservation: the own quota of a period, and credits. */
interface Hold {
  readonly period: number;
  readonly own: number;
  readonly credits: Payment[];
}

const soonestFirst = (a: number, b: number): number => a - b;

export class Wallet {
  /** The expiry time of each credit, soonest first. */
  #credits: number[] = [];
  #owed = 0;
  /** The limit of the latest request. */
  limit = 0;
  #periods = new Map<number, PeriodUsage>();
  #holds = new Map<string, Hold>();

  copy(): Wallet {
    const copy = new Wallet();
    [copy.#credits, copy.#owed, copy.#periods] = structuredClone([this.#credits, this.#owed, this.#periods]);
    copy.#holds = structuredClone(this.#holds);
    copy.limit = this.limit;
    return copy;
  }

  get balance(): number {
    return this.#credits.length - this.#owed;
  }

  #getUsage(period: number): PeriodUsage {
    return this.#periods.getOrInsertComputed(period, () => ({ own: 0, paid: [] }));
  }

  /** False if nothing is left of any purchase. A reservation then counts in the period of its settlement. */
  get #hasCredits(): boolean {
    return (
      this.balance !== 0 ||
      [...this.#holds.values()].some(({ credits }) => credits.length > 0) ||
      [...this.#periods.values()].some(({ paid }) => paid.length > 0)
    );
  }

  #getOwnQuota(period: number, limit: number): number {
    let quota = limit - this.#getUsage(period).own;
    for (const hold of this.#holds.values()) {
      if (hold.period === period || !this.#hasCredits) {
        quota -= hold.own;
      }
    }
    return Math.max(0, quota);
  }

  getRemaining(period: number, limit: number): number {
    return this.#getOwnQuota(period, limit) + this.#credits.length;
  }

  expire(now: number): void {
    this.#credits = this.#credits.filter((until) => until > now);
  }

  add(amount: number, until: number): void {
    for (let added = 0; added < amount; added += 1) {
      if (this.#owed > 0) {
        this.#payOwed(until);
      } else {
        this.#credits.push(until);
      }
    }
    this.#credits.sort(soonestFirst);
  }

  /** Returns the spent and the reserved credits with this expiry time, oldest first. */
  #listPayments(until: number): Payment[] {
    const spent = [...this.#periods].sort(([a], [b]) => a - b).flatMap(([, { paid }]) => paid);
    const held = [...this.#holds.values()].flatMap(({ credits }) => credits);
    return [...spent, ...held].filter((payment) => payment.until === until);
  }

  /** A negative balance stands for the last permanent credits that were spent. A refund returns the credit that has paid it. */
  #payOwed(until: number): void {
    const [oldest] = this.#listPayments(FOREVER).slice(-this.#owed);
    if (oldest !== undefined) {
      oldest.until = until;
    }
    this.#owed -= 1;
  }

  /** If a credit is spent or reserved, another one or a negative balance takes its place. */
  takeBack(amount: number, until: number): void {
    const others = this.#credits.filter((one) => one !== until);
    const missing = Math.max(0, amount - (this.#credits.length - others.length));
    const replaced = missing > 0 ? this.#listPayments(until).slice(-missing) : [];
    for (const [index, payment] of replaced.entries()) {
      payment.until = others[index + missing - replaced.length] ?? FOREVER;
    }

    for (let taken = 0; taken < amount; taken += 1) {
      const [removed] = this.#credits.splice(Math.max(0, this.#credits.indexOf(until)), 1);
      this.#owed += Number(removed === undefined);
    }
  }

  /** Returns false if the cost is more than remains. */
  charge(cost: number, period: number, limit: number): boolean {
    const usage = this.#getUsage(period);
    if (cost > this.getRemaining(period, limit)) {
      return false;
    }
    for (let charged = 0; charged < cost; charged += 1) {
      if (this.#getOwnQuota(period, limit) > 0) {
        usage.own += 1;
      } else {
        usage.paid.push({ until: this.#credits.shift() as number, limit });
      }
    }
    return true;
  }

  /** Returns false if the cost is more than remains. */
  reserve(ticket: string, cost: number, period: number, limit: number): boolean {
    if (this.#holds.has(ticket)) {
      return true;
    }
    if (cost > this.getRemaining(period, limit)) {
      return false;
    }
    const own = Math.min(cost, this.#getOwnQuota(period, limit));
    const credits = this.#credits.splice(0, cost - own).map((until) => ({ until, limit }));
    this.#holds.set(ticket, { period, own, credits });
    this.limit = limit;
    return true;
  }

  settle(ticket: string, cost: number, currentPeriod: number, now: number): void {
    const hold = this.#holds.get(ticket);
    if (hold === undefined) {
      return;
    }
    const period = this.#hasCredits ? hold.period : currentPeriod;
    this.#holds.delete(ticket);
    const usage = this.#getUsage(period);
    usage.own += Math.min(cost, hold.own);
    const spent = hold.credits.splice(0, Math.max(0, cost - hold.own));
    usage.paid.push(...spent.map(({ until, limit }) => ({ until, limit: Math.max(limit, this.limit) })));
    for (const payment of hold.credits.reverse()) {
      this.#giveBack(payment, now);
    }

    for (const one of [currentPeriod - 1, currentPeriod]) {
      this.#useFreedQuota(one, now);
    }
  }

  #giveBack({ until }: Payment, now: number): void {
    if (until > now) {
      this.add(1, until);
    }
  }

  /** A credit returns if the period's own usage is below the limit under which it was spent. */
  #useFreedQuota(period: number, now: number): void {
    const usage = this.#getUsage(period);
    for (const payment of usage.paid.toReversed().sort((a, b) => a.limit - b.limit)) {
      if (payment.until > now && this.#getOwnQuota(period, payment.limit) > 0) {
        usage.paid.splice(usage.paid.indexOf(payment), 1);
        usage.own += 1;
        this.#giveBack(payment, now);
      }
    }
  }

  refund(cost: number, period: number, now: number): void {
    const usage = this.#getUsage(period);
    for (let refunded = 0; refunded < cost; refunded += 1) {
      const payment = usage.paid.pop();
      if (payment === undefined) {
        usage.own = Math.max(0, usage.own - 1);
      } else {
        this.#giveBack(payment, now);
      }
    }
  }
}
