/** The manual commands for one client that have become durable. */
import type { CommandAction } from "../../../shared/protocol/commands.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { type EpochMs, NEVER } from "../../../shared/time.ts";
import { getCapacity } from "./capacity.ts";

/** A reset forgives all earlier usage. */
export interface Reset {
  /** Virtual time, ms. */
  readonly at: number;
  /** The cost that was granted before the reset, and may be spent after it. */
  readonly granted: number;
}

/** A client's limit, from `at` until the next entry. */
interface Quota {
  readonly at: number;
  readonly limit: number;
  /** The largest cost that fits at once. For a token bucket, this is the burst. */
  readonly capacity: number;
  /** Without this flag it is the rule's limit, which a rule change may replace. */
  readonly isOverride?: true;
}

/**
 * Returns when a client's manual ban ends after a command, by the owner's clock. Returns `undefined` if the command
 * leaves it alone.
 */
export function getManualBanEnd(action: CommandAction): EpochMs | undefined {
  if (action.kind === "block") {
    return action.until;
  }
  return action.kind === "unblock" || action.kind === "unban" ? NEVER : undefined;
}

/** True if a command ends a client's automatic ban. An override ends it too, but only if it raises the limit. */
export const endsAutoBan = ({ kind }: CommandAction): boolean =>
  kind === "reset" || kind === "unblock" || kind === "unban";

/** The manual ban and the override that commands have ordered. The times are by the owner's clock. */
export interface StandingOrders {
  readonly banEnd: EpochMs;
  readonly override?: { readonly capacity: number; readonly until: EpochMs } | undefined;
}

export class CommandHistory {
  readonly resets: Reset[] = [];
  standing: StandingOrders = { banEnd: NEVER };
  readonly #rules: Quota;
  /** Ordered by time. The end of an override is added when the override starts. */
  #quotas: readonly Quota[];

  constructor(rule: Rule) {
    this.#rules = { at: 0, limit: rule.limit, capacity: getCapacity(rule) };
    this.#quotas = [this.#rules];
  }

  /** @param aheadMs how far the owner's clock is ahead */
  take(action: CommandAction, { at, granted }: Reset, aheadMs: number): void {
    this.standing = this.apply(this.standing, action);
    if (action.kind === "reset" || action.kind === "unblock") {
      this.resets.push({ at, granted });
    }
    if (action.kind !== "override") {
      return;
    }
    const { limit } = action;
    const before = this.#quotas.filter((one) => one.at < at);
    const back = { ...this.#rules, at: limit === null ? at : action.until - aheadMs };
    this.#quotas = [
      ...before,
      ...(limit === null ? [] : [{ at, limit, capacity: this.#scale(limit), isOverride: true as const }]),
      back,
    ];
  }

  /** Returns the orders that stand after a command. */
  apply(orders: StandingOrders, action: CommandAction): StandingOrders {
    if (action.kind !== "override") {
      return { ...orders, banEnd: getManualBanEnd(action) ?? orders.banEnd };
    }
    const override =
      action.limit === null ? undefined : { capacity: this.#scale(action.limit), until: action.until };
    return { ...orders, override };
  }

  /** A token bucket's burst follows an override in proportion. */
  #scale(limit: number): number {
    return Math.max(1, Math.round((this.#rules.capacity / this.#rules.limit) * limit));
  }

  /** Returns the last reset up to that time. */
  resetBefore(then: number): Reset | undefined {
    return this.resets.findLast(({ at }) => at <= then);
  }

  /**
   * Lists the limits that were in force at some point between two times.
   * @param getErrorSince returns the error of the owner's clock since a time
   */
  quotas(from: number, until: number, getErrorSince = (_: number): number => 0): readonly Quota[] {
    return this.#quotas.filter(({ at }, place) => {
      const end = this.#quotas[place + 1]?.at ?? Number.POSITIVE_INFINITY;
      // The previous limit may have ended early, and this one may end late.
      const early = getErrorSince(this.#quotas[place - 1]?.at ?? at);
      return at - early <= until && end + getErrorSince(at) >= from;
    });
  }

  /**
   * Returns a bucket's refill between two times, in units of cost × ms.
   * @param ruleLimit the rule's limit during that time
   */
  flowed(from: number, until: number, ruleLimit: number = this.#rules.limit): number {
    return this.#quotas.reduce((sum, { at, limit, isOverride }, place) => {
      const end = this.#quotas[place + 1]?.at ?? Number.POSITIVE_INFINITY;
      return sum + (isOverride ? limit : ruleLimit) * Math.max(0, Math.min(until, end) - Math.max(from, at));
    }, 0);
  }
}
