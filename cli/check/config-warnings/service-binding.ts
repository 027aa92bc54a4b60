/** Checks an application against the limiter that it calls through a service binding. */
import { dirname, relative } from "node:path";
import { quote } from "../../../shared/quote.ts";
import { getConfiguredName } from "../../../shared/rules/rule.ts";
import type { ConfigFile } from "../../config/config-file.ts";
import { LIMITER_ENTRYPOINT, readScopes, type Scope } from "../../config/worker-config.ts";
import { analyzeCode, type CodeAnalysis, getModules } from "../../source/analysis.ts";
import type { SourceModule } from "../../source/module.ts";
import { ModuleGraph } from "../../source/module-graph.ts";
import { getChild, getChildren, getName, type NodePath, unwrap } from "../../syntax/syntax.ts";
import type { CheckReport } from "../check.ts";

type Warnings = CheckReport["warnings"];

export const exportsEntrypoint = (code: CodeAnalysis): boolean =>
  getModules(code).some((module) => /\bexport\s*\*|\bexport\b[^;]*\bRateLimiter\b/.test(module.code));

export const servesClient = (code: CodeAnalysis): boolean =>
  getModules(code).some((module) => /\bserveLimiter\b/.test(module.code));

export const CLIENT_ADVICE =
  "export serveLimiter(limiter) as RateLimiter, and use connectLimiter. See docs/guides/other-setups.md#the-limiter-in-its-own-worker";

export const USES_CLIENT = /\bconnectLimiter\b/;

/** From this compatibility date, an error keeps its own properties across RPC. */
const ERROR_CODES_SINCE = "2026-04-21";

