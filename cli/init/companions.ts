/**
 * Creates a second Worker in a subfolder of the project. A proxy applies the limits and forwards requests
 * through a service binding. The limiter's own Worker answers the application's calls.
 * An objects Worker only exports the Durable Object class.
 */
import { basename, dirname, join } from "node:path";
import { readSource, type Source } from "../check/source.ts";
import { type Config, readScopes, type Scope } from "../check/worker-config.ts";
import { isFile } from "../terminal/manifest.ts";
import { listEntries } from "../terminal/project-files.ts";
import type { WranglerFeatures } from "../terminal/wrangler-version.ts";
import { applyConfigChange, type ConfigChange } from "./config-change.ts";
import { planClassDeclarations, planOwnerAccess, removeDuplicates } from "./config-plan.ts";
import { editConfig } from "./edit-config.ts";
import { type FileChange, readTextIfExists } from "./files.ts";
import { MINIFY_SETTINGS } from "./minify.ts";
import { LEAN_ENTRY, renderEntry } from "./new-entry.ts";
import { refuse } from "./refusal.ts";

export const PROXY_FOLDER = "limiter";
export const OBJECTS_FOLDER = "limiter-objects";

export interface Companion {
  /** The companion's configuration. It has no `text` if the file does not exist yet. */
  readonly source: Source;
  /** Its main module, if that does not exist yet. */
  readonly changes: readonly FileChange[];
}

/** The limiter is not yet part of the returned configuration. */
export const planProxy = (site: Source, features: WranglerFeatures): Companion =>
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
export const planServiceWorker = (site: Source, features: WranglerFeatures): Companion =>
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

/** Returns all files of the objects Worker, and the path of its configuration. */
export function planObjectsWorker(
  site: Source,
  from: string,
  features: WranglerFeatures,
): { readonly file: string; readonly changes: readonly FileChange[] } {
  const { source, changes } = planCompanion(site, OBJECTS_FOLDER, features, {
    code: renderObjectsModule(from),
    configure: ({ vars: { JURISDICTION } }) => ({
      workers_dev: false,
      ...(JURISDICTION !== undefined && { vars: { JURISDICTION } }),
    }),
  });
  const { file, config, format, text } = source;
  if (text !== undefined) return { file, changes };
  // The objects call each other, so this Worker must be able to reach them too.
  const access = readScopes(config).flatMap((scope) => planOwnerAccess(config, scope, features));
  const complete = removeDuplicates([...planClassDeclarations(config, features), ...access]).reduce(
    applyConfigChange,
    config,
  );
  return { file, changes: [{ file, before: undefined, after: renderConfig(complete, format) }, ...changes] };
}

/** Wrangler names an environment's Worker `<name>-<environment>`. */
export const getObjectsWorkerName = (site: Source, env: string | undefined): string =>
  [getCompanionName(site, OBJECTS_FOLDER), ...(env === undefined ? [] : [env])].join("-");

function getCompanionName({ file, config }: Source, suffix: string): string {
  if (typeof config.name === "string") return `${config.name}-${suffix}`;
  return refuse(
    `${file} has no "name"`,
    "A second Worker must refer to this one by name. Set it, and run init again.",
  );
}

interface Template {
  readonly code: string;
  /** Returns the settings for the top level or for one environment of the site. */
  configure(scope: Scope): Config;
}

function planCompanion(
  site: Source,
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
  if (!isOurs && listEntries(folder).length > 0)
    refuse(
      `init needs the folder ${folder} for a second Worker, but it has other files`,
      "Rename that folder, and run init again.",
    );
  // Do not overwrite an existing companion: the user may have edited it.
  if (isFile(file)) return { source: readSource(file), changes: [] };
  const [top, ...environments] = readScopes(site.config).filter(({ isPreview }) => !isPreview);
  const { account_id } = site.config;
  const config = {
    name: getCompanionName(site, name),
    main: "index.js",
    compatibility_date: features.compatibilityDate,
    ...MINIFY_SETTINGS,
    ...(account_id !== undefined && { account_id }),
    ...(top && configure(top)),
    ...(environments.length > 0 && {
      env: Object.fromEntries(
        environments.map((scope) => [
          scope.env,
          { ...(scope.accountId !== account_id && { account_id: scope.accountId }), ...configure(scope) },
        ]),
      ),
    }),
  };
  return {
    source: { file, format: site.format, config, rulesIn: undefined, findPosition: () => undefined },
    changes: existingCode === undefined ? [{ file: main, before: undefined, after: code }] : [],
  };
}

/** Formats a new configuration file. */
export function renderConfig(config: Config, format: Source["format"]): string {
  const changes: readonly ConfigChange[] = Object.entries(config).map(([key, value]) => ({
    at: [key],
    value,
  }));
  const text = editConfig(format === "json" ? "{}" : "", format, changes);
  if (text === undefined) throw new Error("a new configuration could not be formatted");
  return text.endsWith("\n") ? text : `${text}\n`;
}
