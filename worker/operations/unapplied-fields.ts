/** Logs the fields of a rule that cannot apply to a call. */

import { CUSTOM_PREFIX } from "../../shared/rules/keys/request-key.ts";
import { findPlanSource } from "../../shared/rules/lists/allow-deny.ts";
import { type CallShape, listUnappliedFields } from "../../shared/rules/unapplied-fields.ts";
import type { Call } from "./call.ts";
import { warnOnce } from "./call-warnings.ts";
import type { Counter } from "./counter.ts";

/** Returns the first problem. */
export function reportUnappliedFields(
  method: CallShape["method"],
  call: Call,
  counter: Counter,
): string | undefined {
  const { rule } = counter;
  const shape = {
    method,
    hasPlan: !rule.plan || (call.plan ?? call.limit ?? findPlanSource(counter)) !== undefined,
    hasCost: call.cost !== undefined,
    hasRequest: call.requester?.attributes !== undefined,
    hasCustomKey: rule.key[0] === "all" && counter.resolved.text.startsWith(CUSTOM_PREFIX),
  };
  const fields = listUnappliedFields(rule, shape);
  for (const { problem } of fields) {
    warnOnce("ineffective-call", rule, problem);
  }
  return fields[0]?.problem;
}
