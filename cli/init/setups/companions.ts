/**
 * Creates a second Worker in a subfolder of the project. A proxy applies the limits and forwards requests
 * through a service binding. The limiter's own Worker answers the application's calls.
 * An objects Worker only exports the Durable Object class.
 */

import { basename, dirname, join } from "node:path";
import { isUnguarded } from "../../check/config-warnings/related-workers.ts";
import { planCfPackage } from "../../config/cf/project.ts";
import { type ConfigFile, readConfigFile } from "../../config/config-file.ts";
import { type ConfigChange, getValueAt } from "../../config/edit/config-change.ts";
import { type FileChange, readTextIfExists } from "../../config/edit/files.ts";
import { isFile } from "../../config/manifest.ts";
import { listEntries, OBJECTS_FOLDER, PROXY_FOLDER } from "../../config/project-files.ts";
import { type Config, readScopes, type Scope } from "../../config/worker-config.ts";
import { formatGuardCommand, isWorkerName } from "../../config/workers-builds.ts";
import type { WranglerFeatures } from "../../config/wrangler-version.ts";
import { LEAN_ENTRY, renderEntry } from "../code/new-entry.ts";
import { planConfigFile } from "../config/config-file.ts";
import { planClassDeclarations, planOwnerAccess, removeDuplicates } from "../config/config-plan.ts";
import { MINIFY_SETTINGS } from "../config/minify.ts";
import { refuse } from "../refusal.ts";

export interface Companion {
  /** The companion's configuration. It has no `text` if the file does not exist yet. */
  readonly source: ConfigFile;
  /** Its other files, if they do not exist yet. */
  readonly changes: readonly FileChange[];
}

/** The limiter is not yet part of the returned configuration. */
export const planProxy = (site: ConfigFile, features: WranglerFeatures): Companion =>
  planCompanion(site, PROXY_FOLDER, features, {
    code: renderEntry({ binding: "ORIGIN" }, { classes: ["KeyOwner"], from: LEAN_ENTRY }),
    configure: ({ workerName, hasWorkersDev }) => ({
      // The proxy must not publish a site that has no workers.dev URL of its own.
      workers_dev: hasWorkersDev,
      services: [{ binding: "ORIGIN", service: workerName }],
    }),
  });

export const SERVICE_MODULE = [
  'import { createLimiter } from "onecount";',
  'import { serveLimiter } from "onecount/service";',
  "",
  'export { KeyOwner } from "onecount";',
  "",
  "const limiter = createLimiter();",
  "",
  "// The application's connectLimiter calls this entrypoint.",
  "export const RateLimiter = serveLimiter(limiter);",
  "",
  "// This handler serves only plug-ins, such as the dashboard.",
  "export default limiter.protect({ fetch: () => new Response(null, { status: 404 }) }, []);",
  "",
].join("\n");

/** The rules and the Durable Object class are not yet part of the returned configuration. */
export const planServiceWorker = (site: ConfigFile, features: WranglerFeatures): Companion =>
  planCompanion(site, PROXY_FOLDER, features, {
    code: SERVICE_MODULE,
    configure({ env }) {
      // The limiter writes its log in its own Worker.
      const { observability } = env === undefined ? site.config : Object(Object(site.config.env)[env]);
      return { workers_dev: false, ...(observability !== undefined && { observability }) };
    },
  });

/** Wrangler treats a module without a default export as a Service Worker, which cannot export classes. */
const renderObjectsModule = (from: string): string => `export { KeyOwner } from "${from}";

export default {
  fetch: () => new Response(null, { status: 404 }),
};
`;

/** Unlike for the other companions, the changes include the configuration. */
export function planObjectsWorker(site: ConfigFile, from: string, features: WranglerFeatures): Companion {
  const { source, changes } = planCompanion(site, OBJECTS_FOLDER, features, {
    code: renderObjectsModule(from),
    configure: ({ vars: { JURISDICTION } }) => ({
      workers_dev: false,
      ...(JURISDICTION !== undefined && { vars: { JURISDICTION } }),
    }),
  });
  const { config, text } = source;
  if (text !== undefined) {
    return guardObjectsWorker(site, source);
  }
  // The objects call each other, so this Worker must be able to reach them too.
  const access = readScopes(config).flatMap((scope) => planOwnerAccess(config, scope, features));
  const edits = removeDuplicates([
    ...planClassDeclarations(config, features),
    ...access,
    ...planBuildGuard(site, source),
  ]);
  return { source, changes: [...planConfigFile(source, edits), ...changes] };
}

