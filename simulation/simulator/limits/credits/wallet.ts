/** A model of one customer's credits that shares no code with the owner. It keeps each credit as a separate item. */
import { FOREVER } from "../../../../shared/forever.ts";

interface PeriodUsage {
  /** The cost that the period's own quota has paid for. */
  own: number;
  /** The expiry time of each credit that the period has spent. */
  readonly paid: number[];
  /** The latest limit. */
  limit: number;
  /** The number of entries in `paid` from before the last upgrade, which stay spent. */
  final: number;
}

/** What pays for a reservation: the own quota of a period, and credits. */
interface Hold {
  readonly period: number;
  readonly own: number;
  readonly credits: number[];
}

const soonestFirst = (a: number, b: number): number => a - b;

export class Wallet {
  /** The expiry time of each credit, soonest first. */
  #credits: number[] = [];
  #owed = 0;
  #periods = new Map<number, PeriodUsage>();
  #holds = new Map<string, Hold>();

  copy(): Wallet {
    const copy = new Wallet();
    [copy.#credits, copy.#owed, copy.#periods] = structuredClone([this.#credits, this.#owed, this.#periods]);
    copy.#holds = structuredClone(this.#holds);
    return copy;
  }

  get balance(): number {
    return this.#credits.length - this.#owed;
  }

  #getUsage(period: number): PeriodUsage {
    return this.#periods.getOrInsertComputed(period, () => ({ own: 0, paid: [], limit: 0, final: 0 }));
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

  setLimit(period: number, limit: number): void {
    const usage = this.#getUsage(period);
    if (limit > usage.limit) {
      usage.final = usage.paid.length;
    }
    usage.limit = limit;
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

  /** A negative balance stands for the last permanent credits that were spent. A refund returns the credit that has paid it. */
  #payOwed(until: number): void {
    const periods = [...this.#periods].sort(([a], [b]) => a - b).map(([, { paid }]) => paid);
    const permanent = [...periods, ...[...this.#holds.values()].map(({ credits }) => credits)].flatMap(
      (list) => list.flatMap((one, index) => (one === FOREVER ? [{ list, index }] : [])),
    );
    const oldest = permanent.at(-this.#owed) ?? permanent[0];
    oldest?.list.splice(oldest.index, 1, until);
    this.#owed -= 1;
  }

  takeBack(amount: number, until: number): void {
    for (let taken = 0; taken < amount; taken += 1) {
      const [removed] = this.#credits.splice(Math.max(0, this.#credits.indexOf(until)), 1);
      const held = [...this.#holds.values()].find(({ credits }) => credits.includes(until))?.credits;
      if (removed === undefined) {
        this.#owed += 1;
      }
      // If the credit is reserved, its reservation gets the other one.
      else {
        held?.splice(held.indexOf(until), 1, removed);
      }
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
        usage.paid.push(this.#credits.shift() as number);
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
    this.#holds.set(ticket, { period, own, credits: this.#credits.splice(0, cost - own) });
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
    usage.paid.push(...hold.credits.sort(soonestFirst).splice(0, Math.max(0, cost - hold.own)));
    for (const until of hold.credits) {
      if (until > now) {
        this.add(1, until);
      }
    }
    // The period's own quota is spent first.
    while (
      this.#getOwnQuota(period, usage.limit) > 0 &&
      usage.paid.slice(usage.final).some((until) => until > now)
    ) {
      usage.paid.push(...usage.paid.splice(usage.final).sort(soonestFirst));
      this.add(1, usage.paid.pop() as number);
      usage.own += 1;
    }
  }

  refund(cost: number, period: number, now: number): void {
    const usage = this.#getUsage(period);
    for (let refunded = 0; refunded < cost; refunded += 1) {
      const until = usage.paid.pop();
      if (until === undefined) {
        usage.own = Math.max(0, usage.own - 1);
      } else if (until > now) {
        this.add(1, until);
      }
    }
    usage.final = Math.min(usage.final, usage.paid.length);
  }
}
