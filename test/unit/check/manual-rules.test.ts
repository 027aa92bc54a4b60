/** The rules that the manual shows are copied as they stand: a client must not get round them by a choice of its own. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "smol-toml";
import { expect, it } from "vitest";
import { findRuleWarnings } from "../../../cli/check/warnings.ts";
import { groupRuleVariants } from "../../../shared/rules/check/rule-groups.ts";
import { parseRules } from "../../../shared/rules/rule.ts";

const ROOT = new URL("../../..", import.meta.url).pathname;
const DOCS = readdirSync(join(ROOT, "docs"), { recursive: true, encoding: "utf8" });
const PAGES = ["README.md", ...DOCS.filter((file) => file.endsWith(".md")).map((file) => `docs/${file}`)];

/** What the check says of each block of rules, by itself. */
const said = PAGES.flatMap((page) => {
  const text = readFileSync(join(ROOT, page), "utf8");
  const blocks = Array.from(text.matchAll(/^```toml\n(.*?)^```$/gms), ([, code = ""]) => code);
  return blocks
    .filter((code) => code.includes("[[vars.RULES]]"))
    .map((code) => {
      const parsed = parseRules((parse(code) as { vars: { RULES: unknown } }).vars.RULES);
      if (!parsed.ok) throw new Error(`${page}: ${JSON.stringify(parsed.problems)}`);
      const rules = groupRuleVariants(parsed.rules);
      return [rules.map(({ name }) => name).join(), ...findRuleWarnings(rules).map(({ kind }) => kind)];
    });
});

it("a block of rules has no warning but that which its page explains", () => {
  expect(said.length).toBeGreaterThan(6);
  expect(said.filter(([, ...kinds]) => kinds.length > 0)).toEqual([["api,api-address", "plan-by-header"]]);
});
