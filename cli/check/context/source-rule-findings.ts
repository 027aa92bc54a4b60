/** The warnings and problems that concern where a Worker's rules are defined. */
import { quote } from "../../../shared/quote.ts";
import type { ConfigFile } from "../../config/config-file.ts";
import { formatTomlKey } from "../../config/edit/toml-text.ts";
import type { Position } from "../../config/positions.ts";
import type { CodeAnalysis } from "../../source/analysis.ts";

export const describeBundle = (file: string): string =>
  `rules in code were not checked, because ${file} is the output of a build. Check a configuration whose "main" is your source, or check the running Worker with --url`;

/** Returns the text and the position of a warning for each value that is not a constant. */
export const describeUnreadableRules = (
  { sourceRules }: CodeAnalysis,
  format: ConfigFile["format"],
): readonly (Partial<Position> & { readonly file: string; readonly text: string })[] =>
  (sourceRules?.unreadable ?? []).map(({ rule, ...position }) => {
    const subject = rule === undefined ? "rules in this code were" : `the rule ${quote(rule)} was`;
    const advice =
      sourceRules?.limiters !== undefined
        ? `Write a constant here. To change a limit in one environment, add it to that environment's RULES: ${formatLimitEntry(rule ?? "api", format)}`
        : "Use constants, or check the running Worker with --url";
    return {
      ...position,
      text: `${subject} not checked, because a value is known only at run time. ${advice}`,
    };
  });

const formatLimitEntry = (rule: string, format: ConfigFile["format"]): string =>
  format === "toml"
    ? `[env.staging.vars.RULES.${formatTomlKey(rule)}] with limit = 1000`
    : format === "cf"
      ? `RULES: bindings.json({ ${JSON.stringify(rule)}: { limit: 1000 } })`
      : `"vars": { "RULES": { ${JSON.stringify(rule)}: { "limit": 1000 } } }`;
