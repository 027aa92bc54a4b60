/** Combines the hubs' periods of load shedding, for the metrics and the dashboard. */
import { UNKNOWN_RULE } from "../../../shared/claim-set.ts";
import type { SheddingPeriod } from "../../../shared/hub/periods.ts";
import { earlier } from "../../../shared/time.ts";

export interface DeployedRule {
  readonly name: string;
  readonly version: string;
}

/** Returns each rule's latest period, by the rule's name. Versions that are no longer deployed get no requests, and are left out. */
export function mergeShedding(
  periods: readonly SheddingPeriod[],
  rules: readonly DeployedRule[],
): ReadonlyMap<string, SheddingPeriod> {
  const merged = new Map<string, SheddingPeriod>();
  for (const period of periods.toSorted((a, b) => b.until - a.until)) {
    for (const name of findRuleNames(period, rules)) {
      const latest = merged.get(name) ?? period;
      if (period.until >= latest.since) {
        merged.set(name, { ...latest, since: earlier(latest.since, period.since) });
      }
    }
  }
  return merged;
}

function findRuleNames(
  { ruleVersion, rule = "" }: SheddingPeriod,
  rules: readonly DeployedRule[],
): readonly string[] {
  const matches = rules.filter(({ version }) => version === ruleVersion || ruleVersion === UNKNOWN_RULE);
  if (matches.length > 0) {
    return matches.map(({ name }) => name);
  }
  // A window that a call passes has its own version, and a name such as `auth.10s`.
  return rules.some(({ name }) => rule.startsWith(`${name}.`)) ? [rule] : [];
}
