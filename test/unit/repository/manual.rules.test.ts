/** Readers copy the documentation's rules and configuration as they are, so each block has to be valid and safe. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { parse as parseScript } from "@babel/parser";
import { Ajv } from "ajv";
import { type ParseError, parse as parseJsonc } from "jsonc-parser";
import { parse as parseToml } from "smol-toml";
import { expect, it } from "vitest";
import { findRuleWarnings } from "../../../cli/check/checks.ts";
import { groupRuleVariants } from "../../../cli/check/context/rule-groups.ts";
import { findCodeBlocks, listPages } from "../../../scripts/markdown.ts";
import { parseLimiterRules } from "../../../shared/rules/parsing/rule-sources.ts";
import { parseRules } from "../../../shared/rules/rule.ts";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));
const read = (file: string): string => readFileSync(join(ROOT, file), "utf8");

const BLOCKS = listPages(ROOT).flatMap((page) =>
  findCodeBlocks(read(page)).map((block) => ({ ...block, location: `${page}:${block.line}` })),
);

const PARSERS: Readonly<Record<string, (code: string) => unknown>> = {
  toml: parseToml,
  json: JSON.parse,
  jsonc(code) {
    const errors: ParseError[] = [];
    const value = parseJsonc(code, errors, { allowTrailingComma: true });
    if (errors.length > 0) {
      throw new Error(`invalid JSON at offset ${errors[0]?.offset}`);
    }
    return value;
  },
};

/** Parses the TOML and JSON blocks. */
const parseBlocks = () =>
  BLOCKS.flatMap(({ language, code, location }) => {
    try {
      const value = PARSERS[language]?.(code);
      return value === undefined ? [] : [{ language, location, value }];
    } catch (error) {
      throw new Error(`${location}: ${error}`);
    }
  });

/** Finds the rules in a Wrangler configuration, a rules file or a bare list. Responses can list rules too, without a window. */
function findRules(value: unknown): unknown[] {
  if (typeof value !== "object" || value === null) {
    return [];
  }
  if (Array.isArray(value)) {
    return value.some((rule) => rule?.name && rule.window) ? [value] : [];
  }
  return Object.entries(value).flatMap(([key, inner]) =>
    key === "RULES" || (key === "rules" && "$schema" in value) ? [inner] : findRules(inner),
  );
}

/** An environment may change single fields of a rule in code. The pages show that for this rule. */
const RULES_IN_CODE = { api: { match: { path: "/api/*" }, limit: 100, window: "1m" } };

it("every code block names a language that the tests know, so that none escapes its check", () => {
  // test/package/samples.test.ts compiles the first two.
  const known = ["ts", "js", ...Object.keys(PARSERS), "sh", "text", "http", "sql", "yaml", "diff"];
  // `npm run api-clients` runs the clients on this page.
  const isApiClient = (location: string, language: string): boolean =>
    location.startsWith("docs/reference/http-api.md:") && ["python", "go"].includes(language);
  const unknown = BLOCKS.filter(
    ({ location, language }) => !known.includes(language) && !isApiClient(location, language),
  );
  expect(unknown.map(({ location, language }) => `${location}: "${language}"`)).toEqual([]);
});

it("every block of rules is valid, and has no warning", () => {
  const results = parseBlocks().flatMap(({ location, value }) =>
    findRules(value).map((raw) => {
      const parsed = "env" in Object(value) ? parseLimiterRules(RULES_IN_CODE, raw) : parseRules(raw);
      if (!parsed.ok) {
        throw new Error(`${location}: ${JSON.stringify(parsed.problems)}`);
      }
      const rules = groupRuleVariants(parsed.rules);
      return [rules.map(({ name }) => name).join(), ...findRuleWarnings(rules).map(({ kind }) => kind)];
    }),
  );
  expect(results.length).toBeGreaterThan(6);
  expect(results.filter(([, ...kinds]) => kinds.length > 0)).toEqual([]);
});

interface SyntaxNode {
  readonly key?: { readonly name?: string; readonly value?: string };
  readonly value?: SyntaxNode;
  readonly properties?: readonly SyntaxNode[];
}

const getKey = ({ key }: SyntaxNode): string | undefined => key?.name ?? key?.value;

/** Returns the names of the rules in a syntax tree that have no `match`. */
function findUnmatchedRules(node: unknown): string[] {
  if (typeof node !== "object" || node === null) {
    return [];
  }
  const fields = (node as SyntaxNode).value?.properties?.map(getKey) ?? [];
  if (!fields.includes("limit") || !(fields.includes("window") || fields.includes("hold_max"))) {
    return Object.values(node).flatMap(findUnmatchedRules);
  }
  // A spread has no key, and supplies the fields that several rules share.
  return fields.includes("match") || fields.includes(undefined) ? [] : [String(getKey(node))];
}

// A limiter's only rule applies to every request if it has no `match`, and any rule can become the only one.
it("every sample of a rule says `match` or `match: false`", () => {
  const inCode = BLOCKS.filter(
    ({ language, code }) => /^[jt]s$/.test(language) && /\b(window|hold_max):/.test(code),
  ).flatMap(({ code, location }) => {
    const tree = parseScript(code, { sourceType: "module", plugins: ["typescript"], errorRecovery: true });
    return findUnmatchedRules(tree.program).map((name) => `${location}: ${name}`);
  });
  const inVariables = parseBlocks().flatMap(({ location, value }) =>
    findRules(value)
      .flatMap((rules) => Object.entries<object>(Object(rules)))
      .filter(([, rule]) => ("window" in rule || "hold_max" in rule) && !("match" in rule))
      .map(([name]) => `${location}: ${name}`),
  );
  expect([...inCode, ...inVariables]).toEqual([]);
});

it("every block of Wrangler configuration matches Wrangler's schema", () => {
  const schema = JSON.parse(read("node_modules/wrangler/config-schema.json"));
  // The schema's root lets unknown fields pass, and this definition does not.
  const { definitions } = schema;
  const ajv = new Ajv({ strict: false, validateFormats: false, code: { optimize: false } });
  const validate = ajv.compile({ definitions, $ref: "#/definitions/RawConfig" });
  const configurations = parseBlocks().filter(({ language }) => language !== "json");
  expect(configurations.length).toBeGreaterThan(10);
  const problems = configurations.flatMap(({ location, value }) =>
    validate(value) ? [] : [`${location}: ${ajv.errorsText(validate.errors)}`],
  );
  expect(problems).toEqual([]);
});
