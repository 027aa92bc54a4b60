/** The rules for which a deployed Worker has stored counters, normalized to one format for all releases. */
import { isConcurrencyLimit, toOwnerAlgorithm } from "../../shared/algorithms/table.ts";
import type { LiveRule } from "../../shared/protocol/dashboard-stream.ts";
import type { CounterIdentity } from "../../shared/rules/ids/counter-identity.ts";
import type { CounterShape } from "../../shared/rules/ids/rule-ids.ts";
import { hashVersion } from "../../shared/rules/ids/rule-versions.ts";
import type { Project } from "../project/rules.ts";
import type { DeployedRules } from "../remote/deployed.ts";

export interface StoredRule extends Omit<CounterIdentity, "shape"> {
  readonly shape: CounterShape | undefined;
  /** The part of the shape that an older release reports. */
  readonly reported: Partial<CounterShape>;
}

export function listStoredRules({ rules, details }: DeployedRules, project: Project): readonly StoredRule[] {
  if (details !== undefined) {
    const all = details.limiters.flatMap((limiter) => limiter.rules);
    // Several limiters may use one list.
    const distinct = new Map(
      all.map((rule) => [JSON.stringify([rule.name, rule.version, rule.plans]), rule]),
    );
    return Array.from(distinct.values(), (rule) => ({ ...rule, reported: rule.shape }));
  }
  return rules.filter(({ plan }) => plan === undefined).map((rule) => completeOldRule(rule, rules, project));
}

/**
 * An older release does not report a rule's shape. The rule's version is a hash of its fields, though, so a
 * project rule with the same version has the same shape.
 */
function completeOldRule(rule: LiveRule, all: readonly LiveRule[], project: Project): StoredRule {
  const { name, version, windowMs, calendar, algorithm, mode } = rule;
  const sameVersion = project.rulesWithoutIds.find((projectRule) =>
    isSameContent(projectRule.version, version, name),
  );
  const sameName = sameVersion ?? project.rules.find((projectRule) => projectRule.name === name);
  const plans = new Map<string, string>();
  for (const { name: ruleName, plan, version: planVersion, algorithm: planAlgorithm } of all) {
    // A plan with another algorithm is a bucket with a limit of 0, whose version cannot be kept.
    if (ruleName !== name || plan === undefined || planAlgorithm !== algorithm) {
      continue;
    }
    // An older release reports a plan pattern in the same way as a plain plan name. Patterns come last.
    const isPlain = !plans.has(plan) && Object.hasOwn(sameName?.plans ?? {}, plan);
    plans.set(!isPlain && plan.includes("*") ? `like:${plan}` : plan, planVersion);
  }
  const reported = {
    ...(calendar === undefined ? { window: windowMs } : {}),
    calendar,
    algorithm: toOwnerAlgorithm(algorithm),
    atOnce: isConcurrencyLimit(algorithm) || undefined,
  } as Partial<CounterShape>;
  return {
    name,
    version,
    stableId: false,
    shape: sameVersion?.shape,
    reported: sameVersion?.shape ?? reported,
    plans: Object.fromEntries(plans),
    plansBy: sameName?.plansBy,
    hasBans: sameName?.hasBans ?? true,
    hasUsage: rule.usage === true,
    isCandidate: mode === "shadow" && name.endsWith(".candidate"),
    isEmptyBucket: sameVersion?.isEmptyBucket ?? false,
  };
}

/**
 * True if a deployed version was hashed from the same fields. A limiter created in a handler also includes
 * the rule's name in the hash; see rule-versions.ts.
 */
export const isSameContent = (projectVersion: string, deployed: string, name: string): boolean =>
  projectVersion === deployed || hashVersion(`${projectVersion}.${name}`) === deployed;
