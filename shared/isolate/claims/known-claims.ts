/**
 * The claims that an isolate knows of, and the rules that shed load (`protocol/shedding.ts`). A disconnected isolate cannot
 * know whether either was renewed, so neither ends there until it connects again. An outdated claim only adds a round trip.
 */
import { ClaimSet, UNKNOWN_RULE } from "../../claim-set.ts";
import { FOREVER } from "../../forever.ts";
import { getListTag } from "../../protocol/manual-state.ts";
import { Cutoffs, type Shedding } from "../../protocol/shedding.ts";
import { TagTable } from "../../protocol/tag-table.ts";
import { after, type DurationMs, type EpochMs, earlier, later, NEVER } from "../../time.ts";

/** Twice as many as a hub keeps, so that the hub is the one that starts shedding. They take under 2 MB. */
export const KNOWN_CLAIMS_MAX = 16_384;

/** A table cannot state much more than twelve days. Such a claim lasts until the next table, so that it does not end early. */
const TABLE_CLAIM_MAX_MS = 12 * 86_400_000;

export class KnownClaims {
  /** The hub's claims as it has sent them. */
  #table = new TagTable();
  #tableAt: EpochMs = NEVER;
  /** The claims that have arrived one by one, by list tag. */
  readonly #claims = new ClaimSet<number>(KNOWN_CLAIMS_MAX);
  readonly cutoffs: Cutoffs = new Cutoffs();
  /** FOREVER while the isolate receives announcements. */
  #disconnectedAt: EpochMs = FOREVER;

  get isEmpty(): boolean {
    return this.#table.size === 0 && this.#claims.rules.size === 0;
  }

  onFrame(claimTable: Uint8Array | undefined, now: EpochMs): void {
    this.#disconnectedAt = FOREVER;
    this.cutoffs.suspendedAt = FOREVER;
    if (claimTable !== undefined) {
      [this.#table, this.#tableAt] = [new TagTable(claimTable), now];
    }
  }

  onDisconnect(at: EpochMs): void {
    this.#disconnectedAt = earlier(this.#disconnectedAt, at);
  }

  /** Sets how long a client is claimed. */
  set(ruleVersion: string, key: string, forMs: DurationMs, now: EpochMs): void {
    this.#claims.set(ruleVersion, getListTag(key), after(now, forMs), now);
  }

  shed({ ruleVersion, forMs, cutoff }: Shedding, now: EpochMs): void {
    this.#claims.shed(ruleVersion, after(now, forMs));
    if (cutoff !== undefined) {
      this.cutoffs.extend(ruleVersion, cutoff, now);
    }
  }

  /** True if a claim with this end may still be in force. */
  mayLast(end: EpochMs, now: EpochMs): boolean {
    return end > earlier(now, this.#disconnectedAt);
  }

  /** Returns when a client's claim ends, or NEVER if it has none. */
  getEnd(ruleVersion: string, tag: number): EpochMs {
    const tableMs = this.#table.getClaimMs(tag);
    if (tableMs > TABLE_CLAIM_MAX_MS) {
      return FOREVER;
    }
    return later(this.#claims.getEnd(ruleVersion, tag), tableMs > 0 ? after(this.#tableAt, tableMs) : NEVER);
  }

  isShedding(ruleVersion: string, now: EpochMs): boolean {
    const claims = this.#claims;
    return this.mayLast(later(claims.getSheddingEnd(ruleVersion), claims.getSheddingEnd(UNKNOWN_RULE)), now);
  }
}
