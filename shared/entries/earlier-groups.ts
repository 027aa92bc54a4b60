/** Selects the groups from which a rule's clients bring their entries. `docs/contributing/entries.md` has the design. */
import { getCountLifetime, getLongestUnit } from "../calendar.ts";
import { getSecretId, KeyHasher, type KeyMessage } from "../keys/key.ts";
import {
  HASH_ID_DIGITS,
  hasGroup,
  type ListedGroup,
  RETAINED_WINDOWS,
  type RuleUse,
} from "../protocol/groups.ts";
import { getLocalAllowance } from "../rules/bounds/bound.ts";
import { canHaveCredits } from "../rules/costs/credits.ts";
import { getPlanKey, hashShape, type RuleIds } from "../rules/ids/rule-ids.ts";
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
  /**
   * What the group is to one of a rule's counters:
   * - `counterpart`: the same counter under another id or secret. Its accounts move.
   * - `base`: for a plan with its own counter, the rule's counter. A plan that is added later copies its bans and overrides.
   * - `orphan`: for the rule's counter, a plan that no longer has its own. It hands over its bans, overrides and credits.
   * - `foreign`: its keys were formed in another way, so only an erasure reaches it.
   */
  readonly role: "counterpart" | "base" | "orphan" | "foreign";
  /** True if an equal key may stand for another network of IPv6 clients. */
  readonly skipsIPv6: boolean;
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
  listWorkerRules(): readonly Pick<Rule, "name" | "ruleId">[];
}

export const getHashId = (hasher: KeyHasher): string => hasher.hash("").slice(16);

/** Identifies how a rule forms its keys. The last digit says whether it counts concurrent requests. */
export const getKeyId = ({ key, ipv4Prefix, ipv6Prefix, atOnce }: Rule): string =>
  hashVersion(JSON.stringify([key, ipv4Prefix, ipv6Prefix])).slice(0, 7) + (atOnce ? 1 : 0);

/** Under another `ipv6_prefix`, for example, one key can stand for other clients. */
const hasSameKeys = (keyId: string, rule: Rule): boolean =>
  keyId.slice(0, -1) === getKeyId(rule).slice(0, -1);

const differsInIPv6Prefix = (keyId: string, rule: Rule): boolean =>
  Array.from({ length: 129 }).some((_, ipv6Prefix) => hasSameKeys(keyId, { ...rule, ipv6Prefix }));

export const hasIPv6 = (key: KeyMessage): boolean =>
  typeof key === "string" ? /ip=.*:/.test(key) : key.bytes === 8;

export const appliesToKey = ({ skipsIPv6 }: EarlierGroup, key: KeyMessage): boolean =>
  !skipsIPv6 || !hasIPv6(key);

/** True if isolates look for a client's count under this rule at its earlier address. */
export const hasLongWindow = (rule: Pick<Rule, "atOnce" | "calendar" | "window" | "windows">): boolean =>
  rule.atOnce !== true && getNominalWindow(getLongestUnit(rule), rule.window) >= DAY_MS;

/** An exact quota also depends on a debt, a plan and a billing day, which last as long as the account. */
export const isExactQuota = (rule: Rule): boolean =>
  rule.calendar !== undefined && getLocalAllowance(rule) === 0;

