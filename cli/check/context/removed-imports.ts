/**
 * Reports the middlewares of version 0.10.0 that took a list of rules. The bundler only says that the export is missing,
 * and a user who then rewrites the list loses its counters and bans.
 */
import { relative } from "node:path";
import { type CodeAnalysis, getModules } from "../../source/analysis.ts";
import { listPackageImports } from "../../source/package-imports.ts";
import type { SourceRules } from "../../source/types.ts";
import { VARS } from "./variables.ts";

const REMOVED_NAMES = ["withRateLimit", "rateLimiter", "messageLimiter"];

const EXPECTED =
  "createLimiter. First follow docs/upgrading.md in the package. Otherwise rules that are a list lose their counters and bans";

export const findRemovedImports = (code: CodeAnalysis): SourceRules["problems"] =>
  getModules(code)
    .flatMap(listPackageImports)
    .filter(({ name }) => REMOVED_NAMES.includes(name))
    .map(({ name, path }) => {
      const { line = 1, column = 0 } = path.node.loc?.start ?? {};
      const location = { file: relative("", path.module), line, column: column + 1 };
      // Like a variable, an import belongs to no rule.
      return {
        rule: VARS,
        field: "import",
        found: `${name}, which was removed`,
        allowed: EXPECTED,
        ...location,
      };
    });
