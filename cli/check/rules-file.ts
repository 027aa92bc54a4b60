/**
 * `npm run rules`: converts a TOML rules file to the JSON file that the Worker bundles. It is for rules that
 * no longer fit in a variable.
 */
import { writeFileSync } from "node:fs";
import type { ProblemPath } from "../../shared/rules/parsing/rule-problem.ts";
import { extractRules } from "../../shared/rules/parsing/rules-text.ts";
import { formatProblem, parseRules } from "../../shared/rules/rule.ts";
import { type ConfigFile, readConfigFile } from "../config/config-file.ts";
import { formatCount } from "../terminal/columns.ts";
import { fail, formatFileError, parseOptions, runCli } from "../terminal/run.ts";
import { toConfiguredPath } from "./context/rule-sets.ts";

const HELP = `Usage: npm run rules -- [FILE.toml] [FILE.json]

Convert the [rules.NAME] tables of a TOML file (default: rules.toml) to the JSON file that the Worker bundles (default:
rules.json). Nothing is written unless every rule is valid. To run it on every deploy, add:

  [build]
  command = "npm run rules"

Options:
  --help   Show this help

Exit code: 0 if the file was written, otherwise 1.`;

/** Formats the `FILE:LINE:COLUMN: ` prefix of a problem. */
function formatLocationPrefix(source: ConfigFile, rules: unknown, at: ProblemPath): string {
  const position = source.findPosition([source.rulesIn ?? "rules", ...toConfiguredPath(rules, at)]);
  return position === undefined ? `${source.file}: ` : `${source.file}:${position.line}:${position.column}: `;
}

await runCli(() => {
  const { positionals } = parseOptions({}, HELP, 2);
  const [from = "rules.toml", to = "rules.json"] = positionals;
  const source = readConfigFile(from);
  const rules = extractRules(source.config);
  const parsed = parseRules(rules);
  if (!parsed.ok) {
    for (const problem of parsed.problems) {
      console.error(formatLocationPrefix(source, rules, problem.at) + formatProblem(problem));
    }
    fail(`${from}: ${formatCount(parsed.problems.length, "problem")}`);
  }
  try {
    writeFileSync(to, `${JSON.stringify({ rules }, undefined, 2)}\n`);
  } catch (error) {
    fail(formatFileError(to, error));
  }
  console.log(`${to}: ${formatCount(Object.keys(Object(rules)).length, "rule")} from ${from}`);
  return 0;
});
