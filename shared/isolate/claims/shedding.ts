/** Starts load shedding (`protocol/shedding.ts`) in an isolate. */

import { type AssumedShedding, CUTOFF_STEP, type Shedding } from "../../protocol/shedding.ts";
import { CLAIM_MAX } from "../../rules/bounds/lease-limits.ts";
import { after, between, type DurationMs, durationMs, type EpochMs, later, NEVER } from "../../time.ts";
import type { Client } from "../clients/client.ts";
import type { ClientStore } from "../clients/clients.ts";

/** The cutoff that an isolate assumes while its hub is overloaded. It leaves one key in 256. */
const OVERLOAD_CUTOFF: DurationMs = durationMs(8 * CUTOFF_STEP);

/** It applies only to a rule with this many claimed or blocked clients here, so that other rules are unaffected. */
const OVERLOAD_CLIENTS_MIN = 8;

/** No burst that a hub can store keeps it refusing connections for this long. */
const FLOOD_MIN: DurationMs = durationMs(1_500);

/** An isolate retries within this time, so a later refusal belongs to another overload. */
const REFUSAL_GAP_MAX: DurationMs = durationMs(10_000);

/** Returns the clients that have to return a lease. Otherwise owners would revoke those one by one, through the hubs. */
export function applyShedding(
  clients: ClientStore,
  rules: readonly Shedding[],
  now: EpochMs,
): readonly Client[] {
  for (const shedding of rules) {
    clients.knownClaims.shed(shedding, now);
  }
  if (!rules.some(({ cutoff }) => cutoff !== undefined)) {
    return [];
  }
  const holders = [...clients.records()].filter(
    ({ lease, sender }) => lease.getLeased(now) > 0 && !sender.mayLease(now),
  );
  for (const { lease } of holders) {
    lease.dropLease(now);
  }
  return holders;
}

/**
 * The connections that an overloaded hub has refused. The hub cannot state its cutoffs then, so the isolate assumes
 * them. Otherwise the overload would sustain itself.
 *
 * Owners then withhold claims and bans, so the other isolates have to shed load too. This isolate reports that with each
 * connection until the shedding has ended. If the refusals stop and it still has no connection, it suspends its cutoffs.
 */
export class HubRefusals {
  #firstAt: EpochMs = NEVER;
  #lastAt: EpochMs = NEVER;
  /** The clients that were claimed or blocked at the first refusal. */
  #earlier = new WeakSet<Client>();
  /** When the last claim ends that an assumed cutoff may withhold, by rule version. */
  readonly #shedsUntil = new Map<string, EpochMs>();
  readonly #clientsMin: number;

  /** @param clientsMin simulations lower it, so that a few clients reach it */
  constructor(clientsMin: number = OVERLOAD_CLIENTS_MIN) {
    this.#clientsMin = clientsMin;
  }

  /** True if the hub has just refused a connection. An overloaded hub also accepts some, so that proves nothing. */
  isOngoing(now: EpochMs): boolean {
    return Math.abs(between(this.#lastAt, now)) < REFUSAL_GAP_MAX;
  }

  /** Returns the same as `applyShedding`. */
  onRefused(clients: ClientStore, now: EpochMs): readonly Client[] {
    const limited = [...clients.records()].filter(
      ({ lease }) => lease.hasReply && lease.blocks.knownUntil > now,
    );
    if (!this.isOngoing(now)) {
      [this.#firstAt, this.#earlier] = [now, new WeakSet(limited)];
    }
    this.#lastAt = now;
    clients.knownClaims.cutoffs.suspendedAt = after(now, REFUSAL_GAP_MAX);

    const flooded = this.#findFloodedRule(limited, now);
    const counts = countByRule(limited);
    const rules = clients.rules.flatMap(({ ruleId, window, blockFor = 0 }) => {
      if ((counts.get(ruleId) ?? 0) < this.#clientsMin) {
        return [];
      }
      const { claimMs: knownMs = CLAIM_MAX } = clients.knownClaims.cutoffs.get(ruleId, now) ?? {};
      const claimMs = ruleId === flooded ? durationMs(Math.max(knownMs, 2 * window, blockFor)) : knownMs;
      const cutoff = { forMs: OVERLOAD_CUTOFF, claimMs };
      return { ruleVersion: ruleId, forMs: durationMs(OVERLOAD_CUTOFF + claimMs), cutoff };
    });

    for (const { ruleVersion, forMs } of rules) {
      this.#shedsUntil.set(ruleVersion, later(this.#shedsUntil.get(ruleVersion) ?? NEVER, after(now, forMs)));
    }
    return applyShedding(clients, rules, now);
  }

  /** Returns what a new connection has to report to the hub. */
  listAssumed({ rules }: ClientStore, now: EpochMs): readonly AssumedShedding[] {
    return rules.flatMap(({ ruleId, name }): AssumedShedding[] => {
      const until = this.#shedsUntil.get(ruleId) ?? NEVER;
      return until > now ? [[ruleId, between(now, until), name]] : [];
    });
  }

  /**
   * A flood of long claims keeps the hub overloaded until they are withheld too, which can make their rule shed for days.
   * That is therefore left to the hub, unless the overload lasts and this isolate has seen the flood during that time.
   */
  #findFloodedRule(limited: readonly Client[], now: EpochMs): string | undefined {
    if (between(this.#firstAt, now) < FLOOD_MIN) {
      return undefined;
    }
    const added = countByRule(limited.filter((client) => !this.#earlier.has(client)));
    const [busiest] = [...added].sort((a, b) => b[1] - a[1]);
    return busiest !== undefined && busiest[1] >= this.#clientsMin ? busiest[0] : undefined;
  }
}

function countByRule(clients: readonly Client[]): ReadonlyMap<string, number> {
  const counts = new Map<string, number>();
  for (const { rule } of clients) {
    counts.set(rule.ruleId, (counts.get(rule.ruleId) ?? 0) + 1);
  }
  return counts;
}
