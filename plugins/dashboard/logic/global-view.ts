/**
 * The dashboard's combined view of all regions: how many clients are limited, which ones, and which manual
 * changes are active. Each hub reports its own region and the Worker only forwards the messages, so these
 * totals exist only in the dashboard.
 */

import { FOREVER } from "../../../shared/forever.ts";
import type { Region } from "../../../shared/places/region.ts";
import { REGIONS } from "../../../shared/places/region.ts";
import type { CommonAttributes } from "../../../shared/protocol/bulk-change.ts";
import { keepNewestChanges, type RuleChange } from "../../../shared/protocol/change.ts";
import type { ManualChangeView } from "../../../shared/protocol/manual-change.ts";
import { epochMs } from "../../../shared/time.ts";
import type { Counts, LimitedClients, LiveMessage, LiveRule } from "../../api/logic/dashboard-stream.ts";
import { getEntryKind, isTopUp } from "../../metrics/logic/change-kinds.ts";
import {
  hasEndedEarly,
  LIMITED_FOR,
  LimitedClientSet,
  type LimitedSetEntry,
} from "../../metrics/logic/limited-client-set.ts";
import { OUTCOMES } from "../../metrics/logic/messages.ts";
import { type GroupName, hasAttributes, type LimitedSummary, summarizeLimited } from "./limited-summary.ts";

/** The denial rate is averaged over this time. */
const RATE_WINDOW_MS = 5_000;

/**
 * The first reports include requests from before the dashboard was opened. They are ignored for this long.
 * Otherwise they would look like a burst.
 */
const WARM_UP_MS = 2_500;

export interface LimitedTotals extends LimitedSummary {
  /** The rate under all rules. `undefined` in the first seconds, while there is too little data. */
  readonly deniedPerSecond: number | undefined;
  /** Denials per second, by the name of each rule that is rejecting requests. */
  readonly deniedBy: ReadonlyMap<string, number>;
  /** Regions without data about limited clients: their hub is unreachable, or has not reported yet. */
  readonly missing: readonly Region[];
}

/** An active manual change. */
export interface ActiveManualChange extends ManualChangeView {
  readonly until: number;
  /** Only for a group of clients: the attributes that they have in common. */
  readonly common?: CommonAttributes;
}

/** Returns when a ban or an override ends, as Unix time in milliseconds. */
export const getChangeEnd = ({ at, seconds = 0, forever }: ManualChangeView): number =>
  forever ? FOREVER : at + 1_000 * seconds;

/** A new stream that begins within this time continues the previous one: nothing was missed. */
const RECONNECT_GAP_MS = 10_000;

/** Changing a group takes several calls. Those within this time are shown as one change. */
const GROUP_CHANGE_MS = 60_000;

interface RegionDenials {
  readonly since: number;
  at: number;
  denied: ReadonlyMap<string, number>;
}

/** A hub reports a change within about a second. After this time, only the hubs' reports count. */
const OWN_CHANGE_MS = 15_000;

interface OwnChange {
  readonly change: ManualChangeView;
  readonly sentAt: number;
}

export class GlobalView {
  #limitedSet = new LimitedClientSet();
  readonly #reportingRegions = new Set<Region>();
  readonly #limited = new Map<Region, LimitedClients>();
  readonly #lastCounts = new Map<Region, RegionDenials>();
  #rules: ReadonlyMap<string, LiveRule> = new Map();
  /** Each rule and plan, by the id that its temporary changes have. */
  #variants: ReadonlyMap<string, LiveRule> = new Map();
  #ruleChanges: ReadonlyMap<string, RuleChange> = new Map();
  /** Recent denials, each entry covering the time between two counts of a region. */
  #denied: (readonly [from: number, to: number, rule: string, requests: number])[] = [];
  /** Changes that this dashboard has made, and that no hub has reported yet. */
  #ownChanges: readonly OwnChange[] = [];
  /** See `setUnblocked`. */
  #unblocked: ReadonlySet<string> = new Set();
  #beganAt = 0;
  #countedAt = 0;
  #receivedAt = 0;

