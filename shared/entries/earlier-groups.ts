/** Selects the groups from which a rule's clients bring their entries. `docs/contributing/entries.md` has the design. */
import { getSecretId, KeyHasher } from "../keys/key.ts";
import { HASH_ID_DIGITS, type ListedGroup, type RuleUse } from "../protocol/groups.ts";
import { canHaveCredits } from "../rules/costs/credits.ts";
import type { RuleIds } from "../rules/ids/rule-ids.ts";
import { hashVersion } from "../rules/ids/rule-versions.ts";
import type { Rule } from "../rules/rule.ts";
import { getNominalWindow } from "./override-rate.ts";

const DAY_MS = 86_400_000;

type Secret = Readonly<ArrayLike<number>>;

export interface EarlierGroup {
  readonly version: string;
  readonly owners: number;
  readonly hashId: string;
  readonly hasher: KeyHasher;
  readonly secret: Secret;
  /** `undefined` if no hub knows how the group's keys were formed. */
  readonly keyId: string | undefined;
  /** True if the hub's list has clients of this group, or may have. */
  readonly isListed: boolean;
  /** False for a group that may belong to a plan. Its top-ups were also bought for the rule's other counters. */
  readonly isBase: boolean;
  /** Another version may use the group until this time. It is 0 if no hub knows of a use. */
  readonly usedUntil: number;
  /** From this time on, the group has been unused for a day. */
  readonly idleAt: number;
  /** Until this time, clients that no hub lists can have a count or a top-up in the group. */
  readonly unlistedUntil: number;
}

/** What a limiter knows about the other groups. */
export interface GroupSources {
  readonly groups: readonly ListedGroup[];
  readonly uses: readonly RuleUse[];
  /** True if no hub has named the groups, so that any of them may have listed clients. */
  readonly isAssumed: boolean;
  /** The current secret comes first. */
  readonly secrets: readonly [Secret, ...Secret[]];
  readonly ids: RuleIds;
  /** Returns the rules of all limiters of the Worker. */
  listWorkerRules(): readonly Pick<Rule, "name" | "version">[];
}

export const getHashId = (hasher: KeyHasher): string => hasher.hash("").slice(16);

/** Identifies how a rule forms its keys. The last digit says whether it counts concurrent requests. */
export const getKeyId = ({ key, ipv4Prefix, ipv6Prefix, atOnce }: Rule): string =>
  hashVersion(JSON.stringify([key, ipv4Prefix, ipv6Prefix])).slice(0, 7) + (atOnce ? 1 : 0);

/** Under another `ipv6_prefix`, for example, one key can stand for other clients. */
const hasSameKeys = (keyId: string, rule: Rule): boolean =>
  keyId.slice(0, -1) === getKeyId(rule).slice(0, -1);

/** True if counts under this rule follow a client to a new secret. */
export const hasLongWindow = (rule: Rule): boolean =>
  rule.atOnce !== true && getNominalWindow(rule.calendar, rule.window) >= DAY_MS;

/** Returns what an isolate tells its hub about its rules. */
export function listUses(rules: readonly Rule[], secret: Secret): readonly RuleUse[] {
  const secretId = getSecretId(secret);
  return rules
    .filter(({ plan, isCandidate }) => plan?.name === undefined && !isCandidate)
    .map((rule) => {
      const versions = new Set(rules.filter(({ name }) => name === rule.name).map(({ version }) => version));
      const hasUnlisted = canHaveCredits(rule) || hasLongWindow(rule) || rule.blockFor !== undefined;
      return {
        rule: rule.name,
        version: rule.version,
        secretId,
        owners: rule.owners,
        keyId: getKeyId(rule),
        hashIds: [...versions].map((id) => getHashId(new KeyHasher(secret, id)).slice(0, HASH_ID_DIGITS)),
        unlistedMs: hasUnlisted ? rule.window : 0,
      };
    });
}

