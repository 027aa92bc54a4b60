/** `init --service`: plans the limiter's own Worker, the application's service binding to it, and its client. */

import { dirname, join, resolve } from "node:path";
import { isTable } from "../../../shared/rules/parsing/rule-schema.ts";
import {
  CLIENT_ADVICE,
  exportsEntrypoint,
  losesErrorCodes,
  servesClient,
  USES_CLIENT,
} from "../../check/config-warnings/service-binding.ts";
import type { ConfigFile } from "../../config/config-file.ts";
import type { ConfigChange } from "../../config/edit/config-change.ts";
import type { FileChange } from "../../config/edit/files.ts";
import { isFile } from "../../config/manifest.ts";
import { PROXY_FOLDER } from "../../config/project-files.ts";
import { formatConfigFlag, isDefaultConfig } from "../../config/tool.ts";
import { LIMITER_ENTRYPOINT, readScopes } from "../../config/worker-config.ts";
import { detectWranglerFeatures } from "../../config/wrangler-version.ts";
import { findProxyConfig, findServiceConfig, hasOwnLimiter } from "../../project/workers.ts";
import { analyzeCode, type CodeAnalysis, getModules } from "../../source/analysis.ts";
import { recognizeHandler } from "../../source/default-export.ts";
import { addSourceRules } from "../../source/rules-in-code.ts";
import { type EntryPlan, listMainModules, planEntries } from "../code/entries.ts";
import { DEFAULT_BINDING, useService } from "../code/new-entry.ts";
import { readViteConfig } from "../code/vite-edit.ts";
import { planConfigFile } from "../config/config-file.ts";
import { planDemoRouting, planFlag, planRpcFlag, removeDuplicates } from "../config/config-plan.ts";
import { chooseDemoPath } from "../config/starter-rule.ts";
import {
  getCfPreviewNotes,
  getTypesNotes,
  type InitOptions,
  type InitPlan,
  planLimiter,
} from "../project.ts";
import { refuse } from "../refusal.ts";
import { getKeySecretNotes } from "../secrets/secret-plan.ts";
import { getServiceTestSteps } from "../test-setup.ts";
import { getCompanionName, planBuildGuard, planServiceWorker } from "./companions.ts";
import {
  buildDev,
  buildOwnDev,
  buildWranglerDev,
  type DevServer,
  detectBuildTool,
  findBuildCommand,
} from "./dev.ts";
import { planToolFiles, scaffoldProject } from "./new-project.ts";
import { isPages, PAGES_DEV_PORT, planPagesMiddleware } from "./pages.ts";
import { findProxyReason, readsVariable, rejectPages, requireWrangler } from "./placement.ts";

const BINDING_NAMES: readonly string[] = [DEFAULT_BINDING, "ONECOUNT"];
const LIMITER_PORT = 8788;
const NO_EDITS: EntryPlan = { changes: [], config: [] };

/** Returns the limiter's Worker that an earlier run has created. */
export function findOwnService(site: ConfigFile): ConfigFile | undefined {
  const service = findServiceConfig(site);
  return service && resolve(dirname(service.file)) === resolve(dirname(site.file), PROXY_FOLDER)
    ? service
    : undefined;
}

