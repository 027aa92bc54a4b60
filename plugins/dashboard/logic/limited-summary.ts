/**
 * Summarises all limited clients for the dashboard: how many there are, which are similar, and which are
 * outliers.
 */

import type { CommonAttributes } from "../../../shared/protocol/bulk-change.ts";
import type { EpochMs } from "../../../shared/time.ts";
import { GROUP_ATTRIBUTES, type LimitedSetEntry } from "../../metrics/logic/limited-client-set.ts";

/** The maximum number of groups listed, and the maximum number of clients listed individually. */
const GROUPS_LISTED_MAX = 20;
const INDIVIDUALS_MAX = 30;

/** The minimum size of a group. */
const GROUP_MIN = 5;

/**
 * If this fraction of a group shares an attribute, the attribute becomes part of the group's description. The
 * other members form another group.
 */
const COMMON_FRACTION = 0.9;

/** The maximum number of groups per rule. All remaining clients form one additional group. */
const GROUPS_PER_RULE_MAX = 8;

/** The maximum number of outliers listed for the same reason. */
const OUTLIERS_MAX = 10;

/** A client is an outlier if its denial count, or its time spent limited, is this many times the median. */
const OUTLIER_FACTOR = 8;

const getWeight = ({ level }: LimitedSetEntry): number => 2 ** level;
const estimateCount = (members: readonly LimitedSetEntry[]): number =>
  members.reduce((sum, member) => sum + getWeight(member), 0);

/** @param index the index in `LimitedSetEntry.texts` */
function groupByText(
  members: readonly LimitedSetEntry[],
  index: number,
): ReadonlyMap<string, readonly LimitedSetEntry[]> {
  const groups = new Map<string, LimitedSetEntry[]>();
  for (const member of members) {
    const text = member.texts[index] ?? "";
    const group = groups.get(text);
    if (group === undefined) {
      groups.set(text, [member]);
    } else {
      group.push(member);
    }
  }
  return groups;
}

/**
 * Limited clients of one rule that share attributes, displayed as one row. Clients that are listed
 * individually are not included.
 */
export interface ClientGroup {
  /** The rule's name. */
  readonly rule: string;
  readonly common: CommonAttributes;
  readonly clients: number;
  /** The known members. Clients of another group can have the same attributes. */
  readonly hashes: readonly string[];
  /**
   * The number of members that were allowed for a long time before their first denial. They are probably
   * legitimate clients, and a sign that the limit is too low.
   */
  readonly regulars: number;
  /** The first denial of any member. */
  readonly since: number;
}

/**
 * Why a client is listed individually: it was allowed for a long time before its first denial (`regular`), it
 * has been limited the longest (`longest`), or it was rejected most often (`most`).
 */
export type OutlierReason = "regular" | "longest" | "most";

/** A limited client that is listed individually. */
export interface ListedClient {
  /** The rule's name. */
  readonly rule: string;
  readonly hash: string;
  readonly since: number;
  /** A lower bound. If `LimitedClients` lists the client's denial period, that has the exact count. */
  readonly denied: number;
  /** Missing if there are few enough clients to list all of them. */
  readonly reason?: OutlierReason;
}

/**
 * The clients that are limited now: they were rejected within the last minute, or their retry time has not
 * passed yet.
 */
export interface LimitedSummary {
  /** Each client counts once, however many POPs and rules reject it. */
  readonly clients: number;
  /**
   * True if there are more than LIMITED_SET_MAX clients. 95 % of estimates are within 5 % of the true count.
   */
  readonly isEstimate: boolean;
  /** The number of limited clients under each rule, highest first. */
  readonly rules: readonly { readonly rule: string; readonly clients: number }[];
  /** Largest first. */
  readonly groups: readonly ClientGroup[];
  /** The clients that are listed individually, most important first. */
  readonly listed: readonly ListedClient[];
  /** The number of clients in groups that are not listed. */
  readonly unlistedCount: number;
}

export function summarizeLimited(members: readonly LimitedSetEntry[], now: EpochMs): LimitedSummary {
  const clients = new Map(members.map((member) => [member.id, getWeight(member)]));
  const byRule = groupByText(members, 0);
  const individuals = selectIndividuals(members, byRule, now);
  const unsorted = Array.from(byRule.values()).flatMap((ruleMembers) =>
    buildGroups(ruleMembers.filter((member) => !individuals.has(member))),
  );
  const groups = unsorted.sort((a, b) => b.clients - a.clients);
  return {
    clients: Array.from(clients.values()).reduce((sum, weight) => sum + weight, 0),
    isEstimate: members.some(({ level }) => level > 0),
    rules: Array.from(byRule, ([rule, ruleMembers]) => ({ rule, clients: estimateCount(ruleMembers) })).sort(
      (a, b) => b.clients - a.clients,
    ),
    groups: groups.slice(0, GROUPS_LISTED_MAX),
    listed: Array.from(individuals, ([{ texts, hash, since, denied }, reason]) => ({
      rule: texts[0] ?? "",
      hash,
      since,
      denied,
      ...(reason && { reason }),
    })),
    unlistedCount: groups.slice(GROUPS_LISTED_MAX).reduce((sum, group) => sum + group.clients, 0),
  };
}

