/** Warns about queues that cannot notice that a client has disconnected. */

import { isEnforced } from "../../../shared/rules/rule.ts";
import type { Deployment } from "../../config/deployments.ts";
import type { Scope } from "../../config/worker-config.ts";
import type { Warning } from "../warnings.ts";
import type { RuleWithPlans } from "./rule-groups.ts";

const FLAG = "enable_request_signal";
/** From this compatibility date on, the flag is the default. */
const DEFAULT_SINCE = "2026-11-17";

const hasSignal = ({ compatibilityDate: date, compatibilityFlags: flags }: Scope): boolean =>
  flags.includes(FLAG) ||
  (typeof date === "string" && date >= DEFAULT_SINCE && !flags.includes("disable_request_signal"));

/**
 * The paths of the warnings start with the rule's index.
 * @param scope `undefined` for a standalone rules file
 * @param file the configuration of `scope`, if it is not the one that has the rules
 */
export function findSignalWarnings(
  rules: readonly RuleWithPlans[],
  scope: Deployment | undefined,
  file?: string,
): readonly Warning[] {
  if (scope === undefined || hasSignal(scope)) {
    return [];
  }
  const text = `without the compatibility flag ${FLAG}, a queued request is still served after its client has disconnected, and delays the clients behind it. Add "${FLAG}" to ${scope.tool.setting("compatibility_flags")}${file === undefined ? "" : ` in ${file}`}`;
  return rules
    .filter(({ rules: [rule] }) => rule.waitMax !== undefined && isEnforced(rule))
    .map(({ name, at }) => ({
      kind: "wait-without-signal",
      rule: name,
      field: "over",
      text,
      at: [at, "over"],
    }));
}
