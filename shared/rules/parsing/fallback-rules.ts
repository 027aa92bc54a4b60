/**
 * Replaces the rules that the parser has skipped, so that their requests are treated as in an outage. A replacement rests
 * on a guess, so it never reaches an owner, where it could change the client's real counter.
 *
 * - If the rule is valid once its misspelled field names are corrected, each isolate counts alone.
 * - Otherwise nothing is counted, because a wrong key or limit could reject a client that is under its limit. Only
 *   `on_failure = "closed"` then rejects the rule's requests.
 */
import * as v from "valibot";
import { findNearestWord } from "../../nearest.ts";
import { parseRuleTable, type Rule } from "../rule.ts";
import { withoutOwners } from "../without-owners.ts";
import type { FieldTable } from "./field.ts";
import { RULE_FIELDS } from "./rule-fields.ts";
import { findUnknownFields } from "./rule-problem.ts";
import { isTable, LIMIT_MAX, VARIANTS_MAX } from "./rule-schema.ts";
import { getDefinition, type RawRule, type RuleTable } from "./rule-table.ts";

export interface RulesWithTable {
  readonly rules: readonly Rule[];
  /** The fields of the rules as they are written. */
  readonly table: RuleTable;
}

/** @param skippedRules the names of the rules that are in `parsed.table`, but not in `parsed.rules` */
export function addFallbackRules(parsed: RulesWithTable, skippedRules: readonly string[]): RulesWithTable {
  let { rules, table } = parsed;
  for (const name of skippedRules.filter((skipped) => Object.hasOwn(table, skipped))) {
    const corrected = correctNames(getDefinition(table, name) ?? {}, RULE_FIELDS);
    for (const definition of [corrected, toUncounted(corrected)]) {
      const variants = parseRuleTable({ [name]: definition }).rules;
      if (variants.length > 0 && rules.length + variants.length <= VARIANTS_MAX) {
        rules = [...rules, ...variants.map((rule) => withoutOwners(rule))];
        table = { ...table, [name]: definition };
        break;
      }
    }
  }
  return { rules, table };
}

/** Renames each unknown field to the most similar field that is not set. */
function correctNames(table: RawRule, fields: FieldTable): RawRule {
  const unset = Object.keys(fields).filter((name) => !Object.hasOwn(table, name));
  return Object.fromEntries(
    Object.entries(table).map(([written, value]) => {
      const name = Object.hasOwn(fields, written) ? written : (findNearestWord(written, unset) ?? written);
      const { fields: nested, allowsOtherNames } = fields[name] ?? {};
      return [name, nested && !allowsOtherNames && isTable(value) ? correctNames(value, nested) : value];
    }),
  );
}

/** Returns a rule for the same requests that has no effective limit. It covers only calls if its requests are unknown. */
function toUncounted(definition: RawRule): RawRule {
  const { match, mode = "enforce", allow, action, on_failure } = definition;
  const unknownFields = findUnknownFields({ ...definition }, "");
  // Without `match`, a limiter's only rule covers all requests. An unknown field may have been meant as its `match`.
  const hasKnownRequests =
    match === undefined
      ? unknownFields.length === 0
      : v.is(RULE_FIELDS.match, match) && !unknownFields.some(({ at }) => at[0] === "match");
  const failsClosed = on_failure === "closed" && mode === "enforce";

  return {
    match: hasKnownRequests ? match : false,
    limit: LIMIT_MAX,
    window: "1m",
    // A shadow rule reports no quota to clients.
    mode: failsClosed ? "enforce" : "shadow",
    allow,
    action: v.is(RULE_FIELDS.action, action) ? action : undefined,
    on_failure: failsClosed ? "closed" : "open",
  };
}
