/**
 * Applies `getClientState` to what the dashboard knows about a client. The table, the search, the side panel and the list of
 * bans all show the result. Pure.
 *
 *    the owner's status, if it is up to date ─┐
 *    or else an estimate from the stream ─────┴─▶ facts ──getClientState──▶ ClientView
 */
import {
  type ClientBan,
  type ClientFacts,
  type ClientState,
  getClientState,
} from "../../../../shared/client-status.ts";
import type { ManualChangeView } from "../../../../shared/protocol/manual-change.ts";
import type { FoundBan } from "../../../../shared/rules/lists/network-table.ts";
import type { ActiveManualChange } from "../../logic/global-view.ts";
import { AnnouncedBans } from "../bans/announced-bans.ts";
import type { ClientRow } from "../snapshot.ts";
import type { KnownStatus, State } from "../stream/state.ts";
import { hasUnblocked, type LimitedRow, listManualChanges, listNetworkBanned } from "./denial-history.ts";
import { findKnownStatus, getClientId } from "./known-status.ts";
import type { SelectedClient } from "./selected-client.ts";

export interface ClientView extends Pick<ClientFacts, "used" | "limit" | "unit" | "bans"> {
  readonly state: ClientState;
  /** When a rejected client may retry. */
  readonly until: number | undefined;
  /** False if the view is an estimate. */
  readonly isKnown: boolean;
}

/** What the stream reports about a client. */
export interface Reports {
  /** Set while the client is listed as limited. */
  readonly rejected?: LimitedRow | undefined;
  /** Set if it is among the busiest clients. */
  readonly busy?: ClientRow | undefined;
}

export class ClientViews {
  readonly announced: AnnouncedBans;
  readonly activeBans: ReadonlyMap<string, ActiveManualChange>;
  readonly #state: State;
  readonly #now: number;
  readonly #latest: ReadonlyMap<string, ManualChangeView>;
  readonly #overrides: ReadonlyMap<string, ActiveManualChange>;
  readonly #networkBans: ReadonlyMap<string, FoundBan | undefined>;