export const guardObjectsWorker = (site: ConfigFile, source: ConfigFile): Companion => ({
  source,
  changes: planConfigFile(source, planBuildGuard(site, source)),
});

export const getObjectsWorkerName = (site: ConfigFile, env: string | undefined): string =>
  getCompanionName(site, OBJECTS_FOLDER, env);

/** Wrangler names an environment's Worker `<name>-<environment>`. Several modes of `cf` can be one Worker. */
export function getCompanionName({ file, format, config }: ConfigFile, suffix: string, env?: string): string {
  const { name } = config;
  const isMain = env === undefined || (format === "cf" && getValueAt(config, ["env", env, "name"]) === name);
  if (isWorkerName(name)) {
    return `${name}-${suffix}${isMain ? "" : `-${env}`}`;
  }
  return refuse(
    `${file} has no "name"${name === undefined ? "" : " that consists of letters, digits and dashes"}`,
    "A second Worker must refer to this one by name. Set it, and run init again.",
  );
}

interface Template {
  readonly code: string;
  /** Returns the settings for the top level or for one environment of the site. */
  configure(scope: Scope): Config;
}

function planCompanion(
  site: ConfigFile,
  name: string,
  features: WranglerFeatures,
  { code, configure }: Template,
): Companion {
  const folder = join(dirname(site.file), name);
  const [file, main] = [join(folder, basename(site.file)), join(folder, "index.js")];
  const existingCode = readTextIfExists(main);
  const isOurs = listEntries(folder).some(
    (entry) =>
      /^index\.[jt]s$/.test(entry.name) && readTextIfExists(join(folder, entry.name))?.includes("onecount"),
  );
  if (!isOurs && listEntries(folder).length > 0) {
    refuse(
      `init needs the folder ${folder} for a second Worker, but it has other files`,
      "Rename that folder, and run init again.",
    );
  }
  // Do not overwrite an existing companion: the user may have edited it.
  if (isFile(file)) {
    return { source: readConfigFile(file), changes: [] };
  }
  const [top, ...environments] = readScopes(site.config).filter(({ isPreview }) => !isPreview);
  const { account_id } = site.config;
  const isCf = site.format === "cf";
  const config = {
    name: getCompanionName(site, name),
    main: "index.js",
    compatibility_date: features.compatibilityDate,
    ...(!isCf && MINIFY_SETTINGS),
    ...(account_id !== undefined && { account_id }),
    ...(top && configure(top)),
    ...(environments.length > 0 && {
      env: Object.fromEntries(
        environments.map((scope) => [
          scope.env,
          {
            ...(isCf && { name: getCompanionName(site, name, scope.env) }),
            ...(scope.accountId !== account_id && { account_id: scope.accountId }),
            ...configure(scope),
          },
        ]),
      ),
    }),
  };
  return {
    source: { file, format: site.format, config, rulesIn: undefined, findPosition: () => undefined },
    changes: [
      ...(existingCode === undefined ? [{ file: main, before: undefined, after: code }] : []),
      ...(isCf ? planCfPackage(dirname(site.file), folder) : []),
    ],
  };
}

/** Makes the application's build refuse a second Worker, also one that already exists. */
export function planBuildGuard(site: ConfigFile, companion: ConfigFile): readonly ConfigChange[] {
  if (!isUnguarded(site, companion)) {
    return [];
  }

  const { name, main, build } = companion.config;
  const [guard, { command }] = [formatGuardCommand(String(name)), Object(build)];
  if (command !== undefined) {
    return [{ at: ["build", "command"], value: `${guard} && ${command}` }];
  }
  // With a build command, `wrangler dev` watches only these paths. The whole folder would include its own output.
  return [{ at: ["build"], value: { command: guard, watch_dir: [main ?? [], "src"].flat() } }];
}
