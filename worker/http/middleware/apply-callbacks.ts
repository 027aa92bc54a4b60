/**
 * Applies the results of the application's callbacks to the rules that match a request: a key, a plan, a
 * numeric limit, an anchor, a cost, a refusal, or that the rule does not apply.
 */

import type { RequestLimit } from "../../../shared/protocol/limit.ts";
import { isInUnknownHeader } from "../../../shared/request/preflight.ts";
import type { ParsedRequest } from "../../../shared/rules/keys/parsed-request.ts";
import { formatCustomKey, type KeyExtractor } from "../../../shared/rules/keys/request-key.ts";
import { resolveSuppliedKey } from "../../../shared/rules/keys/supplied-key.ts";
import { getConfiguredName, type Rule } from "../../../shared/rules/rule.ts";
import type { RuleSet } from "../../../shared/rules/rule-set.ts";
import type { Limiter } from "../../engine/limiter.ts";
import { getHandles, type RuleHandle } from "../../engine/rule-handle.ts";
import { filterByName, findPlanRule, findRuleForLimit } from "../../operations/rule-names.ts";
import { REFUSE } from "../small-body.ts";
import { type CallbackResults, COST_FAILED, type RequestCallbacks } from "./callbacks.ts";
import { andThen, settleAll } from "./maybe-promise.ts";
import { getMatcher, type RuleSelection } from "./rule-selection.ts";

/** One request in one middleware. */
interface RequestScope {
  readonly limiter: Limiter;
  readonly callbacks: RequestCallbacks;
  readonly parsedRequest: ParsedRequest;
}

/**
 * Calls the callbacks, stores their results in `parsedRequest`, and returns the rules that then decide the request.
 * @param set the rules of the selection that match the request
 */
export function applyCallbacks(
  scope: RequestScope,
  set: RuleSet,
  selection: RuleSelection,
): RuleSet | Promise<RuleSet> {
  const { limiter, callbacks, parsedRequest } = scope;
  const { refusedBy } = set;
  if (refusedBy === undefined) {
    const pending = settleAll(
      set.indexes.map((index) => callbacks.invokeForRule(limiter.rules[index] as Rule)),
    );
    return andThen(pending, (allResults) => applyResults(scope, set, allResults));
  }

  // A rule refuses the request. That stands unless a callback skips the rule.
  return andThen(callbacks.invokeForRule(refusedBy), ({ isSkipped }) => {
    if (isSkipped !== true) {
      return set;
    }

    // Match again without the skipped rule. A set records only its first refusal, so another rule may still refuse the
    // request.
    const rest = { ...selection, skipped: [...selection.skipped, getConfiguredName(refusedBy)] };
    const match = getMatcher(limiter, rest);
    return applyCallbacks(
      scope,
      match(parsedRequest.attributes, parsedRequest.client, limiter.isNetworkBanned),
      rest,
    );
  });
}

/** @param allResults one for each rule of the set */
function applyResults(scope: RequestScope, set: RuleSet, allResults: readonly CallbackResults[]): RuleSet {
  const { limiter, parsedRequest } = scope;
  if (parsedRequest.isPreflight && hasCredentialAsKey(scope, set, allResults)) {
    parsedRequest.attributes.hasCredentials = true;
  }

  const indexes: number[] = [];
  let refused = set;
  for (const [position, results] of allResults.entries()) {
    if (results.isSkipped === true) {
      continue;
    }
    const index = supplyValues(scope, set.indexes[position] as number, results);
    if (!indexes.includes(index)) {
      indexes.push(index);
    }
    // Never refuse a CORS preflight, which has neither body nor credentials. That would block the actual request.
    if (!parsedRequest.isPreflight) {
      refused = addRefusal(refused, index, results, parsedRequest);
    }
  }

  if (refused.refusedBy !== undefined) {
    return refused;
  }
  // The plans of a rule are adjacent, so the indexes are still sorted.
  const isSame = set.indexes.every((index, position) => index === indexes[position]);
  return isSame ? set : limiter.noRules.withRules(indexes);
}

