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

/** The validator sees `limits` after the default of `by` has been added. Users may leave that field out. */
function makeSelectorOptional({ required = [], minProperties, maxProperties, ...limits }: Schema): Schema {
  const withSelector = { required, minProperties, maxProperties };
  const withoutSelector = {
    not: { required },
    minProperties: Number(minProperties) - 1,
    maxProperties: Number(maxProperties) - 1,
  };
  return { ...limits, anyOf: [withSelector, withoutSelector] };
}

/**
 * Builds the schema of a rules file or a Wrangler configuration. In a Wrangler configuration, only the rules
 * are validated.
 */
export function buildRulesFileSchema(): Schema {
  // An entry requires no field, because it may change single fields of a rule in code.
  const { required: _required, ...rule } = toJsonSchema(ruleSchema);
  const limits = makeSelectorOptional(rule.properties?.limits ?? {});
  const fields = { ...rule, properties: { ...rule.properties, limits } };

  const rules = {
    type: "object",
    maxProperties: RULES_MAX,
    propertyNames: { $ref: "#/definitions/fields/properties/name" },
    additionalProperties: { $ref: "#/definitions/fields" },
  };
  const vars = {
    type: "object",
    properties: { RULES: { anyOf: [{ $ref: "#/definitions/rules" }, { type: "string" }] } },
  };
  const bundlerRules = { type: "array", items: { type: "object", required: ["globs"] } };
  return {
    $schema: "http://json-schema.org/draft-07/schema#",
    title: "Rules of Onecount",
    type: "object",
    properties: {
      RULES: { $ref: "#/definitions/rules" },
      rules: {
        description: "The rules; in a Worker's configuration, how its modules are bundled.",
        anyOf: [{ $ref: "#/definitions/rules" }, bundlerRules],
      },
      vars: { $ref: "#/definitions/vars" },
      env: { type: "object", additionalProperties: { properties: { vars: { $ref: "#/definitions/vars" } } } },
    },
    definitions: { vars, rules, fields },
  };
}