/** @param created the main module of a new project, which already has the client */
export function planForService(site: ConfigFile, options: InitOptions, created?: FileChange): InitPlan {
  const folder = dirname(site.file);
  const existing = findOwnService(site);
  requireSuitableProject(site, existing, options);
  const { source, changes } =
    existing === undefined
      ? planServiceWorker(site, detectWranglerFeatures(folder))
      : { source: existing, changes: [] };
  const code = source.text === undefined ? { files: [] } : addSourceRules(source.file, analyzeCode(source));
  if (source.text !== undefined && !exportsEntrypoint(code)) {
    refuse(
      `the Worker of ${source.file} does not export ${LIMITER_ENTRYPOINT}`,
      `Add these lines to its main module, and run init again:\n\n  import { serveLimiter } from "onecount/service";\n  export const ${LIMITER_ENTRYPOINT} = serveLimiter(limiter);`,
    );
  }
  const isServed = source.text === undefined || servesClient(code);
  if (!isServed && options.rules.length > 0) {
    refuse(`the Worker of ${source.file} applies no rule by its path`, `To change that, ${CLIENT_ADVICE}.`);
  }
  const binding = chooseBindingName(site, analyzeCode(site));
  const client = created
    ? { changes: [created, ...planToolFiles()], config: [] }
    : isServed
      ? planClient(site, binding)
      : undefined;
  const isWrapped = client !== undefined && !("reason" in client);
  const entries = isWrapped ? client : NO_EDITS;
  const scopes = readScopes(site.config);
  // Without this flag, the errors of the entrypoint's own methods lose their code.
  const flags = readScopes(source.config)
    .filter((scope) => source.text === undefined && losesErrorCodes(scope))
    .flatMap((scope) => planFlag(source.config, scope, "enhanced_error_serialization"));
  const limiter = planLimiter(
    source,
    [...flags, ...planBuildGuard(site, source)],
    code,
    options,
    folder,
    scopes.map(chooseDemoPath)[0],
  );
  const demoPath = isWrapped ? limiter.demoPath : undefined;
  const dev = planDevelopment(site, source, options.dashboard, existing === undefined);
  const siteChanges = planBinding(site, source, binding, demoPath, entries.config);
  const [main] = [
    ...entries.config.filter(({ at }) => at[0] === "main").map(({ value }) => value),
    site.config.main,
  ];
  return {
    ...limiter,
    folder,
    changes: [...siteChanges, ...entries.changes, ...dev.changes, ...limiter.changes, ...changes],
    reasons: entries.reasons,
    configs: [source.file],
    client: entries.changes.length > 0 && !isPages(site) ? site.file : undefined,
    notes: [
      ...limiter.notes,
      ...getKeySecretNotes(code),
      ...(isServed ? [] : [`To get the middleware in your application, ${CLIENT_ADVICE}.`]),
      ...dev.notes,
      ...getPreviewNotes(site, binding),
      ...getCfPreviewNotes(site, binding),
      ...(siteChanges.length > 0 ? getTypesNotes(site, entries) : []),
    ],
    dev: dev.application,
    demoPath,
    service: {
      isWrapped,
      steps: [
        ...(client !== undefined && "reason" in client
          ? [
              `init did not wrap your handler, because ${client.reason}. Use connectLimiter in your code, as\ndocs/guides/other-setups.md#${isPages(site) ? "cloudflare-pages" : "the-limiter-in-its-own-worker"} shows.${binding === DEFAULT_BINDING ? "" : ` Pass it { binding: "${binding}" }.`}`,
            ]
          : []),
        ...(existing === undefined
          ? getServiceTestSteps(site, source.file, binding, main as string | undefined)
          : []),
      ],
    },
    secondDev: dev.limiter,
    deploySteps: [],
    deployOrder: [source.file, site.file],
    secrets: [],
  };
}

/** Plans a new application in the current folder, and its limiter. */
export function planForNewService(options: InitOptions): InitPlan {
  rejectPages(".");
  const { source, entry } = scaffoldProject(useService(DEFAULT_BINDING), detectWranglerFeatures("."));
  return planForService(source, options, entry);
}

/** Wraps the application's handler, or returns the reason why the user's code has to call the limiter. */
function planClient(site: ConfigFile, binding: string): EntryPlan | { readonly reason: string } {
  if (isPages(site)) {
    return planPagesMiddleware(site, useService(binding));
  }
  const folder = dirname(site.file);
  const reason = findProxyReason(site);
  if (reason !== undefined) {
    return { reason };
  }
  const code = analyzeCode(site);
  if (code.usesPackage === true && !getModules(code).some(({ text }) => USES_CLIENT.test(text))) {
    return { reason: "your code already imports Onecount" };
  }
  const mains = listMainModules(site.config).map(({ main }) => join(folder, main));
  return mains.length > 0 &&
    mains.every((main) => isFile(main) && recognizeHandler(main, folder) === "no-fetch")
    ? { reason: "the Worker has no fetch handler" }
    : planEntries(site, true, useService(binding));
}

interface DevelopmentPlan {
  readonly application: DevServer;
  /** How to start the limiter, unless the application's command starts both Workers. */
  readonly limiter: DevServer | undefined;
  readonly changes: readonly FileChange[];
  readonly notes: readonly string[];
}

