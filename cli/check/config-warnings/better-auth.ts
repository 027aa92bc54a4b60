/** Warns before a deploy if the installed Better Auth is too old for the adapter. */
import { dirname } from "node:path";
import { MIN_BETTER_AUTH, OLD_BETTER_AUTH } from "../../../worker/adapters/better-auth-version.ts";
import { findInstalledPackage, readManifest } from "../../config/manifest.ts";
import { isAtLeast } from "../../config/wrangler-version.ts";
import { type CodeAnalysis, getModules } from "../../source/analysis.ts";
import type { Check } from "../context/check-types.ts";
import type { Warning } from "../context/findings.ts";

type Code = "better-auth-version";

function findBetterAuthWarnings(code: CodeAnalysis): readonly Warning<Code>[] {
  const caller = getModules(code).find((module) => /\bcreateBetterAuthStorage\b/.test(module.code));
  const installed = caller && findInstalledPackage(dirname(caller.path), "better-auth");
  const version = installed && readManifest(installed).version;
  if (typeof version !== "string" || isAtLeast(version, MIN_BETTER_AUTH)) {
    return [];
  }
  const text = `${OLD_BETTER_AUTH}, and ${version} is installed. Upgrade it. Otherwise its requests fail`;
  return [{ kind: "better-auth-version", rule: "", field: "", text, at: ["main"] }];
}

export const betterAuthCheck: Check<Code> = {
  codes: {
    "better-auth-version": { topic: "setup", help: "Upgrade Better Auth." },
  },
  run: ({ code }) => ({ warnings: findBetterAuthWarnings(code) }),
};