/** Returns what an isolate tells its hub about its rules. */
export function listUses(rules: readonly Rule[], secret: Secret): readonly RuleUse[] {
  const secretId = getSecretId(secret);
  return rules
    .filter(({ plan, isCandidate }) => plan?.name === undefined && !isCandidate)
    .map((rule) => {
      const versions = new Set(rules.filter(({ name }) => name === rule.name).map(({ ruleId }) => ruleId));
      const hasUnlisted = canHaveCredits(rule) || hasLongWindow(rule) || rule.blockFor !== undefined;
      return {
        rule: rule.name,
        version: rule.ruleId,
        secretId,
        owners: rule.owners,
        keyId: getKeyId(rule),
        hashIds: [...versions].map((id) => getHashId(new KeyHasher(secret, id)).slice(0, HASH_ID_DIGITS)),
        unlistedMs: hasUnlisted ? getCountLifetime(rule) : 0,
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
    if (counters.some((counter) => counter.ruleId === version)) {
      return true;
    }
    // Calls that have passed the window which the rule has now were counted under a name such as `api.1h`.
    if (rule?.startsWith(`${name}.`) && version === ids.deriveId(rule, hashShape(counters[0]))) {
      return !listWorkerRules().some((other) => other.ruleId === version);
    }
    const pinnedBy = findPin(version);
    const hasName = pinnedBy === undefined ? rule === name || isFormerName(rule) : pinnedBy === name;
    return hasName && !listWorkerRules().some((other) => other.ruleId === version);
  };
}

/** The id of a plan's own counter under one id of its rule. */
const getPlanVersion = (version: string, plan: Rule): string => hashVersion(`${version}.${getPlanKey(plan)}`);

/**
 * Returns the earlier groups of one of a rule's counters.
 * @param counters the rule, and its plans that have their own counters
 */
export function selectEarlierGroups(
  own: Rule,
  counters: readonly [Rule, ...Rule[]],
  sources: GroupSources,
  now: number,
): readonly EarlierGroup[] {
  const [base, ...plans] = counters;
  const { secrets, isAssumed } = sources;
  const belongs = createOwnershipCheck(counters, sources);
  const groups = sources.groups.filter((group) => !group.isNetwork && belongs(group));
  const uses = sources.uses.filter((use) => use.rule === "" || belongs(use));
  const roles = assignRoles(own, base, plans, groups, uses);

  return secrets.flatMap((secret) => {
    const secretId = getSecretId(secret);
    const isCurrent = secret === secrets[0];
    const underSecret = uses.filter((use) => use.secretId === secretId);
    const others = underSecret.filter(({ version }) => !isCurrent || version !== base.ruleId);

    // Hubs in other regions need time to report their uses, so no group is idle in the first day.
    const ownUse = uses.find(
      (use) => use.version === base.ruleId && use.secretId === getSecretId(secrets[0]),
    );
    const usedUntil = getLastUse(others, now);
    const idleAt = Math.max(ownUse?.since ?? Number.POSITIVE_INFINITY, usedUntil) + DAY_MS;

    return [...roles].flatMap(([version, { role, ruleVersion }]): EarlierGroup[] => {
      if (isCurrent && version === own.ruleId) {
        return [];
      }

      const hasher = new KeyHasher(secret, version);
      const hashId = getHashId(hasher);
      const listed = groups.find((group) => group.version === version && (group.hashId ?? hashId) === hashId);
      const isUsed = (use: RuleUse): boolean =>
        use.version === ""
          ? ruleVersion === base.ruleId
          : use.version === version || hasGroup(use, { version, hashId });
      const used = role === "counterpart" ? others.filter(isUsed) : [];
      if (listed === undefined && used.length === 0) {
        return [];
      }

      const counter = counters.find((rule) => rule.ruleId === version);
      const named = uses.find((use) => use.version === ruleVersion);
      const keyId = counter ? getKeyId(counter) : (listed?.keyId ?? named?.keyId);
      const hasOtherKeys = keyId !== undefined && !hasSameKeys(keyId, base);
      // A use that names only a secret may be a hub's assumption, which must not cost a new site calls for longer.
      const lookupWindows = isExactQuota(own) && used.some(({ rule }) => rule !== "") ? RETAINED_WINDOWS : 1;
      const windowMs = counter ? getCountLifetime(counter) : (named?.unlistedMs ?? getCountLifetime(base));
      return [
        {
          version,
          owners: counter?.owners ?? listed?.owners ?? named?.owners ?? 0,
          hashId,
          hasher,
          secret,
          keyId,
          isListed: listed !== undefined || isAssumed,
          role: hasOtherKeys && !differsInIPv6Prefix(keyId, base) ? "foreign" : role,
          skipsIPv6: hasOtherKeys,
          usedUntil,
          idleAt,
          unlistedUntil: used.length > 0 ? getLastUse(used, now) + lookupWindows * windowMs : 0,
        },
      ];
    });
  });
}

/** Returns the ids that concern one counter. `ruleVersion` is the id that the rule itself had beside each. */
function assignRoles(
  own: Rule,
  base: Rule,
  plans: readonly Rule[],
  groups: readonly ListedGroup[],
  uses: readonly RuleUse[],
): Map<string, { readonly role: EarlierGroup["role"]; readonly ruleVersion: string }> {
  const known = new Set([base.ruleId, ...[...groups, ...uses].flatMap(({ version }) => version || [])]);
  const planVersions = new Set(
    plans.flatMap((plan) => [plan.ruleId, ...[...known].map((id) => getPlanVersion(id, plan))]),
  );
  const isOrphan = (version: string): boolean =>
    version !== base.ruleId &&
    !uses.some((use) => use.version === version) &&
    groups.some((group) => group.version === version && uses.some((use) => hasGroup(use, group)));

  const roles: ReturnType<typeof assignRoles> = new Map([
    [own.ruleId, { role: "counterpart", ruleVersion: base.ruleId }],
  ]);
  for (const version of known.difference(planVersions)) {
    if (own.ruleId === base.ruleId) {
      roles.set(version, { role: isOrphan(version) ? "orphan" : "counterpart", ruleVersion: version });
    } else if (!isOrphan(version)) {
      roles.set(version, { role: "base", ruleVersion: version });
      roles.set(getPlanVersion(version, own), { role: "counterpart", ruleVersion: version });
    }
  }
  return roles;
}

const getLastUse = (uses: readonly RuleUse[], now: number): number =>
  Math.max(0, ...uses.map(({ usedUntil = now }) => usedUntil));