  constructor(state: State, now: number) {
    const active = state.everywhere.listActiveChanges(now);
    const indexChanges = (kind: string) =>
      new Map(active.filter(({ what }) => what === kind).map((change) => [getClientId(change), change]));
    const inNetworks = listNetworkBanned(state, now);

    this.#state = state;
    this.#now = now;
    this.announced = new AnnouncedBans(state, now, inNetworks);
    this.activeBans = indexChanges("block");
    this.#overrides = indexChanges("override");
    this.#latest = new Map(
      listManualChanges(state)
        .toReversed()
        .map((change) => [getClientId(change), change]),
    );
    this.#networkBans = new Map(inNetworks.map((client) => [getClientId(client), client.networkBan]));
  }

  get(client: SelectedClient, reports: Reports): ClientView {
    const { rejected, busy } = reports;
    const read = findKnownStatus(this.#state, client);
    // The operator's own action shows at once, although the next read takes a moment.
    const found = read && read.at >= (this.#latest.get(getClientId(client))?.at ?? 0) ? read : undefined;
    // A rejection after the read may have another cause, such as a new ban.
    const isOvertaken =
      found?.status.hasQuota === true && found.status.bans.length === 0 && (rejected?.last ?? 0) > found.at;
    const known = isOvertaken ? undefined : found;

    const isRejected = rejected !== undefined && (known ? rejected.denied > 0 : !this.#isReleased(rejected));
    const facts = known ? this.#updateUsage(known, busy) : this.#estimate(client, reports, isRejected);
    const state = getClientState(facts, isRejected);

    const { used = found?.status.used, limit, retryAt } = facts;
    const bans = state === "banned" ? facts.bans : [];
    const rejectedUntil = isRejected && facts.hasQuota ? rejected.retryAt : undefined;
    const until = Math.max(retryAt ?? rejectedUntil ?? 0, ...bans.map((ban) => ban.until));
    const mustWait = state === "banned" || state === "over" || state === "at-limit";
    return {
      state,
      used,
      limit,
      ...(facts.unit && { unit: facts.unit }),
      bans,
      until: (mustWait && until) || undefined,
      isKnown: known !== undefined,
    };
  }

  /** True if the client has had a manual change. */
  isChanged(client: SelectedClient): boolean {
    return this.#latest.has(getClientId(client));
  }

  /** Isolates keep counting what a client used before a reset, a refund or a set count. Only the owner knows the real count. */
  isUsageOutdated(client: ClientRow): boolean {
    const change = this.#latest.get(getClientId(client));
    const windowMs = this.#state.rules.get(client.version)?.windowMs ?? 0;
    const isReset =
      (change?.what === "unblock" || change?.what === "reset") && change.at + windowMs > this.#now;
    return isReset || this.#state.everywhere.findRelief(client.hash, 0, this.#now) === "quota";
  }

  /** Only the owner knows whether an override is high enough. */
  #isReleased(row: LimitedRow): boolean {
    const change = this.#latest.get(getClientId(row));
    if (row.networkBan) {
      return row.until === 0;
    }
    return change?.what !== "override" && hasUnblocked(change, row.last, row.until);
  }

  /** Adds the requests that the owner had not counted at the time of the read. */
  #updateUsage({ status, reported }: KnownStatus, busy: ClientRow | undefined): ClientFacts {
    if (busy === undefined) {
      return status;
    }
    const used = status.isExact
      ? status.used + Math.max(0, busy.used - (reported ?? busy.used))
      : Math.max(status.used, busy.used);
    return { ...status, used };
  }

  #estimate(client: SelectedClient, { rejected, busy }: Reports, isRejected: boolean): ClientFacts {
    const id = getClientId(client);
    const rule = rejected?.quota ?? this.#state.rules.get(busy?.version ?? "");
    const common = { isEnforced: (rule?.mode !== "shadow" && !rule?.enforceOff) || isRejected };

    const isReset = busy !== undefined && this.isUsageOutdated(busy);
    const hasEnded = rejected === undefined ? isReset && busy?.blockedUntil === 0 : !isRejected;
    const networkBan = this.#networkBans.get(id);
    const ownEnd =
      this.activeBans.get(id)?.until ?? (hasEnded || networkBan ? undefined : this.announced.getEnd(client));
    const bans: ClientBan[] = ownEnd === undefined ? [] : [{ scope: "client", until: ownEnd }];
    if (networkBan !== undefined) {
      bans.push({
        scope: networkBan.isSiteWide ? "site" : "network",
        key: networkBan.network,
        until: networkBan.until,
      });
    }

    if (rejected !== undefined) {
      // Owners do not announce every block, and a hub forgets announcements when it hibernates.
      const isLatest = isRejected && bans.length === 0 && (this.#latest.get(id)?.at ?? 0) < rejected.last;
      const retryAt = rejected.until || (isLatest ? rejected.retryAt : undefined);
      return { ...common, bans, limit: rule?.limit, hasQuota: !isRejected, retryAt };
    }
    if (busy === undefined) {
      return { ...common, bans, hasQuota: true };
    }

    const limit = this.#estimateLimit(busy);
    const used = isReset ? undefined : busy.used;
    const isUsedUp = used !== undefined && limit !== undefined && used >= limit;
    const retryAt = isReset ? undefined : busy.blockedUntil || undefined;
    return { ...common, bans, used, limit, hasQuota: !isUsedUp && retryAt === undefined, retryAt };
  }

  #estimateLimit(client: ClientRow): number | undefined {
    const { rules, deployed } = this.#state;
    const ownLimit = rules.get(client.version)?.limit ?? 0;
    // Isolates do not report a client's plan.
    const hasPlans = deployed.some(({ version, variantId }) => version === client.version && variantId);
    const ruleLimit = hasPlans || client.used > ownLimit + client.topUp ? undefined : ownLimit;
    const codeLimit = client.codeLimit === null ? undefined : (client.codeLimit ?? ruleLimit);
    const baseLimit = this.#overrides.get(getClientId(client))?.limit ?? codeLimit;
    return baseLimit === undefined ? undefined : baseLimit + client.topUp;
  }
}
