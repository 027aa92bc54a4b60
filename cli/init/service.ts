/** `init --service`: plans the limiter's own Worker, and the application's service binding to it. */
import { dirname, join, resolve } from "node:path";
import { isTable } from "../../shared/rules/rule-schema.ts";
import { findProxyConfig, findServiceSource, hasOwnLimiter } from "../check/related-workers.ts";
import { exportsEntrypoint, losesErrorCodes } from "../check/service-binding.ts";
import type { Source } from "../check/source.ts";
import { LIMITER_ENTRYPOINT, readScopes } from "../check/worker-config.ts";
import { analyzeCode, type CodeAnalysis, getModules } from "../source/analysis.ts";
import { addSourceRules } from "../source/rules-in-code.ts";
import { findUp, readManifest } from "../terminal/manifest.ts";
import { findWranglerConfig } from "../terminal/wrangler-files.ts";
import { detectWranglerFeatures } from "../terminal/wrangler-version.ts";
import { PROXY_FOLDER, planServiceWorker, renderConfig } from "./companions.ts";
import type { ConfigChange } from "./config-change.ts";
import { planDemoRouting, planRpcFlag, removeDuplicates } from "./config-plan.ts";
import { buildWranglerDev, detectBuildTool, findBuildCommand } from "./dev.ts";
import { editConfig } from "./edit-config.ts";
import { type FileChange, readTextIfExists } from "./files.ts";
import { LEAN_ENTRY } from "./new-entry.ts";
import { ASTRO, hasAstroEntry, scaffoldProject } from "./new-project.ts";
import { findProxyReason, readsVariable, rejectPages, requireWrangler } from "./placement.ts";
import {
  formatConfigFlag,
  type InitOptions,
  type InitPlan,
  planLimiter,
  planSecret,
  refuseEdit,
  TYPES_FILE,
} from "./project.ts";
import { refuse } from "./refusal.ts";
import { chooseDemoPath, DEMO_LIMIT } from "./starter-rule.ts";
import { getServiceTestSteps } from "./test-setup.ts";

const BINDING_NAMES: readonly string[] = ["LIMITER", "ONECOUNT"];
const LIMITER_PORT = 8788;

/** Returns the limiter's Worker that an earlier run has created. */
export function findOwnService(site: Source): Source | undefined {
  const service = findServiceSource(site);
  return service && resolve(dirname(service.file)) === resolve(dirname(site.file), PROXY_FOLDER)
    ? service
    : undefined;
}

export function planForService(site: Source, options: InitOptions): InitPlan {
  const folder = dirname(site.file);
  const existing = findOwnService(site);
  requireSuitableProject(site, existing, options);
  const { source, changes } =
    existing === undefined
      ? planServiceWorker(site, detectWranglerFeatures(folder))
      : { source: existing, changes: [] };
  const code = source.text === undefined ? { files: [] } : addSourceRules(source.file, analyzeCode(source));
  if (source.text !== undefined && !exportsEntrypoint(code))
    refuse(
      `the Worker of ${source.file} does not export ${LIMITER_ENTRYPOINT}`,
      `Add this line to its main module, and run init again:\n\n  export { ${LIMITER_ENTRYPOINT} } from "onecount";`,
    );
  const limiter = planLimiter(source, [], code, { ...options, service: true }, folder);
  const flag = formatConfigFlag(folder, source.file);
  const bothFlags = formatConfigFlag(folder, site.file) + flag;
  const isDefault = site.text === undefined || findWranglerConfig(folder) === resolve(site.file);
  const siteFlag = isDefault ? "" : formatConfigFlag(folder, site.file);
  const secret = planSecret(source, code, folder, flag, site);
  const siteCode = analyzeCode(site);
  const binding = chooseBindingName(site, siteCode);
  const scopes = readScopes(site.config);
  const hasDemo =
    source.text === undefined || Object(readScopes(source.config)[0]?.vars.RULES).demo?.limit === DEMO_LIMIT;
  const demoPath = hasDemo ? scopes.map(chooseDemoPath)[0] : undefined;
  const types = planTypes(folder, binding, bothFlags, isDefault);
  const buildTool = detectBuildTool(folder);
  // With several configurations, `wrangler dev` gives only the first Worker a URL.
  const runsApart = buildTool !== undefined || options.dashboard;
  const dev =
    buildTool ??
    buildWranglerDev(
      runsApart ? siteFlag : bothFlags,
      isTable(site.config.dev) ? site.config.dev.port : undefined,
    );
  const build =
    buildTool !== undefined || findProxyReason(site) !== undefined ? findBuildCommand(folder) : undefined;
  const afterBuild = (command: string): string => (build === undefined ? command : `${build} && ${command}`);
  const port = dev.port === LIMITER_PORT ? LIMITER_PORT + 1 : LIMITER_PORT;
  const isCalled = existing !== undefined && readsVariable(siteCode, binding);
  return {
    ...limiter,
    folder,
    changes: [
      ...planBinding(site, source, binding, demoPath),
      ...types.changes,
      ...limiter.changes,
      ...changes,
      ...secret.changes,
    ],
    configs: [source.file],
    notes: [
      ...limiter.notes,
      ...(secret.note === undefined ? [] : [secret.note]),
      ...[site, source]
        .filter(({ config }) => readScopes(config).some(losesErrorCodes))
        .map(
          ({ file }) =>
            `Before you pass a client's value as a key or a cost, set the compatibility flag enhanced_error_serialization in ${file}. Otherwise errors lose their code, and the printed call allows a request with an invalid value.`,
        ),
      ...(scopes.some(({ isPreview, limiterService }) => isPreview && limiterService === undefined)
        ? [
            `Previews got no binding ${binding}, because they would change production's counters. Calls fail there until you bind them to a second deployment of the limiter.`,
          ]
        : []),
    ],
    dev: buildTool ?? { ...dev, command: afterBuild(dev.command) },
    demoPath:
      isCalled && !getModules(siteCode).some(({ text }) => text.includes(String(demoPath)))
        ? undefined
        : demoPath,
    service: {
      steps: isCalled
        ? []
        : [
            ...(demoPath === undefined ? [] : [formatCall(siteCode, binding, demoPath)]),
            ...types.steps,
            ...getServiceTestSteps(site, source.file, binding),
          ],
      dev: runsApart ? buildWranglerDev(`${flag} --port ${port}`, port) : undefined,
    },
    deploySteps: [
      ...secret.steps,
      `Deploy the limiter first, and then your application${scopes.some(({ env }) => env !== undefined) ? ", each to the same environment" : ""}:
      npx wrangler deploy${flag}
      ${isDefault && "deploy" in readManifest(folder).scripts ? "npm run deploy" : afterBuild(`npx wrangler deploy${siteFlag}`)}`,
    ],
  };
}

