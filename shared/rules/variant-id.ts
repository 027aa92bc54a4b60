import type { Rule } from "./rule.ts";
import { versionHash } from "./rule-versions.ts";

/**
 * Returns 16 hex digits that identify one plan of a rule, for what is kept per plan: temporary changes and metrics. This is the
 * rule's version, unless its plans share that.
 */
export const getVariantId = ({ version, sharesId, plan }: Rule): string =>
  sharesId === true ? versionHash(JSON.stringify([version, plan?.name, plan?.like])) : version;