/**
 * Returns a function that says whether a rule id under a name belongs to this rule.
 * @param counters the rule, and its plans that have their own counters
 */
export function createOwnershipCheck(
  counters: readonly [Rule, ...Rule[]],
  { groups, uses, ids, listWorkerRules }: GroupSources,
): (group: Pick<ListedGroup, "rule" | "version">) => boolean {
  const [{ name }] = counters;
  const findPin = (version: string): string | undefined =>
    [...ids.entries].find(
      ([, entry]) => entry?.version === version || [...(entry?.plans.values() ?? [])].includes(version),
    )?.[0];
  const isFormerName = (other: string | undefined): boolean =>
    [...groups, ...uses].some(({ rule, version }) => rule === other && findPin(version) === name) &&
    !listWorkerRules().some((rule) => rule.name === other);

  return ({ rule, version }) => {
    if (counters.some((counter) => counter.version === version)) {
      return true;
    }
    const pinnedBy = findPin(version);
    const hasName = pinnedBy === undefined ? rule === name || isFormerName(rule) : pinnedBy === name;
    return hasName && !listWorkerRules().some((other) => other.version === version);
  };
}

/** @param counters the rule, and its plans that have their own counters */
export function selectEarlierGroups(
  counters: readonly [Rule, ...Rule[]],
  sources: GroupSources,
  now: number,
): readonly EarlierGroup[] {
  const [base] = counters;
  const { secrets, isAssumed } = sources;
  const belongs = createOwnershipCheck(counters, sources);
  const groups = sources.groups.filter((group) => !group.isNetwork && belongs(group));
  const uses = sources.uses.filter((use) => use.rule === "" || belongs(use));
  const ownVersions = counters.map(({ version }) => version);
  const versions = new Set([...ownVersions, ...[...groups, ...uses].flatMap(({ version }) => version || [])]);

  return secrets.flatMap((secret) => {
    const secretId = getSecretId(secret);
    const isCurrent = secret === secrets[0];
    const underSecret = uses.filter((use) => use.secretId === secretId);
    const others = underSecret.filter(({ version }) => !isCurrent || version !== base.version);

    // Hubs in other regions need time to report their uses, so no group is idle in the first day.
    const own = uses.find((use) => use.version === base.version && use.secretId === getSecretId(secrets[0]));
    const usedUntil = getLastUse(others, now);
    const idleAt = Math.max(own?.since ?? Number.POSITIVE_INFINITY, usedUntil) + DAY_MS;

    return [...versions].flatMap((version): EarlierGroup[] => {
      const counter = counters.find((rule) => rule.version === version);
      if (isCurrent && counter !== undefined) {
        return [];
      }

      const hasher = new KeyHasher(secret, version);
      const hashId = getHashId(hasher);
      const listed = groups.find((group) => group.version === version && (group.hashId ?? hashId) === hashId);
      // The use of a rule also stands for the counters of its plans.
      const used = others.filter((use) =>
        counter === undefined ? use.version === version : use.version === "" || use.version === base.version,
      );
      const named = uses.find((use) => use.version === version);
      const keyId = counter ? getKeyId(counter) : (listed?.keyId ?? named?.keyId);
      if ((listed === undefined && used.length === 0) || (keyId !== undefined && !hasSameKeys(keyId, base))) {
        return [];
      }

      const windowMs = counter?.window ?? named?.unlistedMs ?? base.window;
      return [
        {
          version,
          owners: counter?.owners ?? listed?.owners ?? named?.owners ?? 0,
          hashId,
          hasher,
          secret,
          keyId,
          isListed: listed !== undefined || isAssumed,
          isBase: named !== undefined || versions.size === counters.length + 1,
          usedUntil,
          idleAt,
          unlistedUntil: used.length > 0 ? getLastUse(used, now) + windowMs : 0,
        },
      ];
    });
  });
}

const getLastUse = (uses: readonly RuleUse[], now: number): number =>
  Math.max(0, ...uses.map(({ usedUntil = now }) => usedUntil));
