/**
 * What the manual promises for one client under an exact rule. The model knows no isolates, owners or interfaces, and
 * imports nothing from the product.
 */
import { type Accepted, oneOf } from "./compare.ts";
import { HOLD_MS, type ModelRule, type Plan } from "./rules.ts";

/** The end of a permanent ban or override. */
export const FOREVER = Date.UTC(9999, 0, 1);

/** The wait for quota that another caller holds, and may release at any moment. */
export const HELD_RETRY_MS = 1_000;

export type Seconds = number | "forever";

export type Operation =
  | { readonly kind: "limit" | "peek"; readonly cost: number; readonly plan: Plan }
  | { readonly kind: "reserve"; readonly cost: number; readonly plan: Plan; readonly id: number }
  | { readonly kind: "settle"; readonly id: number; readonly cost: number | undefined }
  | {
      readonly kind: "refund" | "topUp" | "setCount";
      readonly amount: number;
      readonly plan: Plan;
      readonly idempotencyKey: string | undefined;
    }
  | { readonly kind: "block"; readonly seconds: Seconds; readonly replace?: boolean }
  | { readonly kind: "override"; readonly limit: number; readonly seconds: Seconds }
  | { readonly kind: "unban" | "reset" | "removeOverride" };

interface Reservation {
  readonly id: number;
  readonly cost: number;
  readonly until: number;
  isExpired: boolean;
  /** The part of the client's count that was charged when this reservation expired. */
  charged: number;
}

export interface Client {
  /** The time up to which this state is current. */
  now: number;
  count: number;
  /** The last count that was set in this period. A key's second counter may still have it after a refund. */
  lastSetCount: number;
  topUp: number;
  bannedUntil: number;
  override: { readonly limit: number; readonly until: number } | null;
  reservations: Reservation[];
  idempotencyKeys: string[];
}

export interface Decision {
  readonly success: boolean;
  readonly limit: number;
  readonly remaining: number;
  readonly used: number;
  /** The times that `reset` may be. There are several only where the manual leaves a choice. */
  readonly resets: readonly number[];
  /** `undefined` if the request is allowed, or if waiting does not help. */
  readonly retryAt: number | undefined;
  /** The end of the client's ban, if the cost still does not fit by then. */
  readonly earlierBanEnd?: number | undefined;
  readonly reason: "limit" | "blocked" | "denied" | "too-large" | undefined;
}

export interface Account {
  readonly count: number;
  readonly topUp: number;
  /** When the usage and the ban have both ended. */
  readonly resetAt: number;
  readonly blockedUntil: number | null;
  readonly bannedUntil: number | null;
  readonly override: Client["override"];
}

export interface Outcome {
  readonly isInvalid?: true;
  readonly decision?: Decision;
  readonly account?: Account;
  readonly found?: boolean | Accepted;
  readonly duplicate?: boolean;
  readonly keptLongerBan?: true | undefined;
  /** True for a refund that changes nothing. */
  readonly isIneffective?: boolean;
}

export const createClient = (now: number): Client => ({
  now,
  count: 0,
  lastSetCount: 0,
  topUp: 0,
  bannedUntil: 0,
  override: null,
  reservations: [],
  idempotencyKeys: [],
});

export const getEnd = ({ now }: Client, seconds: Seconds): number =>
  seconds === "forever" ? FOREVER : now + 1_000 * seconds;

function setCount(client: Client, count: number): void {
  client.count = count;
  client.lastSetCount = count;
  for (const reservation of client.reservations) {
    reservation.charged = 0;
  }
}

/** Moves a client forward in time: periods, overrides and reservations end. */
export function advance(rule: ModelRule, client: Client, now: number): void {
  const isCurrent = (time: number): boolean => rule.getPeriodEnd(time) === rule.getPeriodEnd(now);
  if (!isCurrent(client.now)) {
    setCount(client, 0);
    client.topUp = 0;
  }
  for (const reservation of client.reservations) {
    if (reservation.isExpired || reservation.until > now) {
      continue;
    }
    reservation.isExpired = true;
    reservation.charged = rule.kind !== "concurrent" && isCurrent(reservation.until) ? reservation.cost : 0;
    client.count += reservation.charged;
  }
  if (client.override !== null && client.override.until <= now) {
    client.override = null;
  }
  client.now = now;
}

