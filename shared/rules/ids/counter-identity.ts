/**
 * Identifies where a rule's counters are stored. `GET /v1/rules?details` reports this, and the CLI compares
 * it with the project's rules.
 */
import { parseRules, type Rule } from "../rule.ts";
import { type CounterShape, collectPlanVersions, isEmptyBucket, RuleIds } from "./rule-ids.ts";

/** Identifies the counters of a rule with its plans, or of a candidate. */
export interface CounterIdentity {
  readonly name: string;
  readonly version: string;
  readonly stableId: boolean;
  readonly shape: CounterShape;
  /** The version of each plan, by its key in an entry of RULE_IDS. */
  readonly plans: Readonly<Record<string, string>>;
  /** The field `limits.by`. */
  readonly plansBy?: string | undefined;
  readonly hasBans: boolean;
  /** Version 0.3.0 does not report it. */
  readonly deadline?: Rule["deadline"];
  readonly hasUsage: boolean;
  readonly isCandidate: boolean;
  /** True for a token bucket that is counted as a sliding window, because it has a limit of 0 and no stable id. */
  readonly isEmptyBucket: boolean;
}

/** The rules of one limiter. */
export interface LimiterIdentity {
  /** True if the rules come from the option `rules`, false if from the variable RULES. */
  readonly hasOwnRules: boolean;
  /** True if a handler creates the limiter. Other such limiters may exist that the reporting isolate has not seen. */
  readonly isCreatedInRequest: boolean;
  readonly rules: readonly CounterIdentity[];
}

/** The field `details` in the response to `GET /v1/rules?details`. */
export interface DeploymentDetails {
  readonly limiters: readonly LimiterIdentity[];
  /** The variable JURISDICTION. Each jurisdiction has its own objects. */
  readonly jurisdiction: string | undefined;
  /** The names of secrets that the Worker needs and does not have. */
  readonly missingSecrets: readonly string[];
  /** The problems that the Worker logs as `bad-config`. */
  readonly problems: readonly string[];
  /** Missing if KEY_SECRET has not changed, as far as the hubs know. */
  readonly rotation?: SecretRotation | undefined;
}

/** The latest change of KEY_SECRET. */
export interface SecretRotation {
  /** When the new secret was first used, as Unix time in milliseconds. */
  readonly at: number;
  /** Whether KEY_SECRET_PREVIOUS is the secret from before the change. */
  readonly previous: "correct" | "missing" | "wrong";
}

/**
 * @param raw a list of rules, in any form that `parseRules` accepts
 * @param rules the same list, parsed as the Worker parses it
 */
export function identifyCounters(raw: unknown, rules: readonly Rule[]): readonly CounterIdentity[] {
  const withIds = parseRules(raw, undefined, new RuleIds()).rules;
  const isMiscounted = (rule: Rule, index: number): boolean =>
    rule.stableId !== true && isEmptyBucket(withIds[index] ?? rule);
  return rules.flatMap((rule, index) => {
    if (rule.plan?.name !== undefined) {
      return [];
    }
    const { name, version, key, ipv6Prefix, window, calendar, algorithm, atOnce, align, owners } = rule;
    const variants = rules.filter(
      (other, otherIndex) => other.name === name && !isMiscounted(other, otherIndex),
    );
    const shape = {
      key,
      ipv6Prefix,
      window,
      algorithm,
      align,
      owners,
      ...(rule.ipv4Prefix && { ipv4Prefix: rule.ipv4Prefix }),
    };
    return {
      name,
      version,
      stableId: rule.stableId === true,
      shape: { ...shape, ...(calendar && { calendar }), ...(atOnce && { atOnce }) },
      plans: Object.fromEntries(collectPlanVersions(variants)),
      plansBy: rule.plan?.by,
      hasBans: rule.blockFor !== undefined,
      deadline: rule.deadline,
      hasUsage: rule.usage === true,
      isCandidate: rule.isCandidate === true,
      isEmptyBucket: isMiscounted(rule, index),
    };
  });
}
