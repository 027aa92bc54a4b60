/** A hub's banned networks in memory. No change and no count scans them, so adding many bans takes linear time. */
import { isForever } from "../../../shared/forever.ts";
import { getOperatorEnd } from "../../../shared/hub/ban-capacity.ts";
import type { NetworkSelector } from "../../../shared/protocol/network-bans.ts";
import { BansByEnd } from "./bans-by-end.ts";
import type { NetworkRows, StoredBan } from "./network-rows.ts";

export const getNetworkName = ({ ruleVersion, network }: NetworkSelector): string =>
  `${ruleVersion} ${network}`;

export const getHashName = ({ ruleVersion, key }: NetworkSelector): string => `${ruleVersion}.${key}`;

export class NetworkIndex {
  readonly byEnd: BansByEnd<StoredBan>;
  readonly byOperatorEnd: BansByEnd<StoredBan>;
  readonly #byNetwork = new Map<string, StoredBan>();
  readonly #byHash = new Map<string, StoredBan>();
  readonly #rows: NetworkRows;

  constructor(rows: NetworkRows) {
    const bans = rows.readBans();
    for (const ban of bans) {
      this.#byNetwork.set(getNetworkName(ban), ban);
      this.#byHash.set(getHashName(ban), ban);
    }
    this.byEnd = new BansByEnd(bans, ({ until }) => until);
    this.byOperatorEnd = new BansByEnd<StoredBan>(bans, getOperatorEnd);
    this.#rows = rows;
  }

  get isEmpty(): boolean {
    return this.#byNetwork.size === 0;
  }

  list(): StoredBan[] {
    return [...this.#byNetwork.values()];
  }

  find(selector: NetworkSelector): StoredBan | undefined {
    return selector.network
      ? this.#byNetwork.get(getNetworkName(selector))
      : this.#byHash.get(getHashName(selector));
  }

  /** Adds, replaces or deletes the ban of one network. */
  replace(previous: StoredBan | undefined, ban: StoredBan | undefined): void {
    if (previous) {
      this.#byNetwork.delete(getNetworkName(previous));
      this.#byHash.delete(getHashName(previous));
    }
    if (ban) {
      this.#byNetwork.set(getNetworkName(ban), ban);
      this.#byHash.set(getHashName(ban), ban);
    }

    for (const holder of [this.byEnd, this.byOperatorEnd, this.#rows]) {
      holder.replace(previous, ban);
    }
  }

  /**
   * Returns the bans from code that end first, so that `remaining` are left. Returns `undefined` if too many are permanent.
   * @param spared the bans that the current call changes
   */
  selectEvicted(
    remaining: number,
    now: number,
    spared?: ReadonlySet<StoredBan | undefined>,
  ): readonly StoredBan[] | undefined {
    const excess = this.byEnd.countActive(now) - this.byOperatorEnd.countActive(now) - remaining;
    const evicted: StoredBan[] = [];
    for (const ban of this.byEnd.listActive(now)) {
      if (evicted.length >= excess || isForever(ban.until)) {
        break;
      }
      if (getOperatorEnd(ban) <= now && !spared?.has(ban)) {
        evicted.push(ban);
      }
    }
    return evicted.length < excess ? undefined : evicted;
  }
}
