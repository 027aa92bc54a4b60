/**
 * Finds cases in which Wrangler deploys a different file from the one that was checked, or ignores a file
 * that has rules.
 */
import { dirname, relative, resolve } from "node:path";
import { findCfConfig, findGeneratedConfig, findIgnoredConfigs } from "../terminal/wrangler-files.ts";
import type { CheckReport } from "./check.ts";
import { readSource } from "./source.ts";
import { UNCHECKED, UNLIMITED } from "./unlimited.ts";
import { readScopes } from "./worker-config.ts";

type WarningsAndNotes = Pick<CheckReport, "warnings" | "notes">;

/** @param file a Worker's Wrangler configuration */
export function checkOtherConfigs(file: string): WarningsAndNotes {
  const { read, unread } = findIgnoredConfigs(file);
  const ignoredWithRules = unread.filter(hasRules);
  const others = unread.filter((other) => !ignoredWithRules.includes(other));
  const warn = (kind: string, subject: string, text: string): WarningsAndNotes["warnings"][number] => ({
    ...{ kind, rule: "RULES", field: "", text },
    ...(subject !== file && { file: subject }),
  });
  // Wrangler treats such a file as empty, without a warning.
  const hasUppercaseExtension = /\.(toml|jsonc?)$/i.test(file) && !/\.(toml|jsonc?)$/.test(file);
  const program = findCfConfig(dirname(file));
  const built = findGeneratedConfig(dirname(file));
  return {
    warnings: [
      ...(hasUppercaseExtension
        ? [
            warn(
              UNLIMITED,
              file,
              "wrangler takes this file for empty, for it reads names that end in small letters alone; rename it",
            ),
          ]
        : []),
      ...ignoredWithRules.map((other) =>
        warn(
          UNLIMITED,
          other,
          `nobody reads the rules here: wrangler reads ${read}, unless --config names this file`,
        ),
      ),
      ...(program === undefined
        ? []
        : [
            warn(
              UNCHECKED,
              program,
              "it is a program, which the check cannot read: what it deploys was not checked",
            ),
          ]),
    ],
    notes: [
      ...others.map((other) => `wrangler reads ${read}; ${other} counts only where --config names it`),
      ...(built === undefined || built === resolve(file)
        ? []
        : [`wrangler deploys ${relative("", built)}, which a build made of this; check that as well`]),
    ],
  };
}

/** A file that cannot be parsed has no effective rules, so it counts as having none. */
function hasRules(file: string): boolean {
  try {
    return readScopes(readSource(file).config).some(({ vars }) => vars.RULES !== undefined);
  } catch {
    return false;
  }
}
