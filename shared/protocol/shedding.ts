/**
 * Load shedding bounds what a rule's clients cost the hubs and the isolates. While a rule sheds, isolates treat all its
 * clients as claimed, so no claim that ends within that time needs to be known. There are two causes:
 *
 *    too many claims ─────────▶ the hub drops those that end first (`claim-set.ts`)
 *    too many announcements ──▶ the hub sets a cutoff (`hub/announcement-load.ts`), which isolates pass on to owners
 *
 * Under a cutoff, owners announce only the keys with the lowest hashes. Their share doubles with each CUTOFF_STEP that
 * passes, so a cutoff ends by itself unless those keys still overload the hub.
 *
 * An isolate that an overloaded hub refuses assumes a cutoff, and reports it with its next connections.
 *
 * Invariant: a rule sheds until every claim that was dropped or withheld has ended.
 */
import * as v from "valibot";
import { FOREVER } from "../forever.ts";
import { after, between, type DurationMs, durationMs, type EpochMs, NEVER } from "../time.ts";
import { length } from "./fields.ts";

export const CUTOFF_STEP: DurationMs = durationMs(10_000);

export const cutoffSchema = v.object({
  /** How long the cutoff lasts, which also determines the keys that are cut off. */
  forMs: length,
  /** The longest claim or automatic ban that an owner may withhold. */
  claimMs: length,
});
export type Cutoff = Readonly<v.InferOutput<typeof cutoffSchema>>;

export const sheddingSchema = v.object({
  ruleVersion: v.string(),
  /** How long all clients of the rule count as claimed. */
  forMs: length,
  cutoff: v.optional(cutoffSchema),
});
export type Shedding = Readonly<v.InferOutput<typeof sheddingSchema>>;

/** How long a rule has to shed because an isolate has assumed a cutoff. */
export type AssumedShedding = readonly [ruleVersion: string, forMs: DurationMs, ruleName: string];

/** Returns the fraction of keys that are still announced. */
export const getAnnouncedFraction = ({ forMs }: Cutoff): number => 2 ** (-forMs / CUTOFF_STEP);

export const isCutOff = (key: string, cutoff: Cutoff | undefined): cutoff is Cutoff =>
  cutoff !== undefined && Number.parseInt(key.slice(0, 8), 16) >= 2 ** 32 * getAnnouncedFraction(cutoff);

/** The cutoffs that a hub has set, or that an isolate has received, by rule version. */
export class Cutoffs {
  readonly #cutoffs = new Map<string, { readonly until: EpochMs; readonly claimMs: DurationMs }>();
  /** No cutoff applies from this time on. An isolate sets it while its hub has yet to learn of an assumed one. */
  suspendedAt: EpochMs = FOREVER;

  get(ruleVersion: string, now: EpochMs): Cutoff | undefined {
    const cutoff = this.#cutoffs.get(ruleVersion);
    return cutoff && cutoff.until > now && this.suspendedAt > now
      ? { forMs: between(now, cutoff.until), claimMs: cutoff.claimMs }
      : undefined;
  }

  /** Never shortens a cutoff, because a hub that has restarted begins with short ones. */
  extend(ruleVersion: string, { forMs, claimMs }: Cutoff, now: EpochMs): void {
    const until = after(now, forMs);
    if (until >= (this.#cutoffs.get(ruleVersion)?.until ?? NEVER)) {
      this.#cutoffs.set(ruleVersion, { until, claimMs });
    }
  }
}