/** One client under one rule, as a request with the given plan sees it. */
export class Model {
  readonly #rule: ModelRule;
  readonly #client: Client;
  readonly #plan: Plan;

  constructor(rule: ModelRule, client: Client, plan: Plan) {
    this.#rule = rule;
    this.#client = client;
    this.#plan = plan;
  }

  /** Changes the client, and returns the result. */
  apply(operation: Operation): Outcome {
    const client = this.#client;
    switch (operation.kind) {
      case "limit":
      case "peek":
      case "reserve":
        return { decision: this.#request(operation) };
      case "settle":
        return { found: this.#settle(operation.id, operation.cost) };
      case "refund":
      case "topUp":
      case "setCount":
        return this.#adjust(operation);
      case "block": {
        const until = getEnd(client, operation.seconds);
        client.bannedUntil = operation.replace ? until : Math.max(until, client.bannedUntil);
        return { ...this.#describe(), keptLongerBan: client.bannedUntil > until || undefined };
      }
      case "unban": {
        const found = this.#isBanned;
        client.bannedUntil = 0;
        return { ...this.#describe(), found };
      }
      case "reset": {
        const isFound = this.#used > 0 || this.#findFit(1, client.count) > client.now;
        const mayFindSecond = this.#rule.hasSecondCounter === true && client.lastSetCount > 0;
        const found = isFound || (mayFindSecond && oneOf(true, false));
        setCount(client, 0);
        client.reservations = [];
        return { ...this.#describe(), found };
      }
      case "override":
        client.override = { limit: operation.limit, until: getEnd(client, operation.seconds) };
        return this.#describe();
      case "removeOverride": {
        const found = client.override !== null;
        client.override = null;
        return { ...this.#describe(), found };
      }
    }
  }

  get #isBanned(): boolean {
    return this.#client.bannedUntil > this.#client.now;
  }

  get #held(): number {
    return this.#client.reservations.reduce((sum, { cost, isExpired }) => sum + (isExpired ? 0 : cost), 0);
  }

  get #used(): number {
    return this.#client.count + this.#held;
  }

  get #periodEnd(): number {
    return this.#rule.getPeriodEnd(this.#client.now);
  }

  get #clearAt(): number {
    const { now, bannedUntil } = this.#client;
    const usageEnd = this.#rule.kind === "concurrent" ? now + HOLD_MS : this.#periodEnd;
    return Math.max(bannedUntil, this.#used > 0 ? usageEnd : now);
  }

  #getLimit(time = this.#client.now): number {
    const { override, topUp } = this.#client;
    const planLimit = (this.#plan === "pro" && this.#rule.proLimit) || this.#rule.limit;
    const limit = override !== null && override.until > time ? override.limit : planLimit;
    return limit > 0 && time < this.#periodEnd ? limit + topUp : limit;
  }

  /** Returns the first time at which `cost` fits beside `used`, regardless of a ban. */
  #findFit(cost: number, used: number, from = this.#client.now): number {
    const { override } = this.#client;
    const times = [from, this.#periodEnd, override?.until ?? from]
      .filter((time) => time >= from)
      .sort((a, b) => a - b);
    const fits = (time: number): boolean =>
      (time < this.#periodEnd ? used : 0) + cost <= this.#getLimit(time);
    return times.find(fits) ?? FOREVER;
  }

  #getQuota(): Pick<Decision, "limit" | "remaining" | "used" | "resets"> {
    const limit = this.#getLimit();
    const reset = this.#rule.kind === "calendar" ? this.#periodEnd : this.#clearAt;
    return {
      limit,
      remaining: this.#isBanned ? 0 : Math.max(0, limit - this.#used),
      used: this.#used,
      resets: this.#isBanned ? [reset, this.#client.bannedUntil] : [reset],
    };
  }

  #allow(): Decision {
    return { success: true, ...this.#getQuota(), retryAt: undefined, reason: undefined };
  }

  /** Returns the rejection that a request of this cost gets, if it gets one. */
  #reject(cost: number): Decision | undefined {
    const { now, count, bannedUntil } = this.#client;
    const quota = this.#getQuota();
    if (cost <= quota.remaining) {
      return undefined;
    }
    // A cost that only exceeds a temporary override fits again when the override ends.
    const exceedsLimit = cost > Math.max(quota.limit, this.#getLimit(FOREVER - 1));
    const fitsAt = this.#findFit(cost, count);
    const neverFits =
      bannedUntil !== FOREVER && this.#findFit(cost, count, Math.max(now, bannedUntil)) === FOREVER;
    const isTooLarge = exceedsLimit || neverFits;
    const isHeld = fitsAt === now && this.#used + cost > quota.limit;
    const retryAt = Math.max(bannedUntil, isHeld ? now + HELD_RETRY_MS : fitsAt);
    // The model's clock stands still in a round, so an override that ends with the ban may really end just after it.
    const fitsAtBanEnd = this.#findFit(cost, count, bannedUntil - 1) < bannedUntil;
    return {
      success: false,
      ...quota,
      retryAt: isTooLarge || retryAt === FOREVER ? undefined : retryAt,
      earlierBanEnd: this.#isBanned && !fitsAtBanEnd ? bannedUntil : undefined,
      reason: quota.limit === 0 ? "denied" : isTooLarge ? "too-large" : this.#isBanned ? "blocked" : "limit",
    };
  }

  #request(operation: Extract<Operation, { kind: "limit" | "peek" | "reserve" }>): Decision {
    const client = this.#client;
    const { cost } = operation;
    const rejection = this.#reject(cost);
    if (rejection !== undefined) {
      if (operation.kind !== "limit") {
        return rejection;
      }
      // For a request that `limit` rejects, `reset` is the time at which enough quota is back, if there is such a time.
      const { retryAt, resets } = rejection;
      return {
        ...rejection,
        resets: retryAt === undefined ? [...resets, this.#periodEnd, FOREVER] : [retryAt],
      };
    }
    if (operation.kind === "reserve") {
      client.reservations.push({
        id: operation.id,
        cost,
        until: client.now + HOLD_MS,
        isExpired: false,
        charged: 0,
      });
    }
    if (operation.kind !== "limit") {
      return this.#allow();
    }
    client.count += cost;
    const decision = this.#allow();
    // The response releases the slot.
    if (this.#rule.kind === "concurrent") {
      client.count -= cost;
    }
    return decision;
  }

  #settle(id: number, cost: number | undefined): boolean {
    const client = this.#client;
    const reservation = client.reservations.find((candidate) => candidate.id === id);
    if (reservation === undefined) {
      return false;
    }
    const { isExpired } = reservation;
    if (isExpired && (cost === undefined || this.#rule.kind === "concurrent")) {
      return false;
    }
    client.reservations = client.reservations.filter((other) => other !== reservation);
    const actual = this.#rule.kind === "concurrent" ? 0 : (cost ?? reservation.cost);
    client.count += isExpired ? Math.max(actual - reservation.cost, -reservation.charged) : actual;
    return true;
  }

  #adjust(operation: Extract<Operation, { amount: number }>): Outcome {
    const { kind, amount, idempotencyKey } = operation;
    const client = this.#client;
    if (this.#rule.kind === "concurrent" && kind !== "refund") {
      return { isInvalid: true };
    }
    const duplicate = idempotencyKey !== undefined && client.idempotencyKeys.includes(idempotencyKey);
    if (duplicate) {
      return { decision: this.#allow(), duplicate };
    }
    if (idempotencyKey !== undefined) {
      client.idempotencyKeys.push(idempotencyKey);
    }
    const isIneffective = kind === "refund" && client.count === 0;
    if (kind === "topUp") {
      client.topUp += amount;
    } else if (kind === "setCount") {
      setCount(client, amount);
    } else {
      client.count = Math.max(0, client.count - amount);
    }
    return { decision: this.#allow(), duplicate, isIneffective };
  }

  /** The result of a command describes the client's next request. */
  #describe(): { readonly decision: Decision; readonly account: Account } {
    const { now, count, topUp, bannedUntil, override } = this.#client;
    // Reservations do not block an account, because they may be released.
    const blockedUntil = Math.max(bannedUntil, this.#findFit(1, count));
    const account = {
      count: this.#used,
      topUp,
      resetAt: this.#clearAt,
      blockedUntil: blockedUntil > now ? blockedUntil : null,
      bannedUntil: this.#isBanned ? bannedUntil : null,
      override,
    };
    return { decision: this.#reject(1) ?? this.#allow(), account };
  }
}
