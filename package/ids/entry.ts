/** Writes the entries of RULE_IDS, which shared/rules/rule-ids.ts reads. */
import type { RuleIdEntry } from "../../shared/rules/rule-ids.ts";

/** `2027-01-01T00:00:00Z`. */
export const formatTime = (time: number): string => new Date(time).toISOString().replace(/\.\d+/, "");

/** The entry as it is written in RULE_IDS. */
export function formatEntry({ version, shape, plans, mergeAt }: RuleIdEntry): unknown {
  const id = `${version}.${shape}`;
  if (plans.size === 0) return id;
  return {
    id,
    plans: Object.fromEntries(plans),
    ...(mergeAt !== undefined && { merge_at: formatTime(mergeAt) }),
  };
}
