/**
 * Keeps a hub's record of the rule ids and secrets that isolates run. While a rule has one group, the record never changes,
 * so it is written and sent at most once. Once it has several, the hubs tell each other until when each is in use.
 */
import { CREDIT_REFUND_TTL } from "../protocol/credits.ts";
import { hasGroup, type ListedGroup, RETAINED_WINDOWS, type RuleUse } from "../protocol/groups.ts";

/** A connection marks its rules as used for this long, which bounds the writes. */
export const USE_INTERVAL_MS = 6 * 3_600_000;

/** The oldest uses are dropped first. */
const USES_MAX = 1_024;

const getName = ({ rule, version, secretId }: RuleUse): string => `${rule} ${version} ${secretId}`;

/** True if two uses are different deployments of one rule. */
function areRivals(one: RuleUse, other: RuleUse): boolean {
  if (one.rule === "" || other.rule === "") {
    return one.rule === other.rule ? false : one.secretId !== other.secretId;
  }
  return one !== other && (one.rule === other.rule || one.version === other.version);
}

function isContested(use: RuleUse, uses: readonly RuleUse[], groups: readonly ListedGroup[]): boolean {
  const isOtherGroup = (group: ListedGroup): boolean =>
    !group.isNetwork && (group.rule === use.rule || group.version === use.version) && !hasGroup(use, group);
  return use.rule === "" || uses.some((other) => areRivals(use, other)) || groups.some(isOtherGroup);
}

/**
 * A use is needed while its accounts last or a refund can reach them, and while it says how a group's keys are formed. After a rename,
 * it is also the only record that the groups under its name belong to the rule that has its id now.
 */
function isNeeded(
  use: RuleUse,
  uses: readonly RuleUse[],
  groups: readonly ListedGroup[],
  now: number,
): boolean {
  const windowMs = Math.max(...(use.rule === "" ? uses : [use]).map(({ unlistedMs }) => unlistedMs));
  if ((use.usedUntil ?? now) + Math.max(RETAINED_WINDOWS * windowMs, windowMs + CREDIT_REFUND_TTL) > now) {
    return true;
  }

  const isLastOfId = uses.findLast(({ version }) => version === use.version) === use;
  const isRenamed = uses.some(({ rule, version }) => version === use.version && rule !== use.rule);
  return groups.some(
    (group) =>
      (isRenamed && group.rule === use.rule) ||
      (!group.isNetwork && (hasGroup(use, group) || (isLastOfId && group.version === use.version))),
  );
}

/** Starts to track the uses that have got a rival, and stops tracking those that have lost their last one. */
const updateTracking = (uses: readonly RuleUse[], groups: readonly ListedGroup[], now: number): RuleUse[] =>
  uses.map((use) => {
    const { usedUntil = now, since = now, ...untracked } = use;
    return isContested(use, uses, groups) ? { ...untracked, usedUntil, since } : untracked;
  });

/**
 * Returns the stored uses after isolates have connected, or after another hub has sent its own.
 * @param arriving those without `usedUntil` are in use now
 */
export function mergeUses(
  stored: readonly RuleUse[],
  arriving: readonly RuleUse[],
  groups: readonly ListedGroup[],
  now: number,
): readonly RuleUse[] {
  const byName = new Map(updateTracking(stored, groups, now).map((use) => [getName(use), use]));
  for (const use of arriving) {
    const known = byName.get(getName(use));
    const { usedUntil = 0, since } = known ?? {};
    const renewed = use.usedUntil ?? (usedUntil > now ? usedUntil : now + USE_INTERVAL_MS);
    // An untracked use has been in use until now, as far as this hub knows.
    const knownUntil = known !== undefined && usedUntil === 0 ? now : usedUntil;
    byName.set(getName(use), { ...use, usedUntil: Math.max(knownUntil, renewed), since: since ?? use.since });
  }

  const merged = updateTracking([...byName.values()], groups, now);
  const needed = merged.filter((use) => isNeeded(use, merged, groups, now));
  return updateTracking(needed.slice(-USES_MAX), groups, now);
}

/** False if the hubs' lists would tell a later deployment all that it has to know about these uses. */
export const isWorthStoring = (uses: readonly RuleUse[], groups: readonly ListedGroup[]): boolean =>
  uses.some(
    (use) =>
      use.unlistedMs > 0 ||
      (isTracked(use) && (use.rule !== "" || groups.length > 0)) ||
      groups.some(({ version, keyId, isNetwork }) => version === use.version && !keyId && !isNetwork),
  );

export const isTracked = ({ since }: RuleUse): boolean => since !== undefined;

/** The next version may first run in another region, whose hub then has to know where unlisted accounts are. */
export const isShared = (use: RuleUse): boolean => isTracked(use) || use.unlistedMs > 0;

/**
 * The other hubs have to learn of each shared use. They need to know how long it lasts only if entries could be retired, or if
 * an earlier version could return and look for its accounts.
 */
export function isWorthSending(
  before: readonly RuleUse[],
  after: readonly RuleUse[],
  groups: readonly ListedGroup[],
): boolean {
  const shared = after.filter(isShared);
  const known = new Map(before.filter(isShared).map((use) => [getName(use), use.usedUntil]));
  const needsEnd = (use: RuleUse): boolean =>
    groups.length > 0 ||
    (use.unlistedMs > 0 && shared.some((other) => other !== use && other.rule === use.rule));
  const isNews = (use: RuleUse): boolean =>
    !known.has(getName(use)) || (needsEnd(use) && known.get(getName(use)) !== use.usedUntil);
  return shared.some(isNews) && (groups.length > 0 || shared.some(({ rule }) => rule !== ""));
}
