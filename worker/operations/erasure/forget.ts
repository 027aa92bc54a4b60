/** The operation `forget` in code, which erases one rule's client. Operators have `ClientSearch.forget`. */
import { PREFLIGHT_PREFIXES } from "../../../shared/rules/keys/request-key.ts";
import { findUngroupedKey, type ResolvedKey } from "../../../shared/rules/keys/supplied-key.ts";
import type { RuleHandle } from "../../engine/rule-handle.ts";
import type { Call, Scope } from "../call.ts";
import { lookUp } from "../counter.ts";
import { listCandidates } from "../keys/candidates.ts";
import { eraseClient } from "./erase.ts";
import type { ForgetResult } from "./erasure-types.ts";
import { belongsToRule, planErasure } from "./targets.ts";

/** The rules of a limiter, to which the windows that any isolate has used can be added. */
interface RuleSource {
  readonly handles: readonly RuleHandle[];
  addAllWindows(): Promise<readonly string[]>;
}

/** The key means what it means in `limit`. Otherwise a user named `key=bob` could have bob erased. */
export async function forget(scope: Scope, call: Call, source: RuleSource): Promise<ForgetResult> {
  const candidates = listCandidates(scope, call);
  const [{ handle: own, isMisleading }] = candidates;
  const ungrouped = findUngroupedKey(own.extractor, call.key);
  const counted = candidates.map(({ resolved }) => resolved);
  const others = [
    ...(ungrouped === undefined ? [] : [ungrouped]),
    ...PREFLIGHT_PREFIXES.flatMap((prefix) => counted.map(({ text }) => prefix + text)),
  ].flatMap((text) => lookUp(own, text)?.resolved ?? []);
  // Only calls specify a window, and they are never preflights.
  const resolveKeys = ({ rule }: RuleHandle): readonly ResolvedKey[] =>
    rule.baseRuleName === undefined ? [...counted, ...others] : counted;

  const hasManyWindows = (await source.addAllWindows()).includes(call.rule);
  const handles = source.handles.filter(({ rule }) => belongsToRule(rule, call.rule));
  const plan = await planErasure(handles, scope.background, resolveKeys);
  const found = await eraseClient(scope.env, plan);

  const complete = !isMisleading && !hasManyWindows && plan.omitted.length === 0;
  return { found, complete, unreached: complete ? [] : [{ rule: call.rule, key: own.rule.key }] };
}