/** Plans a new application in the current folder, and its limiter. */
export function planForNewService(options: InitOptions): InitPlan {
  rejectPages(".");
  const { file, config, entry } = scaffoldProject(
    { classes: [], from: LEAN_ENTRY },
    detectWranglerFeatures("."),
  );
  const site: Source = { file, format: "json", config, rulesIn: undefined, findPosition: () => undefined };
  if (hasAstroEntry("."))
    return planForService({ ...site, config: { ...config, main: ASTRO.entry } }, options);
  const parameters = entry.file.endsWith(".ts") ? "request: Request, env: Env" : "request, env";
  const after = `export default {\n  async fetch(${parameters}) {\n    return new Response("hello\\n");\n  },\n};\n`;
  const plan = planForService(site, options);
  return { ...plan, changes: [{ ...entry, after }, ...plan.changes] };
}

function requireSuitableProject(site: Source, existing: Source | undefined, options: InitOptions): void {
  const { file, config } = site;
  rejectPages(dirname(file), config);
  requireWrangler(dirname(file));
  if (existing !== undefined) {
    if (options.rules.length > 0 || options.proxy || options.separateObjects)
      refuse(
        "this Worker calls its limiter through a service binding, so --path, logs, --proxy and --separate-objects do not apply",
        `Add a rule to ${existing.file}, and name it in a call.`,
      );
    return;
  }
  if (hasOwnLimiter(site) || findProxyConfig(site) !== undefined)
    refuse(
      `the Worker of ${file} already has a limiter, and a new one would not have its counters and bans`,
      "To call the existing limiter from another Worker, see docs/reference/typescript-api.md#service-binding.",
    );
  const scopes = readScopes(config);
  const bound = scopes.find(({ limiterService }) => limiterService !== undefined)?.limiterService;
  if (bound !== undefined)
    refuse(
      `${file} already binds the limiter of the Worker "${bound.service}"`,
      "Run init in that Worker's folder.",
    );
  if (
    findProxyReason(site) === undefined &&
    !hasAstroEntry(dirname(file)) &&
    !scopes.some(({ hasCode }) => hasCode)
  )
    refuse(
      `${file} has only static assets, so no code could call the limiter`,
      "Run init again without --service.",
    );
}

function chooseBindingName({ file, config }: Source, code: CodeAnalysis): string {
  const scopes = readScopes(config);
  const isFree = (name: string): boolean =>
    !readsVariable(code, name) &&
    !scopes.some(({ vars, bindings }) => name in vars || bindings.some((other) => other.name === name));
  return (
    scopes.flatMap(({ limiterService }) => limiterService?.binding ?? [])[0] ??
    BINDING_NAMES.find(isFree) ??
    refuse(
      `the Worker of ${file} already uses the names ${BINDING_NAMES.join(" and ")}`,
      "Rename one of them, and run init again.",
    )
  );
}

