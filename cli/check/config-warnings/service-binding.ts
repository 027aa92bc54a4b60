/** Checks an application against the limiter that it calls through a service binding. */
import { dirname, resolve } from "node:path";
import { quote } from "../../../shared/quote.ts";
import { getConfiguredName } from "../../../shared/rules/rule.ts";
import { listUnappliedFields } from "../../../shared/rules/unapplied-fields.ts";
import type { ConfigFile } from "../../config/config-file.ts";
import { listOwnCommands, listScriptCommands } from "../../config/scripts.ts";
import { formatCommand } from "../../config/tool.ts";
import { LIMITER_ENTRYPOINT, readScopes, type Scope } from "../../config/worker-config.ts";
import { usesLimiter } from "../../project/main-modules.ts";
import { analyzeCode, type CodeAnalysis, getModules } from "../../source/analysis.ts";
import { type BindingCall, findBindingCalls } from "../../source/binding-calls.ts";
import { hasExport } from "../../source/exports.ts";
import { ModuleGraph } from "../../source/module-graph.ts";
import type { Check } from "../context/check-types.ts";
import type { CheckContext, CheckedRule, Project } from "../context/context.ts";
import type { Located, Warning } from "../context/findings.ts";
import { findRpcWarnings } from "./unlimited.ts";

type Warnings = readonly Located<Warning>[];

interface Findings {
  readonly warnings: Warnings;
  readonly notes: readonly string[];
}

export function exportsEntrypoint(code: CodeAnalysis): boolean {
  const [main] = getModules(code);
  return (
    code.graph !== undefined &&
    main !== undefined &&
    hasExport(code.graph, main, LIMITER_ENTRYPOINT) !== false
  );
}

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

function checkService(
  { source, code, env, ok, rules: allRules }: CheckContext,
  { site, clientMain }: Project,
): Findings {
  const scopes = readScopes(site.config);
  const [binding = ""] = scopes.flatMap(({ limiterService }) => limiterService?.binding ?? []);
  const warn = (file: string, text: string): Warnings => [
    { kind: "unlimited", rule: "RULES", field: "", text, file },
  ];
  // A framework loads modules that the main module does not import.
  const { graph = new ModuleGraph(dirname(site.file)) } = analyzeCode(site, clientMain);
  const modules = [...new Set([...graph.listBundled(), ...graph.listDeployable()])].filter(
    ({ path }) => !path.endsWith(".d.ts") && !/\.config\.\w+$/.test(path),
  );
  const callers = modules.filter(({ text }) => text.includes(binding));
  const hasClient = modules.some((module) => USES_CLIENT.test(module.code));
  const knowsAllRules = ok && code.sourceRules?.unreadable.length === 0;
  const calls = callers.flatMap((module) => findBindingCalls(graph, module, binding));
  const notes = [...getDevScriptNotes(site, source)];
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
    if (limiterService === undefined) {
      return warn(
        site.file,
        `${subject} has no binding ${binding}, so its calls fail. Bindings are not inherited`,
      );
    }
    const { service } = limiterService;
    const target = readScopes(source.config).find(({ workerName }) => workerName === service);
    if (target === undefined) {
      return warn(site.file, `${source.file} does not deploy ${quote(service)}, which ${subject} binds`);
    }
    const rules = allRules.filter((rule) => rule.env === target.env && rule.previews !== true);
    const isKnown = ({ rule }: BindingCall): boolean =>
      rules.some((each) => getConfiguredName(each) === rule);
    const findings = calls
      .filter((call) => isKnown(call) || (knowsAllRules && rules.length > 0))
      .map((call) => checkCall(call, service, rules, hasClient));
    notes.push(...findings.flatMap((each) => each.notes));
    // If no main module uses the limiter, a framework may load the modules that do.
    const isBypassed =
      scopes.some((other) => other.main !== scope.main && usesLimiter(site, other, other.main)) &&
      usesLimiter(site, scope, scope.main) === false;
    return [
      ...findings.flatMap((each) => each.warnings),
      ...(isBypassed
        ? warn(
            site.file,
            `${subject} runs ${scope.main}, which does not use the limiter. Use connectLimiter there too`,
          )
        : []),
      ...findRpcWarnings(scope).flatMap(({ text }) => warn(site.file, text)),
      ...checkErrorCodes(site.file, scope, subject),
      ...checkErrorCodes(source.file, target, quote(service)),
    ];
  };
  const warnings = [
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
  return { warnings, notes };
}

/**
 * Reports an unknown rule, and the fields of a rule that cannot apply to the call.
 * @param hasClient whether the application can have a middleware, for which such a field may be meant
 */
function checkCall(
  { rule: name, location, shape }: BindingCall,
  service: string,
  rules: readonly CheckedRule[],
  hasClient: boolean,
): Findings {
  const subject = { rule: name, field: "", ...location };
  const rule = rules.find((each) => getConfiguredName(each) === name);
  if (rule === undefined) {
    const names = [...new Set(rules.map(getConfiguredName))].map(quote).join(", ");
    const text = `${quote(service)} has no such rule, so this call fails. It has ${names}`;
    return { warnings: [{ kind: "unknown-rule", ...subject, text }], notes: [] };
  }
  const fields = shape === undefined ? [] : listUnappliedFields(rule, shape);
  const inMiddleware = rule.appliedBy?.some(
    ({ kind }) => kind === "middleware" || (kind === "unknown" && hasClient),
  );
  const intended = fields.filter(({ field }) => inMiddleware && field !== "key");
  return {
    warnings: fields
      .filter((field) => !intended.includes(field))
      .map(({ problem }) => ({ kind: "unapplied-field", ...subject, text: problem })),
    notes: intended.map(
      ({ problem }) => `${location.file}:${location.line}: rule ${quote(name)}: ${problem}`,
    ),
  };
}

/** The limiter may run in another terminal, so this is only a note. */
function getDevScriptNotes(site: ConfigFile, limiter: ConfigFile): readonly string[] {
  const dev = listOwnCommands(site.file).find(({ action }) => action === "dev");
  const isStarted = listScriptCommands(dirname(site.file)).some(
    ({ action, configs, cwd }) =>
      action === "dev" && (configs.includes(resolve(limiter.file)) || cwd === resolve(dirname(limiter.file))),
  );
  if (dev === undefined || isStarted) {
    return [];
  }
  return [
    `\`npm run ${dev.script}\` does not start ${limiter.file}. To limit local requests, also run: ${formatCommand(".", limiter.file, "dev")}`,
  ];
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
  if (bound === undefined || hasOwnSetup) {
    return undefined;
  }
  return `\nThis Worker binds the limiter of ${quote(bound.service)}. To use it, call connectLimiter from "onecount/service" instead of\ncreateLimiter, and remove the export of KeyOwner.`;
}

export const serviceCheck: Check = {
  codes: {},
  run: (context) => (context.project?.isService ? checkService(context, context.project) : {}),
};

export const serviceClientCheck: Check = {
  codes: {},
  run: ({ project, client }) => ({
    notes:
      project?.isService && client === undefined
        ? [`to get the middleware in your application, ${CLIENT_ADVICE}`]
        : [],
  }),
};