/** @param hasDashboard the limiter then needs a URL, which a development server gives only to its first Worker */
function planDevelopment(
  site: ConfigFile,
  limiter: ConfigFile,
  hasDashboard: boolean,
  isNew: boolean,
): DevelopmentPlan {
  const folder = dirname(site.file);
  if (limiter.format === "cf") {
    return { application: buildOwnDev(site), limiter: buildDev(folder, limiter), changes: [], notes: [] };
  }
  const flag = formatConfigFlag(folder, limiter.file);
  const startLimiter = (application: DevServer): DevServer => {
    const port = application.port === LIMITER_PORT ? LIMITER_PORT + 1 : LIMITER_PORT;
    return buildWranglerDev(`${flag} --port ${port}`, port);
  };
  // `cf migrate` converts only the application.
  if (site.format === "cf") {
    return {
      application: buildOwnDev(site),
      limiter: startLimiter(buildOwnDev(site)),
      changes: [],
      notes: [],
    };
  }
  const siteFlag = isDefaultConfig(folder, site.file) ? "" : formatConfigFlag(folder, site.file);
  const buildTool = isPages(site) ? undefined : detectBuildTool(folder);
  const vite = buildTool && readViteConfig(folder, limiter.file);
  const change = isNew && !hasDashboard && !vite?.startsLimiter ? vite?.change : undefined;
  const runsApart = hasDashboard || (buildTool !== undefined && change === undefined && !vite?.startsLimiter);
  const flags = runsApart ? siteFlag : formatConfigFlag(folder, site.file) + flag;
  const port = isTable(site.config.dev) ? site.config.dev.port : undefined;
  const wrangler = isPages(site)
    ? { ...buildWranglerDev("", port ?? PAGES_DEV_PORT), command: `npx wrangler pages dev${flags}` }
    : buildWranglerDev(flags, port);
  const application = buildTool ?? { ...wrangler, command: afterBuild(site, wrangler.command) };
  return {
    application,
    limiter: runsApart ? startLimiter(application) : undefined,
    changes: change === undefined ? [] : [change],
    notes:
      hasDashboard && vite?.startsLimiter
        ? [
            `Remove the limiter from auxiliaryWorkers in ${vite.file}. Otherwise your application uses a second copy of it, which the local dashboard does not show.`,
          ]
        : [],
  };
}

/** Puts the application's build before a command of Wrangler, if it needs one. */
function afterBuild(site: ConfigFile, command: string): string {
  const needsBuild = site.config.main === undefined || findProxyReason(site) !== undefined;
  const build = needsBuild ? findBuildCommand(dirname(site.file)) : undefined;
  return build === undefined ? command : `${build} && ${command}`;
}

function getPreviewNotes(site: ConfigFile, binding: string): readonly string[] {
  const scopes = readScopes(site.config);
  if (isPages(site)) {
    return scopes.some(({ env }) => env === "preview")
      ? []
      : [
          `Preview deployments share production's counters. To separate them, add the environment "preview" to both configurations.`,
        ];
  }
  return scopes.some(({ isPreview, limiterService }) => isPreview && limiterService === undefined)
    ? [
        `Previews got no binding ${binding}, because they would change production's counters. They are not limited until you bind them to a second deployment of the limiter.`,
      ]
    : [];
}

function requireSuitableProject(
  site: ConfigFile,
  existing: ConfigFile | undefined,
  options: InitOptions,
): void {
  const { file, config } = site;
  if (!isPages(site)) {
    rejectPages(dirname(file), config);
  }
  requireWrangler(dirname(file));
  if (existing !== undefined) {
    if (options.proxy || options.separateObjects) {
      refuse(
        "this Worker calls its limiter through a service binding, so --proxy and --separate-objects do not apply",
        "Run init again without these options.",
      );
    }
    return;
  }
  if (hasOwnLimiter(site) || findProxyConfig(site) !== undefined) {
    refuse(
      `the Worker of ${file} already has a limiter, and a new one would not have its counters and bans`,
      "To call the existing limiter from another Worker, see docs/reference/typescript-api.md#service-binding.",
    );
  }
  // If an earlier run could not edit the configuration, the user has added the binding to a Worker that init is to create.
  const isPlanned = (service: string, env: string | undefined): boolean =>
    site.format === "cf" &&
    analyzeCode(site).usesPackage !== true &&
    findServiceConfig(site) === undefined &&
    service === getCompanionName(site, PROXY_FOLDER, env);
  const bound = readScopes(config).find(
    ({ limiterService, env }) => limiterService !== undefined && !isPlanned(limiterService.service, env),
  )?.limiterService;
  if (bound !== undefined) {
    refuse(
      `${file} already binds the limiter of the Worker "${bound.service}"`,
      "Run init in that Worker's folder.",
    );
  }
}

function chooseBindingName({ file, config }: ConfigFile, code: CodeAnalysis): string {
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
  site: ConfigFile,
  limiter: ConfigFile,
  binding: string,
  demoPath: string | undefined,
  entryEdits: readonly ConfigChange[],
): readonly FileChange[] {
  const { config } = site;
  const unbound = readScopes(config).filter(
    ({ isPreview, limiterService }) => !isPreview && limiterService === undefined,
  );
  const edits = removeDuplicates([
    ...entryEdits,
    ...unbound.flatMap((scope): readonly ConfigChange[] => {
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
        ...planDemoRouting(scope, demoPath),
      ];
    }),
  ]);
  return planConfigFile(site, edits);
}