/** Selects the clients to list individually, most important first. */
function selectIndividuals(
  members: readonly LimitedSetEntry[],
  byRule: ReadonlyMap<string, readonly LimitedSetEntry[]>,
  now: EpochMs,
): ReadonlyMap<LimitedSetEntry, OutlierReason | undefined> {
  const byDenied = members.toSorted((a, b) => b.denied - a.denied);
  if (members.length <= INDIVIDUALS_MAX) {
    return new Map(byDenied.map((member) => [member, undefined]));
  }
  const bySince = members.toSorted((a, b) => a.since - b.since);
  const middle = members.length >> 1;
  const medianDenied = byDenied[middle]?.denied ?? 0;
  const medianMs = now - (bySince[middle]?.since ?? now);
  const regulars = byDenied.filter(({ regular }) => regular > 0);
  const reasons: readonly (readonly [OutlierReason, readonly LimitedSetEntry[]])[] = [
    // Many regular clients point to a problem with the limit, so they are not outliers.
    ["regular", regulars.length > OUTLIERS_MAX ? [] : regulars],
    ["most", byDenied.filter(({ denied }) => denied >= OUTLIER_FACTOR * medianDenied)],
    ["longest", bySince.filter(({ since }) => now - since >= OUTLIER_FACTOR * medianMs)],
  ];
  const selected = new Map<LimitedSetEntry, OutlierReason | undefined>();
  for (const [reason, candidates] of reasons) {
    for (const member of candidates.slice(0, OUTLIERS_MAX)) {
      if (!selected.has(member)) {
        selected.set(member, reason);
      }
    }
  }
  // If a rule has only a few limited clients, list them instead of grouping them.
  for (const ruleMembers of byRule.values()) {
    if (ruleMembers.length < GROUP_MIN) {
      for (const member of ruleMembers) {
        if (selected.size < INDIVIDUALS_MAX && !selected.has(member)) {
          selected.set(member, undefined);
        }
      }
    }
  }
  return selected;
}

/** Groups one rule's clients by common attributes, largest group first. */
function buildGroups(members: readonly LimitedSetEntry[]): readonly ClientGroup[] {
  const groups: ClientGroup[] = [];
  for (let remaining = members; remaining.length > 0;) {
    const common: Record<string, string> = {};
    let group = remaining;
    for (;;) {
      const [attribute, value, sharing] =
        groups.length < GROUPS_PER_RULE_MAX ? findMostCommon(group, common) : NO_MATCH;
      const minSize = group === remaining ? GROUP_MIN : COMMON_FRACTION * group.length;
      if (attribute === undefined || sharing.length < minSize) {
        break;
      }
      common[attribute] = value;
      group = sharing;
    }
    groups.push({
      rule: group[0]?.texts[0] ?? "",
      common,
      clients: estimateCount(group),
      hashes: group.map(({ hash }) => hash),
      regulars: estimateCount(group.filter(({ regular }) => regular > 0)),
      since: Math.min(...group.map(({ since }) => since)),
    });
    const inGroup = new Set(group);
    remaining = remaining.filter((member) => !inGroup.has(member));
  }
  return groups;
}

type AttributeMatch = readonly [
  trait: keyof CommonAttributes | undefined,
  value: string,
  sharing: readonly LimitedSetEntry[],
];
const NO_MATCH: AttributeMatch = [undefined, "", []];

function findMostCommon(members: readonly LimitedSetEntry[], known: CommonAttributes): AttributeMatch {
  let best = NO_MATCH;
  // On a tie, the first attribute wins.
  for (const [index, attribute] of GROUP_ATTRIBUTES.entries()) {
    if (known[attribute] !== undefined) {
      continue;
    }
    for (const [value, sharing] of groupByText(members, 1 + index)) {
      if (value !== "" && sharing.length > best[2].length) {
        best = [attribute, value, sharing];
      }
    }
  }
  return best;
}

/** A group's rule and attributes identify it. */
export type GroupName = Pick<ClientGroup, "rule" | "common">;

export const isSameGroup = (a: GroupName, b: GroupName): boolean =>
  a.rule === b.rule && GROUP_ATTRIBUTES.every((attribute) => a.common[attribute] === b.common[attribute]);

/** True if a client has the rule and the common attributes of a group. */
export const hasAttributes = ({ texts }: LimitedSetEntry, { rule, common }: GroupName): boolean =>
  texts[0] === rule &&
  GROUP_ATTRIBUTES.every(
    (attribute, index) => common[attribute] === undefined || common[attribute] === texts[1 + index],
  );
