/**
 * Finds cases in which Wrangler deploys a different file from the one that was checked, or ignores a file
 * that has rules.
 */

import { basename, dirname, relative, resolve } from "node:path";
import { listSiblingConfigs } from "../../config/project-files.ts";
import { quotePath } from "../../config/tool.ts";
import { readScopes, type Scope } from "../../config/worker-config.ts";
import { findGeneratedConfig, findIgnoredConfigs, isCfConfig } from "../../config/wrangler-files.ts";
import { findDeployDoubts } from "../../project/deployed-config.ts";
import type { SharedCode } from "../../project/warning-codes.ts";
import { tryReadConfigFile } from "../../project/workers.ts";
import { type CodeAnalysis, findBundledRules } from "../../source/analysis.ts";
import type { Check, Findings } from "../context/check-types.ts";
import type { Located, Warning } from "../context/findings.ts";

/**
 * @param file a Worker's Wrangler configuration
 * @param client the application's configuration, if the Worker is its limiter. The application's build does not include that.
 */
function checkOtherConfigs(file: string, code: CodeAnalysis, client?: string): Findings {
  const { read, unread } = findIgnoredConfigs(file);
  const ignoredWithRules = unread.filter(hasRules);
  const others = unread.filter((other) => !ignoredWithRules.includes(other));
  const warn = (kind: SharedCode, subject: string, text: string): Located<Warning> => ({
    kind,
    rule: "RULES",
    field: "",
    text,
    ...(subject !== file && { file: subject }),
  });
  // Wrangler treats such a file as empty, without a warning.
  const hasUppercaseExtension = /\.(toml|jsonc?)$/i.test(file) && !/\.(toml|jsonc?)$/.test(file);
  const built = client !== undefined || isCfConfig(file) ? undefined : findGeneratedConfig(dirname(file));
  const doubts = findDeployDoubts(client ?? file);
  const hasRulesInCode = findBundledRules(code) !== undefined;
  const siblings = listSiblingConfigs(file).filter((other) => !hasLimiter(other, hasRulesInCode));
  const isDeployable = (other: string): boolean =>
    !NOT_DEPLOYED.test(basename(other)) && hasSameMain(file, other);
  return {
    warnings: [
      ...siblings
        .filter(isDeployable)
        .map((other) =>
          warn(
            "unlimited",
            other,
            `a deploy with this file is not rate limited. Run: npx --no-install onecount init --config ${quotePath(other)}`,
          ),
        ),
      ...(hasUppercaseExtension
        ? [
            warn(
              "unlimited",
              file,
              "Wrangler treats this file as empty, because its extension is not in lower case. Rename it",
            ),
          ]
        : []),
      ...ignoredWithRules.map((other) =>
        warn(
          "unlimited",
          other,
          `these rules are not deployed. Wrangler reads ${read}, unless --config names this file`,
        ),
      ),
      ...doubts
        .filter(({ isUnlimited }) => isUnlimited)
        .map(({ text }) => warn("unlimited", client ?? file, text)),
    ],
    notes: [
      ...doubts.filter(({ isUnlimited }) => !isUnlimited).map(({ text }) => text),
      ...siblings.filter((other) => !isDeployable(other)).map((other) => `${other} has no rate limits`),
      ...others.map((other) => `Wrangler reads ${read}. It reads ${other} only if --config names it`),
      ...(built === undefined || built === resolve(file)
        ? []
        : [
            `Wrangler deploys ${relative("", built)}, which a build generated from this file. Check that file too`,
          ]),
    ],
  };
}

/** A file that cannot be parsed has no effective rules, so it counts as having none. */
const hasRules = (file: string): boolean => readFileScopes(file).some(({ vars }) => vars.RULES !== undefined);

const readFileScopes = (file: string): readonly Scope[] => readScopes(tryReadConfigFile(file)?.config ?? {});

/** Matches the names of examples, and of configurations for tests or local development. */
const NOT_DEPLOYED = /[._-](?:example|sample|template|tests?|e2e|mock|dev|local)[._-]/;

const hasSameMain = (file: string, other: string): boolean => {
  const [main, otherMain] = [file, other].map((path) => tryReadConfigFile(path)?.config.main);
  return typeof main === "string" && typeof otherMain === "string" && resolve(main) === resolve(otherMain);
};

const hasLimiter = (file: string, hasRulesInCode: boolean): boolean =>
  readFileScopes(file).some(
    ({ vars, declared, objects }) =>
      (hasRulesInCode || vars.RULES !== undefined) &&
      (declared.classes.has("KeyOwner") || objects.some(({ name }) => name === "KEY_OWNER")),
  );

export const otherConfigCheck: Check = {
  codes: {},
  run: ({ source, code, scopes, project }) =>
    project === undefined || scopes === undefined
      ? {}
      : checkOtherConfigs(source.file, code, project.isService ? project.site.file : undefined),
};
