/** The rules whose counters a deployed Worker has stored, in one form for all releases. */
import type { CounterIdentity } from "../../shared/rules/counter-identity.ts";
import type { CounterShape } from "../../shared/rules/rule-ids.ts";
import { versionHash } from "../../shared/rules/rule-versions.ts";
import type { LiveRule } from "../../shared/telemetry/live.ts";
import type { Deployed } from "./deployed.ts";
import type { Project } from "./project.ts";

export interface StoredRule extends Omit<CounterIdentity, "shape"> {
  readonly shape: CounterShape | undefined;
  /** The part of the shape that an older release reports. */
  readonly reported: Partial<CounterShape>;
}

export function listStoredRules({ rules, details }: Deployed, project: Project): readonly StoredRule[] {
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

/** An older release does not report how a rule counts. But its version is a hash of that, so an equal version in the project shows it. */
function completeOldRule(rule: LiveRule, all: readonly LiveRule[], project: Project): StoredRule {
  const { name, version, windowMs, calendar, algorithm, mode } = rule;
  const twin = project.rulesWithoutIds.find((own) => isSameContent(own.version, version, name));
  const named = twin ?? project.rules.find((own) => own.name === name);
  const plans = new Map<string, string>();
  for (const { name: other, plan, version: own, algorithm: counted } of all) {
    // A plan with another algorithm is a bucket with a limit of 0, whose version cannot be kept.
    if (other !== name || plan === undefined || counted !== algorithm) continue;
    // An older release shows a pattern like a plain name. Patterns come last.
    const isPlain = !plans.has(plan) && Object.hasOwn(named?.plans ?? {}, plan);
    plans.set(!isPlain && plan.includes("*") ? `like:${plan}` : plan, own);
  }
  const isConcurrent = algorithm === "concurrent";
  const reported = {
    ...(calendar === undefined ? { window: windowMs } : {}),
    calendar,
    algorithm: isConcurrent ? "sliding-window" : algorithm,
    atOnce: isConcurrent || undefined,
  } as Partial<CounterShape>;
  return {
    name,
    version,
    stableId: false,
    shape: twin?.shape,
    reported: twin?.shape ?? reported,
    plans: Object.fromEntries(plans),
    plansBy: named?.plansBy,
    hasBans: named?.hasBans ?? true,
    hasUsage: rule.usage === true,
    isCandidate: mode === "shadow" && name.endsWith(".candidate"),
    isEmptyBucket: twin?.isEmptyBucket ?? false,
  };
}

/** True if a deployed version comes from the same fields. A limiter that a handler creates hashes the name in; see rule-versions.ts. */
export const isSameContent = (own: string, deployed: string, name: string): boolean =>
  own === deployed || versionHash(`${own}.${name}`) === deployed;
