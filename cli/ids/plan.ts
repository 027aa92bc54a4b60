/**
 * Works out which entries RULE_IDS needs so that one environment keeps all its state. Returns a refusal if
 * that cannot be determined.
 */
import { quote } from "../../shared/quote.ts";
import type { CounterIdentity, DeploymentDetails } from "../../shared/rules/ids/counter-identity.ts";
import { type RuleIdEntry, RuleIds } from "../../shared/rules/ids/rule-ids.ts";
import type { EpochMs } from "../../shared/time.ts";
import type { Project } from "../project/rules.ts";
import type { DeployedRules } from "../remote/deployed.ts";
import { formatCount } from "../terminal/columns.ts";
import { buildEntry } from "./entry.ts";
import { isSameContent, listStoredRules, type StoredRule } from "./stored.ts";

export type IdPlan =
  | { readonly entries: ReadonlyMap<string, RuleIdEntry> }
  /** Why no entries can be written, and what to do. */
  | { readonly refusal: string };

const USE_FILE_ADVICE =
  'move the rules unchanged into a JSON file that the code imports, and pass that as "rules" outside of any function';
const UPGRADE_ADVICE =
  "Deploy this release without RULE_IDS and without editing the rules, which keeps all counters, and run this again";

/** Assumes that the project's rules are the deployed ones. */
export function planFromFiles({ rules, unreadable, uncertain }: Project, now: EpochMs): IdPlan {
  const reason = unreadable ?? uncertain;
  if (reason === undefined) {
    return planEntries(rules, now);
  }
  return {
    refusal: `${reason}, so only the deployed Worker knows the versions. Run this again with --url and the URL of its API. Without an API, ${USE_FILE_ADVICE}`,
  };
}

export function planFromDeployed(project: Project, deployed: DeployedRules, now: EpochMs): IdPlan {
  const { details } = deployed;
  const refusal =
    details === undefined ? checkOldRelease(project) : checkUnreportedLimiters(project, details);
  if (refusal !== undefined) {
    return { refusal };
  }
  const stored = listStoredRules(deployed, project);
  const unknown = stored.find(({ shape }) => shape === undefined);
  if (unknown !== undefined) {
    return {
      refusal: `the deployed rule ${quote(unknown.name)} differs from the project's, and the deployed release does not report how it counts. Undo the edit, run this again, and then edit the rule`,
    };
  }
  const known = stored.flatMap(({ shape, ...rule }) =>
    shape === undefined ? [] : { ...rule, shape, name: findCurrentName(rule, stored, project) },
  );
  // An older release reports only the limiter that serves its API.
  const unreported = project.rulesWithoutIds.filter(
    (projectRule) => details === undefined && !known.some(({ name }) => name === projectRule.name),
  );
  if (unreported.length > 0 && project.uncertain !== undefined) {
    return {
      refusal: `${project.uncertain}, and the deployed release reports only one limiter. ${UPGRADE_ADVICE}`,
    };
  }
  return planEntries([...known, ...unreported], now);
}

/**
 * Returns the name that a deployed rule has in the project, where it may have been renamed since the deploy.
 */
function findCurrentName(
  { name, version }: Pick<StoredRule, "name" | "version">,
  stored: readonly StoredRule[],
  { rules, rulesWithoutIds }: Project,
): string {
  if (rules.some((projectRule) => projectRule.name === name)) {
    return name;
  }
  const isSuccessor = (projectRule: CounterIdentity): boolean =>
    isSameContent(projectRule.version, version, name) &&
    !stored.some((other) => other.name === projectRule.name);
  return [...rules, ...rulesWithoutIds].find(isSuccessor)?.name ?? name;
}

const checkOldRelease = ({ unreadable, rulesWithoutIds }: Project): string | undefined =>
  unreadable === undefined
    ? findNameClash(rulesWithoutIds)
    : `${unreadable}, and the deployed release does not report how its rules count. ${UPGRADE_ADVICE}`;

function checkUnreportedLimiters(
  { optionCount, unreadable }: Project,
  { limiters }: DeploymentDetails,
): string | undefined {
  // A handler may give its limiter other rules for each request, unless they come from a file.
  const reported = limiters.filter(
    ({ hasOwnRules, isCreatedInRequest }) => hasOwnRules && !(isCreatedInRequest && unreadable !== undefined),
  );
  if (reported.length >= optionCount) {
    return undefined;
  }
  return `the code passes "rules" in ${formatCount(optionCount, "place")}, but the deployed Worker reports ${formatCount(reported.length, "such limiter")}. It cannot report limiters that handlers create. Deploy the current code if it differs, and otherwise ${USE_FILE_ADVICE}`;
}

function findNameClash(rules: readonly CounterIdentity[]): string | undefined {
  const describe = ({ version, plans }: CounterIdentity): string => JSON.stringify([version, plans]);
  const clash = rules.find((rule) =>
    rules.some((other) => other.name === rule.name && describe(other) !== describe(rule)),
  );
  return (
    clash &&
    `two different rules are named ${quote(clash.name)}, and a name can have only one id. Rename one of them, deploy, and run this again. Without RULE_IDS a renamed rule keeps its counters, though not its usage records`
  );
}

function planEntries(rules: readonly CounterIdentity[], now: EpochMs): IdPlan {
  const clash = findNameClash(rules);
  if (clash !== undefined) {
    return { refusal: clash };
  }
  const empty = rules.find(({ isEmptyBucket }) => isEmptyBucket);
  if (empty !== undefined) {
    return {
      refusal: `the rule ${quote(empty.name)} is a token bucket with a limit of 0. So far it is counted as a sliding window, and a bucket cannot read those counters. Give it a limit above 0 or another algorithm, deploy, and run this again`,
    };
  }
  return { entries: new Map(rules.map((rule) => [rule.name, buildEntry(rule, now)])) };
}

/** True if a table with this RULE_IDS already has the same counters as with the entry `expected`. */
export function isInEffect(
  ids: RuleIds | undefined,
  name: string,
  expected: RuleIdEntry,
  now: EpochMs,
): boolean {
  const current = ids?.entries.get(name);
  if (current === undefined) {
    return (
      expected.plans.size === 0 && (ids ?? new RuleIds()).deriveId(name, expected.shape) === expected.version
    );
  }
  const isMerged = current.mergeAt !== undefined && current.mergeAt <= now;
  const keepsPlans = [...expected.plans].every(
    ([plan, version]) => !isMerged && current.plans.get(plan) === version,
  );
  return current.version === expected.version && current.shape === expected.shape && keepsPlans;
}
