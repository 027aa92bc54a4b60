import type { Rule } from "../rule.ts";
import { hashVersion } from "./rule-versions.ts";

/**
 * Returns 16 hex digits that identify one plan of a rule. Temporary changes and metrics use it, because they
 * are kept per plan. It equals the rule's version, unless the rule's plans share that version.
 */
export const getVariantId = ({ ruleId, sharesId, plan }: Rule): string =>
  sharesId === true ? hashVersion(JSON.stringify([ruleId, plan?.name, plan?.like])) : ruleId;
