/** Records reservations under a rule with `usage = true`, as a middleware records requests. */
import type { ActionByKind } from "../../shared/protocol/commands.ts";
import type { KeyExtractor } from "../../shared/rules/request-key.ts";
import { type ResolvedKey, resolveSuppliedKey } from "../../shared/rules/supplied-key.ts";
import { epochMs } from "../../shared/time.ts";
import type { LocatedRule } from "../engine/limiter.ts";
import type { NamedKeys, ResolvedRequest } from "./named-keys.ts";

const resolveKey = ({ limiter, localIndex }: LocatedRule, key: string): ResolvedKey =>
  resolveSuppliedKey(limiter.keyExtractors[localIndex] as KeyExtractor, key) as ResolvedKey;

/**
 * Returns the field `usage` of the command `acquire`. The owner records the cost, because only the owner can
 * tell a settlement from its repeat.
 */
export function getReservationUsage(
  keys: NamedKeys,
  { index, rule, key }: ResolvedRequest,
): ActionByKind<"acquire">["usage"] {
  const located = keys.locate(index);
  const { usage } = located.limiter;
  if (rule.usage !== true || rule.atOnce === true || usage === undefined) return undefined;
  const usageKey = usage.getUsageKey(located.localIndex, resolveKey(located, key).key);
  return { rule: rule.baseRuleName ?? rule.name, key: usageKey, shadow: !keys.isEnforced(index) };
}

/** Records what no settlement will: a rejected reservation, and a concurrency slot. */
export function recordReservation(keys: NamedKeys, request: ResolvedRequest, isAdmitted: boolean): void {
  const { index, rule, key, cost, calendar } = request;
  if (rule.usage !== true || (isAdmitted && rule.atOnce !== true)) return;
  if (keys.decideWithoutOwner(request) !== undefined) return;
  const located = keys.locate(index);
  const { limiter, localIndex } = located;
  const found = resolveKey(located, key);
  const now = epochMs(Date.now());
  limiter.usage?.record(
    localIndex,
    found.key,
    limiter.keyLabels.formatLabel(found.text),
    cost,
    now,
    calendar,
    isAdmitted,
  );
  limiter.flushOutbox(now, keys.background);
}
