/**
 * Finds the bans that owners have announced. These include automatic bans, which the list of manual changes
 * lacks. Pure.
 */

import type { ClientDenialPeriod } from "../clients/denial-history.ts";
import type { GroupLine, LimitedLine } from "../clients/limited-overview.ts";
import type { State } from "../stream/state.ts";

export class AnnouncedBans {
  /** The end of each ban, by rule name and key hash. */
  readonly #ends = new Map<string, Map<string | null, number>>();
  readonly #now: number;

  /** @param inNetworks further clients that count as banned, because their networks are */
  constructor(
    { claims, rules }: Pick<State, "claims" | "rules">,
    now: number,
    inNetworks: readonly ClientDenialPeriod[] = [],
  ) {
    this.#now = now;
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
   * @param lines all lines of the table. A client with its own line belongs to no group.
   */
  countInGroup({ everywhere: globalView }: State, group: GroupLine, lines: readonly LimitedLine[]): number {
    const ends = this.#ends.get(group.rule);
    if (ends === undefined) {
      return 0;
    }
    const individuals = new Set(
      lines.flatMap((line) => (line.kind === "client" ? (line.row.hash ?? []) : [])),
    );
    const members = globalView.listGroupHashes(group.rule, group.common, individuals, this.#now);
    const banned = members.filter((hash) => ends.has(hash));
    return Math.round((group.clients * banned.length) / Math.max(1, members.length));
  }
}
