/**
 * Records when each rule has shed load (`shared/protocol/shedding.ts`), for the log, the metrics and the dashboard. All hubs
 * shed, so the rule's version selects the one that logs. That hub's alarm logs the end, even after a restart.
 */
import { toIsoTime } from "../../../platform/iso-time.ts";
import { SHEDDING_SHOWN_FOR, type SheddingPeriod } from "../../../shared/hub/periods.ts";
import { REGIONS, type Region } from "../../../shared/places/region.ts";
import { after, type DurationMs, durationMs, type EpochMs, earlier } from "../../../shared/time.ts";
import type { Kv } from "../../kv.ts";
import type { ClaimStore } from "./claim-store.ts";

const ROW = "shedding";

/** A shorter pause does not end a period. Otherwise a load near the hub's capacity would fill the log. */
const PAUSE_MAX: DurationMs = durationMs(60_000);

type StoredPeriods = Map<string, SheddingPeriod & { readonly isOver?: true }>;

export class SheddingPeriods {
  readonly #kv: Kv;
  readonly #region: Region;
  #cached: StoredPeriods | undefined;

  constructor(kv: Kv, region: Region) {
    this.#kv = kv;
    this.#region = region;
  }

  get #periods(): StoredPeriods {
    this.#cached ??= (this.#kv.get(ROW) as StoredPeriods | undefined) ?? new Map();
    return this.#cached;
  }

  /** Returns the latest period of each rule version that sheds, or has done so recently. */
  list(): readonly SheddingPeriod[] {
    return [...this.#periods.values()];
  }

  /** Ends, starts and extends periods. Returns when to call it again, if this hub has an end to log. */
  update(claims: ClaimStore, now: EpochMs): EpochMs | undefined {
    const periods = this.#periods;
    const hadRow = periods.size > 0;
    this.#endPeriods(periods, now);
    this.#startOrExtendPeriods(periods, claims, now);

    if (periods.size > 0) {
      this.#kv.put(ROW, periods);
    } else if (hadRow) {
      this.#kv.delete(ROW);
    }

    return this.#getNextDueAt(periods, now);
  }

  /** Ends the periods that have paused for long enough, and deletes those that are no longer shown. */
  #endPeriods(periods: StoredPeriods, now: EpochMs): void {
    for (const [ruleVersion, period] of periods) {
      const { since, until, isOver } = period;
      if (!isOver && after(until, PAUSE_MAX) <= now) {
        periods.set(ruleVersion, { ...period, isOver: true });
        this.#log("shedding-end", period, now, {
          message: "The load has dropped, and the rule works as usual again.",
          since: toIsoTime(since),
          until: toIsoTime(until),
        });
      }
      if (after(until, SHEDDING_SHOWN_FOR) <= now) {
        periods.delete(ruleVersion);
      }
    }
  }

  #startOrExtendPeriods(periods: StoredPeriods, claims: ClaimStore, now: EpochMs): void {
    for (const { ruleVersion, forMs } of claims.listShedding(now)) {
      const known = periods.get(ruleVersion);
      const isNew = known === undefined || known.isOver;
      const rule = claims.getRuleName(ruleVersion) ?? known?.rule;
      const period = { ruleVersion, rule, since: isNew ? now : known.since, until: after(now, forMs) };
      periods.set(ruleVersion, period);
      if (isNew) {
        this.#log("shedding-start", period, now, {
          message:
            "Because of high load, the rule sends all requests to Durable Objects. Limits still apply.",
        });
      }
    }
  }

  #getNextDueAt(periods: StoredPeriods, now: EpochMs): EpochMs | undefined {
    let dueAt: EpochMs | undefined;
    for (const { ruleVersion, until, isOver } of periods.values()) {
      const time = until > now ? until : after(until, PAUSE_MAX);
      if (!isOver && this.#isLoggingHub(ruleVersion)) {
        dueAt = earlier(dueAt ?? time, time);
      }
    }
    return dueAt;
  }

  #isLoggingHub(ruleVersion: string): boolean {
    // The 0 is for UNKNOWN_RULE, which has no digits.
    return REGIONS[Number.parseInt(`0${ruleVersion.slice(-6)}`, 16) % REGIONS.length] === this.#region;
  }

  #log(
    event: string,
    { ruleVersion, rule = ruleVersion }: SheddingPeriod,
    now: EpochMs,
    fields: object,
  ): void {
    if (this.#isLoggingHub(ruleVersion)) {
      console.warn(JSON.stringify({ event, at: toIsoTime(now), rule, ...fields }));
    }
  }
}
