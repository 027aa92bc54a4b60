/**
 * While the owner is unreachable, `on_failure = "local"` goes by the request's own limit, and by the usage that the
 * isolate knows of. A number of 0 fails open under no setting.
 */

import type { Decision } from "../../../../shared/isolate/decision.ts";
import type {
  Announcement,
  GrantReply,
  LeaseReply,
  LeaseRequest,
  LimitStatus,
} from "../../../../shared/protocol/messages.ts";
import type { Isolate } from "../../isolate.ts";
import type { Request } from "../../request.ts";
import { type Ledger, sumCharged } from "../ledger.ts";
import { addTopUps, getMaxCapacity, getMinCapacity, getTopUpRange } from "../oracle.ts";
import { describeEntry, LimitChecker } from "./checker.ts";

/** Usage that an owner has reported to an isolate, and when the last of it expires on that isolate's clock. */
interface KnownUsage {
  readonly isolate: Isolate;
  readonly ledger: Ledger | undefined;
  readonly cost: number;
  readonly until: number;
}

export class Fallback extends LimitChecker {
  readonly name = "fallback";
  readonly #known: KnownUsage[] = [];

  override onReplyReceived(isolate: Isolate, { key }: LeaseRequest, reply: LeaseReply): void {
    if (reply.kind !== "granted") {
      return;
    }
    const { quota, topUp, remaining, resetMs } = reply;
    this.#add(isolate, key, (quota?.capacity ?? 0) + (topUp?.amount ?? 0) - remaining, resetMs);
    this.#addDebt(isolate, key, reply);
    this.#addBlock(isolate, key, reply);
  }

  /**
   * A bucket can lack more tokens than its capacity. `remaining` stops at 0, but the time to refill shows them all.
   * They count only up to the cost that was really allowed. An owner counts a limit of 0 as one of 1.
   */
  #addDebt(isolate: Isolate, key: string, { quota, remaining, resetMs }: GrantReply): void {
    const { algorithm, window } = this.history.shape;
    if (algorithm !== "token-bucket" || quota === undefined || remaining > 0) {
      return;
    }
    const allowed = sumCharged(this.history.findLedger(key)?.allowed ?? []);
    const missing = (resetMs * Math.max(1, quota.limit)) / window;
    this.#add(isolate, key, Math.min(allowed, missing), resetMs);
  }

  override onAnnouncementReceived(isolate: Isolate, announcement: Announcement): void {
    this.#addBlock(isolate, announcement.key, announcement);
  }

  #addBlock(isolate: Isolate, key: string, { quota, topUp, fullMs, barredMs }: LimitStatus): void {
    this.#add(isolate, key, (quota?.capacity ?? 0) + (topUp?.amount ?? 0), fullMs);
    this.#add(isolate, key, Number.POSITIVE_INFINITY, barredMs);
  }

  #add(isolate: Isolate, key: string, cost: number, ms = 0): void {
    if (ms > 0) {
      this.#known.push({ isolate, ledger: this.history.findLedger(key), cost, until: isolate.now() + ms });
    }
  }

  override onDecision(request: Request, { how, admitted, cause }: Decision): void {
    const { history } = this;
    const entry = history.getEntry(request);
    const ledger = history.getLedger(request.client);
    const isRefused = entry.limit === 0 && ledger.overrides.length === 0;
    if (how !== "degraded" || (entry.rule.onFailure !== "local" && !isRefused)) {
      return;
    }
    const { oracle, now, shape } = history;
    const span = history.getSpan(ledger, entry.isolate, entry.from);
    const baseLimits = [
      ...oracle.getOwnLimits(ledger, entry, span),
      ...(entry.limit === "unknown" ? oracle.getRuleLimits(entry, span) : []),
      // The isolate may have missed the command that removed an override, and learns late when one expires.
      ...oracle.getOverrides(ledger, { ...span, from: 0 }),
    ];
    // The isolate may also have missed a top-up.
    const limits = addTopUps(baseLimits, [0, getTopUpRange(ledger, span)[1]]);
    if (entry.paidBy === "fallback") {
      // A request that waited may have been counted before an eviction.
      const counted = history
        .getLocalWindow(ledger, entry)
        .filter((one) => one.generation <= 0 || one.until === one.from);
      if (sumCharged(counted) > getMaxCapacity(limits)) {
        this.fail(
          `${describeEntry(ledger, entry)} was allowed locally: ${sumCharged(counted)} of ${getMaxCapacity(limits)}`,
        );
      }
    } else if (!admitted && cause !== "no-room" && entry.rule.onFailure === "local") {
      // An isolate merges the times of requests, so that a request may count for up to two windows.
      const since = now - 2 * shape.window - entry.isolate.clock.getErrorSince(0);
      const count = ledger.entries.reduce((sum, { isolate, until, charged, cost }) => {
        if (isolate !== entry.isolate || until <= since) {
          return sum;
        }
        return sum + (until > now ? cost : charged);
      }, entry.cost);
      const known = this.#known
        .filter(
          (one) => one.isolate === entry.isolate && one.ledger === ledger && one.until > one.isolate.now(),
        )
        .reduce((max, { cost }) => Math.max(max, cost), 0);
      if (count + known <= getMinCapacity(limits)) {
        this.fail(
          `${describeEntry(ledger, entry)} was rejected locally: ${count + known} of ${getMinCapacity(limits)}`,
        );
      }
    }
  }
}
