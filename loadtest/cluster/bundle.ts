/** Bundles the Worker code for workerd, as wrangler would. */
import { readFileSync } from "node:fs";
import { rename } from "node:fs/promises";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { type BuildOptions, build, type Plugin } from "esbuild";
import { getErrorMessage } from "../../cli/terminal/run.ts";
import { LEASE_SCHEMA, PLAN_WINDOWS_SCHEMA, SCHEMA_MIN } from "../../shared/protocol/schema.ts";
import { buildOnce } from "./build-cache.ts";
import { ClusterError } from "./error.ts";
import { emulateProduction, hasProductionRules } from "./production-rules.ts";
import type { EmulationOptions } from "./violations.ts";

const SOURCE = fileURLToPath(new URL("../..", import.meta.url));
const getEntryPoint = (name: "pop" | "core", source = SOURCE): string =>
  join(source, "loadtest", "cluster", "workerd", `${name}.ts`);

/**
 * Source folders of other releases, for the Durable Objects or POPs that should not run this release. Their builds are
 * cached by path, so the folders must never change. `schemas` and `limits` do not apply to them.
 */
export interface Sources {
  readonly objects?: string | undefined;
  /** By POP name. */
  readonly pops?: Readonly<Record<string, string>> | undefined;
}

const listOtherSources = ({ pops = {} }: Sources): readonly string[] => [...new Set(Object.values(pops))];

/** Returns the file name of the module that a POP runs. */
export function getPopModule(name: string, sources: Sources = {}): string {
  const source = sources.pops?.[name];
  return source === undefined ? "pop.js" : `pop-${listOtherSources(sources).indexOf(source)}.js`;
}

/** Overrides the newest schema version that Workers and Durable Objects support. */
export interface Schemas {
  readonly workers?: number;
  readonly objects?: number;
}

/** Overrides of constants in `shared/` and `plugins/`, by name. Each is a number, or a duration in milliseconds. */
export type Limits = Readonly<Record<string, number>>;

export interface Code {
  readonly schemas?: Schemas | undefined;
  readonly limits?: Limits | undefined;
  readonly sources?: Sources | undefined;
}

/** A POP reaches its hub through a service of the cluster, which adds the network latency. */
const POP_EMULATION: EmulationOptions = { objectBindings: ["HUB_LINK"] };

/** Writes `core.js` and the modules of the POPs into `folder`. Rejects with `ClusterError` when the source does not build. */
export async function bundleInto(
  folder: string,
  { schemas = {}, limits = {}, sources = {} }: Code = {},
): Promise<void> {
  const variant = JSON.stringify({ schemas, limits, productionRules: hasProductionRules() });
  await buildOnce(folder, variant, () => bundleCurrent(folder, schemas, limits));
  for (const [index, source] of listOtherSources(sources).entries()) {
    await bundleReleased(getEntryPoint("pop", source), join(folder, `pop-${index}.js`));
  }
  if (sources.objects !== undefined) {
    await bundleReleased(getEntryPoint("core", sources.objects), join(folder, "core.js"));
  }
}

/** Released code never runs under production's rules, so one build serves all clusters. */
async function bundleReleased(entry: string, file: string): Promise<void> {
  const folder = `${file}.build`;
  await buildOnce(folder, entry, () => bundle({ module: entry }, folder));
  await rename(join(folder, "module.js"), file);
}

async function bundleCurrent(folder: string, schemas: Schemas, limits: Limits): Promise<void> {
  const names = Object.keys(limits);
  const found = new Set<string>();
  const getPlugins = (schema: number | undefined) => [
    ...getSchemaPlugins(schema),
    ...(names.length === 0 ? [] : [overrideConstants(limits, found)]),
  ];
  await Promise.all([
    bundle({ pop: getEntryPoint("pop") }, folder, {
      plugins: getPlugins(schemas.workers),
      emulation: POP_EMULATION,
    }),
    bundle({ core: getEntryPoint("core") }, folder, {
      plugins: getPlugins(schemas.objects),
      emulation: { playsNetwork: true },
    }),
  ]);
  const missing = names.filter((name) => !found.has(name));
  if (missing.length > 0) {
    throw new ClusterError(`no constant ${missing.join(", ")} in shared/ or plugins/`);
  }
}

interface BundleOptions extends Pick<BuildOptions, "alias" | "plugins" | "minify" | "keepNames"> {
  /** How production's rules apply, if they are switched on. */
  readonly emulation?: EmulationOptions;
}

/** The source of another commit lacks this file, because Git ignores it. */
const GENERATED_FILES: Plugin = {
  name: "generated files",
  setup: ({ onResolve }) =>
    onResolve({ filter: /\/openapi-text\.json$/ }, () => ({
      path: join(SOURCE, "plugins/api/openapi-text.json"),
    })),
};

/** Bundles each entry point into `folder`, under its name. */
export async function bundle(
  entryPoints: Record<string, string>,
  folder: string,
  { emulation = {}, plugins = [], ...more }: BundleOptions = {},
): Promise<void> {
  await build({
    entryPoints,
    outdir: folder,
    bundle: true,
    format: "esm",
    target: "es2024",
    conditions: ["workerd", "worker", "browser"],
    external: ["cloudflare:workers", "node:assert", "node:async_hooks", "node:buffer"],
    logLevel: "silent",
    plugins: [...(hasProductionRules() ? [emulateProduction(emulation)] : []), ...plugins, GENERATED_FILES],
    ...more,
  }).catch((error: unknown) => {
    throw new ClusterError(`the Worker does not build: ${getErrorMessage(error)}`);
  });
}

const getSchemaPlugins = (schema: number | undefined): Plugin[] =>
  schema === undefined ? [] : [overrideSchema(schema)];

/** Imitates another release by replacing the newest schema version in this source. */
const overrideSchema = (schema: number): Plugin => ({
  name: "schema",
  setup: ({ onLoad }) =>
    onLoad({ filter: /[/\\]shared[/\\]protocol[/\\]schema\.ts$/ }, () => {
      // The lease schema stays the same: a release writes a new one only once the previous release can read it.
      const numbers = { SCHEMA: schema, SCHEMA_MIN, LEASE_SCHEMA, PLAN_WINDOWS_SCHEMA };
      const contents = Object.entries(numbers).map(([name, number]) => `export const ${name} = ${number};`);
      return { contents: contents.join("\n") };
    }),
});

/**
 * Replaces the values of exported constants.
 * @param found receives the name of each constant that was replaced
 */
export const overrideConstants = (limits: Limits, found: Set<string>): Plugin => ({
  name: "limits",
  setup: ({ onLoad }) =>
    onLoad({ filter: /[/\\](?:shared|plugins)[/\\].*\.ts$/ }, ({ path }) => {
      let contents = readFileSync(path, "utf8");
      for (const [name, value] of Object.entries(limits)) {
        const pattern = new RegExp(
          `(?<=export const ${name}(?:: DurationMs = durationMs\\(|(?:: number)? = ))[^;)]+`,
        );
        if (pattern.test(contents)) {
          found.add(name);
        }
        contents = contents.replace(pattern, String(value));
      }
      return { contents, loader: "ts" };
    }),
});