/** True if an enforced rule has got its key from a header that no browser's preflight has. */
function hasCredentialAsKey(
  scope: RequestScope,
  set: RuleSet,
  allResults: readonly CallbackResults[],
): boolean {
  return set.indexes.some((index, position) => {
    const key = getCustomKey(scope, index, allResults[position] as CallbackResults);
    const isEnforced = set.enforced.includes(scope.limiter.rules[index] as Rule);
    return isEnforced && key !== undefined && isInUnknownHeader(key, scope.parsedRequest.attributes);
  });
}

/** Returns `undefined` if the rule's own key applies. */
function getCustomKey(
  { limiter, parsedRequest }: RequestScope,
  index: number,
  { key }: CallbackResults,
): string | undefined {
  if (!key || key === REFUSE) {
    return undefined;
  }

  // A key that names the client whom the rule's own `key` selects shares that counter. Only the client's own IP address
  // does so. Otherwise a user named "203.0.113.9" could spend that address's quota.
  const extractor = limiter.keyExtractors[index] as KeyExtractor;
  const text = resolveSuppliedKey(extractor, key)?.text ?? "";
  const { attributes, client } = parsedRequest;
  const isOwnKey = !text.startsWith("key=") && text === extractor.getKeyText(attributes, client);
  return isOwnKey ? undefined : key;
}

/** Selects the client's plan, and stores the callbacks' results under it. Returns the plan's rule index. */
function supplyValues(scope: RequestScope, matched: number, results: CallbackResults): number {
  const { limiter, callbacks, parsedRequest } = scope;
  const rule = limiter.rules[matched] as Rule;
  const key = getCustomKey(scope, matched, results);

  const keepsPlan = results.unknown === "plan" && rule.plan !== undefined;
  const index = keepsPlan
    ? limiter.clients.findLastPlan(matched, key ? formatCustomKey(key) : parsedRequest.getKey(matched))
    : findPlanIndex(limiter, matched, results);
  const limit = keepsPlan ? "stored" : getRequestLimit(results, parsedRequest.isPreflight);

  parsedRequest.supply(index, {
    key,
    limit,
    cost: results.cost === COST_FAILED ? undefined : results.cost,
    calendar: results.calendar,
    identifiesCustomer:
      parsedRequest.isPreflight && (limit !== "rule" || callbacks.identifiesCustomers(rule)),
  });
  return index;
}

function getRequestLimit({ limit, unknown }: CallbackResults, isPreflight: boolean): RequestLimit {
  if (limit === undefined || unknown !== undefined) {
    return "unknown";
  }
  // Use the rule's limit, because a limit of 0 for anonymous clients must not reject a customer's preflight.
  if (limit === 0 && isPreflight) {
    return "rule";
  }
  return typeof limit === "number" ? limit : "rule";
}

function addRefusal(
  set: RuleSet,
  index: number,
  { key, cost }: CallbackResults,
  request: ParsedRequest,
): RuleSet {
  if (key === REFUSE) {
    return set.withRejection(index);
  }
  return cost === COST_FAILED && !request.isLifted(index) ? set.withUnknownCost(index) : set;
}

/** Returns the index of the plan that the callbacks select. */
function findPlanIndex(limiter: Limiter, index: number, { limit, plan }: CallbackResults): number {
  const rule = limiter.rules[index] as Rule;
  if (rule.plan === undefined || limit === undefined || limit === null) {
    return index;
  }

  const handles = getHandles(limiter);
  const variants = filterByName(handles, rule.name) as [RuleHandle, ...RuleHandle[]];
  const findPlan = (): RuleHandle =>
    plan == null ? (handles[index] as RuleHandle) : findPlanRule(variants, plan);
  return (typeof limit === "string" ? findPlan() : findRuleForLimit(variants, findPlan)).index;
}
