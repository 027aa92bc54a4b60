/**
 * Records when a hub was overloaded, for the log and the dashboard. The platform refuses calls before they reach the hub,
 * so the hub learns of it from the isolates, with their next connection.
 */
import { toIsoTime } from "../../platform/iso-time.ts";
import { type HubOverload, OVERLOAD_SHOWN_FOR } from "../../shared/hub/periods.ts";
import type { Region } from "../../shared/places/region.ts";
import { between, type EpochMs } from "../../shared/time.ts";
import type { Kv } from "../kv.ts";

const ROW = "overload";

/** The end of a period moves in steps, because an overloaded hub has no time for more writes. */
const STEP_MS = 10_000;

export class OverloadPeriod {
  readonly #kv: Kv;
  readonly #region: Region;
  #cached: { readonly period: HubOverload | undefined } | undefined;

  constructor(kv: Kv, region: Region) {
    this.#kv = kv;
    this.#region = region;
  }

  /** Returns the current period, or one that has recently ended. */
  get(now: EpochMs): HubOverload | undefined {
    this.#cached ??= { period: this.#kv.get(ROW) as HubOverload | undefined };
    const { period } = this.#cached;
    return period && between(period.until, now) < OVERLOAD_SHOWN_FOR ? period : undefined;
  }

  /** Starts or extends the period, and logs its start. Returns true if it has written the row. */
  record(isolates: number, now: EpochMs): boolean {
    const known = this.get(now);
    if (known !== undefined && between(known.until, now) < STEP_MS) {
      return false;
    }

    this.#cached = { period: { since: known?.since ?? now, until: now } };
    this.#kv.put(ROW, this.#cached.period);

    if (known === undefined) {
      console.warn(
        JSON.stringify({
          event: "hub-overloaded",
          at: toIsoTime(now),
          region: this.#region,
          isolates,
          message:
            "Bans can apply late, and clients under their limit can be rejected. Unless an attack has just begun, spread your traffic over Workers with separate Durable Objects.",
        }),
      );
    }
    return true;
  }

  /** Returns true if the row is still needed. */
  deleteExpired(now: EpochMs): boolean {
    if (this.get(now) !== undefined) {
      return true;
    }
    if (this.#cached?.period !== undefined) {
      this.#kv.delete(ROW);
    }
    this.#cached = { period: undefined };
    return false;
  }
}