const ERROR_CODE = /["'`](?:bad-request|unknown-rule|invalid-config)["'`]/;

export const losesErrorCodes = ({ compatibilityDate: date, compatibilityFlags: flags }: Scope): boolean =>
  flags.includes("legacy_error_serialization") ||
  (typeof date === "string" && date < ERROR_CODES_SINCE && !flags.includes("enhanced_error_serialization"));

export interface CheckedLimiter {
  readonly source: ConfigFile;
  readonly code: CodeAnalysis;
  readonly report: CheckReport;
}

/** @param env the only environment to check */
export function findServiceWarnings(
  site: ConfigFile,
  { source, code, report }: CheckedLimiter,
  env: string | undefined,
): Warnings {
  const scopes = readScopes(site.config);
  const [binding = ""] = scopes.flatMap(({ limiterService }) => limiterService?.binding ?? []);
  const warn = (file: string, text: string): Warnings => [
    { kind: "unlimited", rule: "RULES", field: "", text, file },
  ];
  // A framework loads modules that the main module does not import.
  const { graph = new ModuleGraph(dirname(site.file)) } = analyzeCode(site);
  const modules = [...new Set([...graph.listBundled(), ...graph.listDeployable()])].filter(
    ({ path }) => !path.endsWith(".d.ts") && !/\.config\.\w+$/.test(path),
  );
  const callers = modules.filter(({ text }) => text.includes(binding));
  const hasClient = modules.some((module) => USES_CLIENT.test(module.code));
  const knowsAllRules = report.ok && code.sourceRules?.unreadable.length === 0;
  const named = knowsAllRules ? callers.flatMap((module) => findRuleNames(module, binding)) : [];
  const readsErrorCodes = callers.some(({ text }) => ERROR_CODE.test(text));
  const checkErrorCodes = (file: string, scope: Scope, subject: string): Warnings =>
    readsErrorCodes && losesErrorCodes(scope)
      ? warn(
          file,
          `errors of the binding ${binding} lose their code in ${subject}, so your code takes an invalid key or cost for an outage. Set the compatibility flag enhanced_error_serialization, and remove legacy_error_serialization if it is set`,
        )
      : [];
  const checkScope = (scope: Scope): Warnings => {
    const { env: siteEnv, isPreview, limiterService } = scope;
    const subject = `${isPreview ? "a preview of " : ""}${siteEnv === undefined ? "the top level" : `the environment ${siteEnv}`}`;
    if (limiterService === undefined)
      return warn(
        site.file,
        `${subject} has no binding ${binding}, so its calls fail. Bindings are not inherited`,
      );
    const { service } = limiterService;
    const target = readScopes(source.config).find(({ workerName }) => workerName === service);
    if (target === undefined)
      return warn(site.file, `${source.file} does not deploy ${quote(service)}, which ${subject} binds`);
    const names = report.rules
      .filter((rule) => rule.env === target.env && rule.previews !== true)
      .map(getConfiguredName);
    const unknownRules: Warnings = named
      .filter((name) => names.length > 0 && !names.includes(getName(name)))
      .map((name) => ({
        kind: "unknown-rule",
        rule: getName(name),
        field: "",
        text: `${quote(service)} has no such rule, so this call fails. It has ${[...new Set(names)].map(quote).join(", ")}`,
        file: relative("", name.module),
        ...(name.node.loc && { line: name.node.loc.start.line, column: name.node.loc.start.column + 1 }),
      }));
    return [
      ...unknownRules,
      ...checkErrorCodes(site.file, scope, subject),
      ...checkErrorCodes(source.file, target, quote(service)),
    ];
  };
  return [
    ...(exportsEntrypoint(code)
      ? []
      : warn(
          source.file,
          `the Worker does not export ${LIMITER_ENTRYPOINT}, so every call fails. Export serveLimiter(limiter) under that name`,
        )),
    ...(hasClient && exportsEntrypoint(code) && !servesClient(code)
      ? warn(
          source.file,
          `connectLimiter cannot use this Worker, so nothing is limited. Export serveLimiter(limiter) as ${LIMITER_ENTRYPOINT}`,
        )
      : []),
    ...(callers.length > 0 || (hasClient && binding === "LIMITER")
      ? []
      : warn(
          site.file,
          `no code uses the binding ${binding}, so nothing is limited. Use connectLimiter(${binding === "LIMITER" ? "" : `{ binding: "${binding}" }`})`,
        )),
    ...scopes.filter((scope) => env === undefined || scope.env === env).flatMap(checkScope),
  ];
}

/** Finds the rule names that are literals in calls such as `env.LIMITER.limit({ rule: "api", key })`. */
const findRuleNames = (module: SourceModule, binding: string): readonly NodePath[] =>
  module.listNodes().flatMap((call) => {
    const [receiver] = getChildren(call, "callee")
      .flatMap((callee) => getChildren(callee, "object"))
      .map(unwrap);
    if (receiver === undefined || getName(getChild(receiver, "property") ?? receiver) !== binding) return [];
    return getChildren(call, "arguments").slice(0, 1).flatMap(readRuleNames);
  });

function readRuleNames(argument: NodePath): readonly NodePath[] {
  const value = unwrap(argument);
  if (value.node.type === "StringLiteral") return [value];
  const fields = getChildren(value, "properties").filter((field) =>
    /^(?:rule|all)$/.test(getName(getChild(field, "key"))),
  );
  return [
    ...getChildren(value, "elements"),
    ...fields.flatMap((field) => getChildren(field, "value")),
  ].flatMap(readRuleNames);
}

/** For an application that binds a limiter, but creates another one in its code. Declaring a class there cannot be rolled back. */
export function adviseOnUnusedBinding({ config }: ConfigFile): string | undefined {
  const scopes = readScopes(config);
  const [bound] = scopes.flatMap(({ limiterService }) => limiterService ?? []);
  const hasOwnSetup = scopes.some(
    ({ vars, declared, objects }) =>
      vars.RULES !== undefined ||
      declared.classes.has("KeyOwner") ||
      objects.some(({ name }) => name === "KEY_OWNER"),
  );
  if (bound === undefined || hasOwnSetup) return undefined;
  return `\nThis Worker binds the limiter of ${quote(bound.service)}. To use it, call connectLimiter from "onecount/service" instead of\ncreateLimiter, and remove the export of KeyOwner.`;
}