  onMessage(message: LiveMessage): void {
    const at = message.kind === "hello" ? message.now : message.at;
    // After a pause, hubs may have deleted the clients that have got quota meanwhile. A new stream has the whole set.
    if (message.kind === "hello" && at - this.#receivedAt > LIMITED_FOR) {
      this.#limitedSet = new LimitedClientSet();
    }
    this.#receivedAt = at;

    switch (message.kind) {
      case "hello":
        this.#rules = new Map(message.rules.map((rule) => [rule.version, rule]));
        this.#variants = new Map(message.rules.map((rule) => [rule.variantId ?? rule.version, rule]));
        if (message.now - this.#countedAt <= RECONNECT_GAP_MS) {
          break;
        }
        this.#lastCounts.clear();
        this.#denied = [];
        this.#beganAt = message.now;
        break;
      case "roster":
        this.#reportingRegions.add(message.region);
        this.#limitedSet.merge(message, epochMs(message.at));
        break;
      case "counts":
        this.#addCounts(message);
        break;
      case "limited":
        this.#limited.set(message.region, message);
        this.#updateRuleChanges();
        this.#dropReportedChanges(message.at);
        break;
      case "silent":
        this.#reportingRegions.delete(message.region);
        break;
    }
  }

  #addCounts({ region, pops, at }: Counts): void {
    const denied = new Map<string, number>();
    for (const [version, numbers] of pops.flatMap(({ rules }) => Object.entries(rules))) {
      const name = this.#rules.get(version)?.name;
      const rejected = numbers.reduce(
        (sum, number, index) => sum + (OUTCOMES[index]?.admitted ? 0 : number),
        0,
      );
      if (name !== undefined) {
        denied.set(name, (denied.get(name) ?? 0) + rejected);
      }
    }
    const previous = this.#lastCounts.get(region) ?? { since: at, at, denied };
    this.#lastCounts.set(region, previous);
    if (at - previous.since >= WARM_UP_MS) {
      for (const [name, sum] of denied) {
        const delta = sum - (previous.denied.get(name) ?? 0);
        if (delta > 0) {
          this.#denied.push([previous.at, at, name, delta]);
        }
      }
    }
    Object.assign(previous, { at, denied });
    this.#denied = this.#denied.filter(([, to]) => to > at - 2 * RATE_WINDOW_MS);
    this.#countedAt = at;
  }

  #updateRuleChanges(): void {
    const reported = [...this.#limited.values()].flatMap(({ ruleChanges }) => ruleChanges);
    this.#ruleChanges = new Map(keepNewestChanges(reported).map((change) => [change.ruleVersion, change]));
  }

  /**
   * True if the client's rule or plan has a higher limit than at its last rejection, or no longer rejects requests. No owner
   * announces that. A recent rejection still counts, because some isolates may apply the old rule.
   */
  #isRuleRelaxed({ at, texts: [version = ""], ruleLimit }: LimitedSetEntry, now: number): boolean {
    const variantId = ruleLimit?.variantId ?? version;
    const rule = this.#variants.get(variantId);
    if (rule === undefined || at + LIMITED_FOR > now) {
      return false;
    }

    const change = this.#ruleChanges.get(variantId);
    const { limit = rule.limit, mode = rule.mode } = change !== undefined && change.until > now ? change : {};
    const isEnforced = mode === "enforce" && !rule.enforceOff;
    return !isEnforced || (ruleLimit !== undefined && limit > ruleLimit.limit);
  }

  #listLimited(now: number): readonly LimitedSetEntry[] {
    return this.#limitedSet
      .listLimited(epochMs(now))
      .filter((entry) => !this.#unblocked.has(entry.hash) && !this.#isRuleRelaxed(entry, now));
  }

  /** Sets the hashes of the clients that their owners allow again, whatever the hubs report. */
  setUnblocked(hashes: ReadonlySet<string>): void {
    this.#unblocked = hashes;
  }

  /** Returns what the hubs report about a limited client, even if that has ended. */
  findLimited(hash: string): Readonly<LimitedSetEntry> | undefined {
    return this.#limitedSet.get(hash);
  }

  /**
   * Returns why a client is no longer limited before its retry time: its owner has announced that it has quota, or its rule
   * has been relaxed. Returns `undefined` for any other client.
   * @param rejectedAt the time of the client's latest known rejection
   */
  findRelief(hash: string | null, rejectedAt: number, now: number): "quota" | "rule" | undefined {
    const entry = hash === null ? undefined : this.#limitedSet.get(hash);
    if (entry === undefined) {
      return undefined;
    }
    if (hasEndedEarly(entry)) {
      return entry.at >= rejectedAt ? "quota" : undefined;
    }
    return this.#isRuleRelaxed(entry, now) && rejectedAt + LIMITED_FOR <= now ? "rule" : undefined;
  }

  /**
   * Returns the limited clients, each with its rule's name. Clients under an older version of a rule are
   * excluded, because changing a rule resets its counters.
   */
  #listMembers(now: number): readonly LimitedSetEntry[] {
    return this.#listLimited(now).flatMap((member) => {
      const [version = "", ...texts] = member.texts;
      const name = this.#rules.get(version)?.name;
      return name === undefined ? [] : [{ ...member, texts: [name, ...texts] }];
    });
  }

  getTotals(now: number): LimitedTotals {
    const deniedBy = new Map<string, number>();
    const windowMs = Math.min(RATE_WINDOW_MS, now - this.#beganAt - WARM_UP_MS);
    const isKnown = windowMs >= RATE_WINDOW_MS / 2;
    for (const [from, to, rule, requests] of isKnown ? this.#denied : []) {
      const fraction = Math.max(0, to - Math.max(from, now - windowMs)) / Math.max(1, to - from);
      if (fraction > 0) {
        deniedBy.set(rule, (deniedBy.get(rule) ?? 0) + (1_000 * fraction * requests) / windowMs);
      }
    }
    const sum = Array.from(deniedBy.values()).reduce((total, rate) => total + rate, 0);
    return {
      ...summarizeLimited(this.#listMembers(now), epochMs(now)),
      deniedBy,
      deniedPerSecond: isKnown ? sum : undefined,
      missing: REGIONS.filter((region) => !this.#reportingRegions.has(region)),
    };
  }

  /** Returns the hashes of the limited clients that have a group's rule and attributes, whichever group they are in now. */
  listSimilarHashes(group: GroupName, now: number): readonly string[] {
    return this.#listMembers(now).flatMap((entry) => (hasAttributes(entry, group) ? entry.hash : []));
  }

  /** True if the client's next request would be denied. */
  isLimited(hash: string, now: number): boolean {
    return this.#listMembers(now).some((member) => member.hash === hash);
  }

  /** Returns the hashes of all limited clients. */
  listLimitedHashes(now: number): ReadonlySet<string> {
    return new Set(this.#listLimited(now).map(({ hash }) => hash));
  }

  /**
   * Adds a change that the API has confirmed, so that it shows before a hub reports it.
   * @param sentAt when the API was called
   */
  addOwnChange(change: ManualChangeView, sentAt: number): void {
    this.#ownChanges = [...this.#ownChanges, { change, sentAt }];
    this.#dropReportedChanges(change.at);
  }

  #dropReportedChanges(now: number): void {
    if (this.#ownChanges.length === 0) {
      return;
    }
    const reported = this.#listReportedChanges();
    const isReported = ({ change: own, sentAt }: OwnChange): boolean =>
      reported.some(
        ({ at, what, rule, hash, clients }) =>
          at >= sentAt &&
          what === own.what &&
          rule === own.rule &&
          (own.clients === undefined ? hash === own.hash : clients !== undefined),
      );
    this.#ownChanges = this.#ownChanges.filter(
      (own) => now - own.change.at < OWN_CHANGE_MS && !isReported(own),
    );
  }

  #listReportedChanges(): ManualChangeView[] {
    return Array.from(this.#limited.values()).flatMap((limited) => limited.changes);
  }

  #listAllChanges(): ManualChangeView[] {
    return [...this.#listReportedChanges(), ...this.#ownChanges.map(({ change }) => change)];
  }

  /** Returns the recent and the active manual changes other than top-ups, in no particular order. */
  listChanges(): ManualChangeView[] {
    return this.#listAllChanges().filter((change) => !isTopUp(change));
  }

  listTopUps(): readonly ManualChangeView[] {
    return this.#listAllChanges().filter(isTopUp);
  }

  /** Returns the active manual changes, newest first. */
  listActiveChanges(now: number): readonly ActiveManualChange[] {
    const changes = this.listChanges();
    const active = new Map<string, ActiveManualChange>();
    for (const change of changes.sort((a, b) => a.at - b.at)) {
      const { what, rule, hash, isOver, clients } = change;
      const id = `${getEntryKind(what)} ${rule} ${hash}`;
      const previous = active.get(id);
      active.delete(id);
      const until = getChangeEnd(change);
      if (until <= now || isOver === true) {
        continue;
      }
      const common = clients === undefined ? undefined : (JSON.parse(hash) as CommonAttributes);
      const isContinuation =
        clients !== undefined && previous !== undefined && change.at - previous.at < GROUP_CHANGE_MS;
      const combined = isContinuation ? { clients: clients + (previous.clients ?? 0) } : {};
      active.set(id, { ...change, ...combined, ...(common && { common }), until });
    }
    return [...active.values()].reverse();
  }
}
