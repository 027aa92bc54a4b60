/** This has a file of its own, so that the Durable Objects can use it without the validator. */
import type { Rule } from "./rule-types.ts";

/**
 * True if a rule rejects requests and reports its quota to clients. Shadow rules and rules with
 * `action.kind = "tag"` do neither, and no rule does if the variable ENFORCE is off.
 */
export const isEnforced = ({
  mode,
  action,
  enforceOff,
}: Pick<Rule, "mode" | "action" | "enforceOff">): boolean =>
  mode === "enforce" && action.kind === "deny" && enforceOff !== true;