/** Binds each environment of the application to the same environment of the limiter. */
function planBinding(
  site: Source,
  limiter: Source,
  binding: string,
  demoPath: string | undefined,
): readonly FileChange[] {
  const { file, config, format, text: before } = site;
  const unbound = readScopes(config).filter(
    ({ isPreview, limiterService }) => !isPreview && limiterService === undefined,
  );
  const edits = removeDuplicates(
    unbound.flatMap((scope): readonly ConfigChange[] => {
      const service =
        readScopes(limiter.config).find(({ env }) => env === scope.env)?.workerName ??
        refuse(
          `${limiter.file} has no ${scope.env === undefined ? '"name"' : `environment "${scope.env}"`}`,
          "Add it, and run init again.",
        );
      const value = { binding, service, entrypoint: LIMITER_ENTRYPOINT };
      return [
        ...planRpcFlag(config, scope),
        { at: [...scope.at.map(String), "services"], value, isItem: true },
        ...(scope.hasCode ? planDemoRouting(scope, demoPath) : []),
      ];
    }),
  );
  const after = editConfig(before ?? renderConfig(config, format), format, edits) ?? refuseEdit(site, edits);
  return after === before ? [] : [{ file, before, after }];
}

/** Matches the command with its arguments, unless they name a configuration. */
const TYPES_COMMAND = /\bwrangler types\b(?![^;&|]*\s(?:-c|--config)\b)(?: +[\w./=-]+(?=[\s;&|]|$))*/;

/** `wrangler types` knows the binding's methods only if it gets both configurations, so the project's scripts must pass them. */
function planTypes(
  folder: string,
  binding: string,
  flags: string,
  isDefault: boolean,
): { readonly changes: readonly FileChange[]; readonly steps: readonly string[] } {
  if (findUp(folder, "tsconfig.json") === undefined) return { changes: [], steps: [] };
  const { scripts, packages } = readManifest(folder);
  const generators = Object.entries(isDefault ? scripts : {})
    .map(([name, script]) => ({
      at: ["scripts", name],
      value: String(script).replace(TYPES_COMMAND, (command) => command + flags),
    }))
    .filter(({ value }) => value.includes("wrangler types") && value.includes(flags));
  const field = `${binding}: Service<import("onecount").${LIMITER_ENTRYPOINT}>`;
  if (
    generators.length === 0 &&
    "@cloudflare/workers-types" in packages &&
    readTextIfExists(join(folder, TYPES_FILE)) === undefined
  )
    return { changes: [], steps: [`Add the binding to the type of your env:\n  ${field}`] };
  const file = join(folder, "package.json");
  const before = readTextIfExists(file);
  const after = before && editConfig(before, "json", generators);
  const [command = `wrangler types${flags}`] = /wrangler types[^;&|]*/.exec(generators[0]?.value ?? "") ?? [];
  return {
    changes: after === undefined || after === before ? [] : [{ file, before, after }],
    steps: [
      `Generate the binding's type:\n  npx ${command.trim()}\nIf you write the type of env yourself, add: ${field}`,
    ],
  };
}

function formatCall(code: CodeAnalysis, binding: string, path: string): string {
  const formatCheck = (env: string, rejection: string, invalid: string): string => `try {
      const { success, retryAfter } = await ${env}.${binding}.limit({ rule: "demo", key: ip });
      if (!success) return ${rejection};
    } catch (error) {
      console.error("The call to the rate limiter failed.", error);
      // Reject an invalid key or cost, and otherwise fail open.
      if (Object(error).code === "bad-request") return ${invalid};
    }`;
  if (getModules(code).some(({ text }) => /\bnew \w*Hono\b/.test(text)))
    return `Add this call above the routes of your Hono app:
  app.use("${path}", async (c, next) => {
    const ip = c.req.header("CF-Connecting-IP") ?? "unknown";
    ${formatCheck("c.env", 'c.text("Too many requests", 429, { "Retry-After": String(retryAfter) })', 'c.text("Bad request", 400)')}
    return next();
  });`;
  return `Add this call at the start of your handler, async fetch(request, env), or of your framework's middleware:
  if (new URL(request.url).pathname === "${path}") {
    const ip = request.headers.get("CF-Connecting-IP") ?? "unknown";
    ${formatCheck("env", 'new Response("Too many requests", { status: 429, headers: { "Retry-After": String(retryAfter) } })', 'new Response("Bad request", { status: 400 })')}
  }`;
}
