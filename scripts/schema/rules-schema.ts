/**
 * The JSON Schema for rules, for use in editors. It validates each field in isolation.
 *
 * The rule check validates the rest: relations between fields (such as a threshold of at most the limit), the
 * ranges of durations, and the syntax of paths and IP addresses. The schema never rejects a rule that the
 * check accepts.
 */
import { ruleSchema } from "../../shared/rules/parsing/rule-fields.ts";
import { RULES_MAX } from "../../shared/rules/parsing/rule-schema.ts";
import { type Schema, toJsonSchema } from "./json-schema.ts";

/**
 * Builds the schema of a rules file or a Wrangler configuration. In a Wrangler configuration, only the rules
 * are validated.
 */
export function buildRulesFileSchema(): Schema {
  const { required = [], ...fields } = toJsonSchema(ruleSchema);
  // A concurrency limit has `hold_max` in place of `window`.
  const rule = {
    type: "object",
    allOf: [{ $ref: "#/definitions/fields" }],
    required: required.filter((name) => name !== "window"),
    anyOf: [{ required: ["window"] }, { required: ["hold_max"] }],
  };
  const list = { type: "array", minItems: 1, maxItems: RULES_MAX, items: { $ref: "#/definitions/rule" } };
  // An entry requires no field, because it may change single fields of a rule in code.
  const table = {
    type: "object",
    maxProperties: RULES_MAX,
    additionalProperties: { $ref: "#/definitions/fields" },
  };
  const rules = { anyOf: [{ $ref: "#/definitions/table" }, list] };
  const vars = {
    type: "object",
    properties: { RULES: { anyOf: [{ $ref: "#/definitions/rules" }, { type: "string" }] } },
  };
  const bundlerRule = { required: ["globs"] };
  return {
    $schema: "http://json-schema.org/draft-07/schema#",
    title: "Rules of Onecount",
    type: "object",
    properties: {
      RULES: { $ref: "#/definitions/rules" },
      rules: {
        description: "The rules; in a Worker's configuration, how its modules are bundled.",
        anyOf: [
          { $ref: "#/definitions/table" },
          { type: "array", items: { if: bundlerRule, else: { $ref: "#/definitions/rule" } } },
        ],
      },
      vars: { $ref: "#/definitions/vars" },
      env: { type: "object", additionalProperties: { properties: { vars: { $ref: "#/definitions/vars" } } } },
    },
    definitions: { vars, rules, table, rule, fields },
  };
}
