/**
 * The validator for rules, messages, rows and API calls. Import it as `v`.
 *
 * It is the subset of valibot's API that a Worker needs, with the same results. valibot itself is not used in a
 * Worker, because every new isolate would have to parse it and build its larger schemas. This version
 * has no error messages, because each caller writes its own from an issue's path.
 *
 * The properties `kind`, `type`, `entries` and so on also have valibot's names. The generators of the JSON Schema
 * and of the OpenAPI document read them. test/unit/validator.test.ts compares the two libraries on random input.
 */
export * from "./actions.ts";
export * from "./containers.ts";
export * from "./parse.ts";
export * from "./values.ts";
