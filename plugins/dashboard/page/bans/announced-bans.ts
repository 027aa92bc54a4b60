/**
 * Finds the bans that owners have announced. These include automatic bans, which the list of manual changes
 * lacks. Pure.
 */

import type { ClientGroup } from "../../logic/limited-summary.ts";
import type { ClientDenialPeriod } from "../clients/denial-history.ts";
import type { State } from "../stream/state.ts";

export class AnnouncedBans {
  /** The end of each ban, by rule name and key hash. */
  readonly #ends = new Map<string, Map<string | null, number>>();

  /** @param inNetworks further clients that count as banned, because their networks are */
  constructor(
    { claims, rules }: Pick<State, "claims" | "rules">,
    now: number,
    inNetworks: readonly ClientDenialPeriod[] = [],
  ) {
    for (const { rule, hash, networkBan } of inNetworks) {
      this.#ends.set(rule, (this.#ends.get(rule) ?? new Map()).set(hash, networkBan?.until));
    }
    for (const { rule: version, hash, bannedUntil = 0 } of claims.values()) {
      const rule = rules.get(version)?.name;
      if (rule !== undefined && bannedUntil > (this.getEnd({ rule, hash }) ?? now)) {
        this.#ends.set(rule, (this.#ends.get(rule) ?? new Map()).set(hash, bannedUntil));
      }
    }
  }

  /** Returns the end of a client's ban, or `undefined` if the client is not banned. */
  getEnd({ rule, hash }: { readonly rule: string; readonly hash: string | null }): number | undefined {
    return this.#ends.get(rule)?.get(hash);
  }

  /**
   * Counts the banned members of a group. The known members of a very large group are a sample, so the result
   * is scaled up.
   */
  countInGroup({ rule, clients, hashes }: ClientGroup): number {
    const banned = hashes.filter((hash) => this.getEnd({ rule, hash }) !== undefined);
    return Math.round((clients * banned.length) / hashes.length);
  }
}
