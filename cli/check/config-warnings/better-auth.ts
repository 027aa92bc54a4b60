/** Warns before a deploy if the installed Better Auth is too old for the adapter. */
import { dirname } from "node:path";
import { MIN_BETTER_AUTH, OLD_BETTER_AUTH } from "../../../worker/adapters/better-auth-version.ts";
import { findInstalledPackage, readManifest } from "../../config/manifest.ts";
import { isAtLeast } from "../../config/wrangler-version.ts";
import { type CodeAnalysis, getModules } from "../../source/analysis.ts";
import type { Warning } from "../warnings.ts";

export function findBetterAuthWarnings(code: CodeAnalysis): readonly Warning[] {
  const caller = getModules(code).find((module) => /\bcreateBetterAuthStorage\b/.test(module.code));
  const installed = caller && findInstalledPackage(dirname(caller.path), "better-auth");
  const version = installed && readManifest(installed).version;
  if (typeof version !== "string" || isAtLeast(version, MIN_BETTER_AUTH)) {
    return [];
  }
  const text = `${OLD_BETTER_AUTH}, and ${version} is installed. Upgrade it. Otherwise its requests fail`;
  return [{ kind: "better-auth-version", rule: "", field: "", text, at: ["main"] }];
}
