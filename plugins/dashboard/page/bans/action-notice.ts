/** Describes the result of an operator's action in one sentence, followed by what still rejects or allows the client. Pure. */
import { WHOLE_SITE } from "../../../../shared/rules/lists/site-bans.ts";
import type { ActionResult, OperatorAction } from "../admin.ts";
import { formatCount, formatTimeLeft } from "../format.ts";
import { formatList, formatUntil } from "../phrases.ts";

/** Clocks may differ by this much. */
const CLOCK_SLACK_MS = 1_000;

export const DONE_TEXTS = {
  block: "Banned",
  unban: "Lifted the ban of",
  reset: "Reset the counter of",
} as const;

export const REPLACE_LABEL = "Replace a longer ban";
export const REPLACE_ADVICE = `select “${REPLACE_LABEL}” and ban again`;

/** The result of the last action. */
export interface Notice {
  readonly text: string;
  readonly isError?: boolean;
}

export type RuleResult = ActionResult & { readonly rule: string };

export const describeRules = (rules: readonly string[]): string =>
  rules[0] === WHOLE_SITE ? "on the whole site" : `under ${formatList(rules)}`;

function describeAction(
  { kind, limit, seconds }: OperatorAction,
  name: string,
  results: readonly RuleResult[],
): string {
  if (kind === "unban" && results.every(({ found }) => found === false)) {
    return `Found no ban of ${name}`;
  }
  if (seconds !== undefined && results.some(({ warning }) => warning)) {
    return `Stored ${kind === "block" ? "a ban" : "an override"} for ${name}`;
  }
  if (kind !== "override") {
    return `${DONE_TEXTS[kind]} ${name}`;
  }
  return limit == null
    ? `Removed the override of ${name}`
    : `Set the limit of ${name} to ${formatCount(limit)}`;
}

/** A warning already names any ban that still applies. */
export function describeRemainder(
  kind: OperatorAction["kind"] | "top-up",
  result: ActionResult,
  now: number,
): string | undefined {
  const { warning, blockedUntil = 0, bannedUntil = 0, overrideLimit } = result;
  if (warning !== undefined || kind === "block") {
    return warning;
  }
  if (blockedUntil > now) {
    return `the client is still ${bannedUntil >= blockedUntil ? "banned" : "rejected"} ${formatUntil(blockedUntil, now)}`;
  }
  return kind !== "override" && kind !== "top-up" && overrideLimit === 0
    ? "the client's override still rejects every request"
    : undefined;
}

export function buildNotice(
  action: OperatorAction,
  name: string,
  results: readonly RuleResult[],
  now: number,
): Notice {
  const rulesByWarning = new Map<string, string[]>();
  for (const result of results) {
    const warning = describeRemainder(action.kind, result, now);
    if (warning !== undefined) {
      rulesByWarning.set(warning, [...(rulesByWarning.get(warning) ?? []), result.rule]);
    }
  }
  const warnings = Array.from(
    rulesByWarning,
    ([warning, rules]) => ` Warning${results.length > 1 ? ` for ${formatList(rules)}` : ""}: ${warning}.`,
  );
  const effectiveAt = Math.max(...results.map((result) => result.effectiveAt));
  const delay =
    effectiveAt <= now + CLOCK_SLACK_MS
      ? ""
      : ` All locations apply the change within ${formatTimeLeft(effectiveAt, now)}.`;

  const describeWhere = (some: readonly RuleResult[]): string => describeRules(some.map(({ rule }) => rule));
  const changed = results.filter(({ keptLongerBan }) => !keptLongerBan);
  const kept = results.filter(({ keptLongerBan }) => keptLongerBan);
  const sentences = [
    changed.length > 0 && `${describeAction(action, name, changed)} ${describeWhere(changed)}.${delay}`,
    kept.length > 0 &&
      `A longer ban of ${name} stays in force ${describeWhere(kept)}. To replace it, ${REPLACE_ADVICE}.`,
  ];
  return {
    text: `${sentences.filter(Boolean).join(" ")}${warnings.join("")}`,
    isError: warnings.length + kept.length > 0,
  };
}
