/** The exact record of one client in a limit world: its requests, what was allowed, and the commands that were carried out for it. */
import type { RequestLimit } from "../../../shared/protocol/limit.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { HeldQuota } from "../checks/held-quota.ts";
import type { Isolate } from "../isolate.ts";
import type { ExecutedCommand } from "../owner.ts";

/** A request or a call of the API, with what it says about its limit. All times are virtual. */
export interface Statement {
  readonly isolate: Isolate;
  /** The plan's variant of the rule, in the isolate's version. */
  readonly rule: Rule;
  readonly limit: RequestLimit;
  readonly from: number;
  /** When it was decided; infinity before that. */
  until: number;
}

export interface Entry extends Statement {
  readonly cost: number;
  /** The cost that counts: 0 unless the request was allowed, and less after a refund in its isolate. */
  charged: number;
  /**
   * What allowed it. `local`: the isolate's local allowance can cover it. `owner`: only a grant or a lease can.
   * `fallback`: `on_failure`.
   */
  paidBy: "local" | "owner" | "fallback" | undefined;
  /** How often its isolate had evicted the client before. */
  generation: number;
  /** The owner made the grant that paid for it no earlier than this. */
  grantedAt: number;
  /** When that grant reached the isolate, if a lease request asked for it. */
  grantReceivedAt?: number | undefined;
  /** From this time on, the owner must count it. */
  knownAt: number;
}

export interface Refund {
  readonly at: number;
  readonly cost: number;
  /** The isolates that held a lease then, and that a fault may have kept from returning it. */
  readonly lost: readonly Isolate[];
}

export interface TopUp {
  readonly amount: number;
  readonly from: number;
  /** When it became durable. */
  readonly storedAt: number;
  /** When its period ends. */
  readonly until: number;
  /** The same by the owner's clock. */
  readonly periodEnd: number;
  /** If the owner's clock was set back into the previous period, it joins the earlier top-ups and ends with them. */
  readonly joinedUntil: number;
}

export interface SetCount {
  readonly at: number;
  /** When it became durable. */
  readonly storedAt: number;
  readonly cost: number;
}

export interface ManualOverride {
  /** `undefined` for the rule's limit. */
  readonly limit: number | undefined;
  readonly from: number;
  /** When it expires by itself. */
  readonly until: number;
  /** When the next command replaced it. */
  replacedAt: number;
}

/** What an owner has granted to an isolate beyond what that had reported. */
export interface Holding {
  readonly isolate: Isolate;
  readonly cost: number;
  readonly from: number;
  /** When the isolate's next report arrived. */
  reportedAt: number;
}

/** The limit that a message has stated to the owner. A bucket may refill at that rate until a later request replaces it. */
export interface StatedRate {
  readonly limit: number;
  /** True for a limit from code, to which no temporary change applies. */
  readonly isNumber: boolean;
  readonly from: number;
  until: number;
}

export class Ledger {
  readonly client: string;
  readonly key: string;
  readonly tag: { readonly hi: number; readonly lo: number };
  /** By arrival. */
  readonly entries: Entry[] = [];
  /** Requests and calls of the API, by arrival. */
  readonly statements: Statement[] = [];
  /** The requests that count, by the time of their decision. */
  readonly allowed: Entry[] = [];
  /** Those that the owner carried out. */
  readonly refunds: Refund[] = [];
  readonly overrides: ManualOverride[] = [];
  readonly holdings: Holding[] = [];
  readonly held: HeldQuota = new HeldQuota();
  /** When the counter was reset or set. */
  readonly resets: number[] = [];
  readonly topUps: TopUp[] = [];
  readonly setCounts: SetCount[] = [];
  /** By idempotency key: the first adjustment that became durable. The later ones must have no effect. */
  readonly adjustments = new Map<string | undefined, ExecutedCommand>();
  /** By arrival at the owner. */
  readonly rates: StatedRate[] = [];
  /** When an isolate first got a reply to a lease request with a number. The owner has stored a number since. */
  numberStoredAt: number = Number.POSITIVE_INFINITY;

  constructor(client: string, key: string, tag: Ledger["tag"]) {
    this.client = client;
    this.key = key;
    this.tag = tag;
  }

  /** Takes the cost off the isolate's latest requests. */
  refundLocally(isolate: Isolate, cost: number): void {
    let left = cost;
    for (const entry of this.allowed.toReversed()) {
      const refunded = entry.isolate === isolate ? Math.min(left, entry.charged) : 0;
      entry.charged -= refunded;
      left -= refunded;
    }
  }

  /** Returns the set count from which the counter last started, unless it started from a reset. */
  getSetCount(before: number): SetCount | undefined {
    const resetAt = this.getLastReset(before);
    return this.setCounts.findLast(({ at }) => at === resetAt);
  }

  getLastReset(before: number): number {
    return this.resets.findLast((at) => at <= before) ?? 0;
  }
}

export const sumCharged = (entries: readonly Pick<Entry, "charged">[]): number =>
  entries.reduce((sum, { charged }) => sum + charged, 0);
