/** Bundles the Worker code for workerd, as wrangler would. */
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { type BuildOptions, build, type Plugin } from "esbuild";
import { getErrorMessage } from "../../cli/terminal/run.ts";
import { LEASE_SCHEMA, SCHEMA_MIN } from "../../shared/protocol/schema.ts";
import { ClusterError } from "./error.ts";
import { emulateProduction, hasProductionRules } from "./production-rules.ts";
import type { EmulationOptions } from "./violations.ts";

const SOURCE = fileURLToPath(new URL("../..", import.meta.url));
const entryOf = (name: "pop" | "core", source = SOURCE): string =>
  join(source, "loadtest", "cluster", "workerd", `${name}.ts`);

/** Folders with the source of another release, for what is not to run this one. */
export interface Sources {
  readonly objects?: string | undefined;
  /** By the POP's name. */
  readonly pops?: Readonly<Record<string, string>> | undefined;
}

const otherPops = ({ pops = {} }: Sources): readonly string[] => [...new Set(Object.values(pops))];

/** The module that a POP runs. */
export function popModule(name: string, sources: Sources = {}): string {
  const source = sources.pops?.[name];
  return source === undefined ? "pop.js" : `pop-${otherPops(sources).indexOf(source)}.js`;
}

/** The newest schema that Workers and objects speak, where it is not the one of the source. */
export interface Schemas {
  readonly workers?: number;
  readonly objects?: number;
}

/** Bounds that are not those of the source, by their names in `shared/`: numbers, or lengths in ms. */
export type Limits = Readonly<Record<string, number>>;

export interface Code {
  readonly schemas?: Schemas | undefined;
  readonly limits?: Limits | undefined;
  readonly sources?: Sources | undefined;
}

/** A POP reaches its hub through a service of the cluster, which adds the distance. */
const POP_EMULATION: EmulationOptions = { objectBindings: ["HUB_LINK"] };

/** Writes `core.js` and the modules of the POPs into `folder`. Rejects with `ClusterError` when the source does not build. */
export async function bundleInto(
  folder: string,
  { schemas = {}, limits = {}, sources = {} }: Code = {},
): Promise<void> {
  const names = Object.keys(limits);
  const found = new Set<string>();
  const pluginsOf = (schema: number | undefined) => [
    ...speakingOf(schema),
    ...(names.length === 0 ? [] : [limiting(limits, found)]),
  ];
  const others = otherPops(sources).map((source, at) =>
    bundle({ [`pop-${at}`]: entryOf("pop", source) }, folder, { emulation: POP_EMULATION }),
  );
  await Promise.all([
    bundle({ pop: entryOf("pop") }, folder, {
      plugins: pluginsOf(schemas.workers),
      emulation: POP_EMULATION,
    }),
    bundle({ core: entryOf("core", sources.objects) }, folder, {
      plugins: pluginsOf(schemas.objects),
      emulation: { playsNetwork: true },
    }),
    ...others,
  ]);
  const missing = names.filter((name) => !found.has(name));
  if (missing.length > 0) throw new ClusterError(`no bound ${missing.join(", ")} in shared/`);
}

interface BundleOptions extends Pick<BuildOptions, "alias" | "plugins" | "minify" | "keepNames"> {
  /** How production's rules apply, if they are switched on. */
  readonly emulation?: EmulationOptions;
}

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
    // Names of functions and classes appear in error messages.
    keepNames: true,
    logLevel: "silent",
    plugins: hasProductionRules() ? [emulateProduction(emulation), ...plugins] : plugins,
    ...more,
  }).catch((error: unknown) => {
    throw new ClusterError(`the Worker does not build: ${getErrorMessage(error)}`);
  });
}

const speakingOf = (schema: number | undefined): Plugin[] => (schema === undefined ? [] : [speaking(schema)]);

/** Another release, as far as schemas go: this source with another number in place of its newest. */
const speaking = (schema: number): Plugin => ({
  name: "schema",
  setup: ({ onLoad }) =>
    onLoad({ filter: /[/\\]shared[/\\]protocol[/\\]schema\.ts$/ }, () => {
      // The conversation is the same: a release writes a new schema of that only when the one before reads it.
      const numbers = { SCHEMA: schema, SCHEMA_MIN, LEASE_SCHEMA };
      const contents = Object.entries(numbers).map(([name, number]) => `export const ${name} = ${number};`);
      return { contents: contents.join("\n") };
    }),
});

/** @param found the names of the bounds that there are */
export const limiting = (limits: Limits, found: Set<string>): Plugin => ({
  name: "limits",
  setup: ({ onLoad }) =>
    onLoad({ filter: /[/\\](?:shared|plugins)[/\\].*\.ts$/ }, async ({ path }) => {
      let contents = await readFile(path, "utf8");
      for (const [name, value] of Object.entries(limits)) {
        const known = new RegExp(
          `(?<=export const ${name}(?:: DurationMs = durationMs\\(|(?:: number)? = ))[^;)]+`,
        );
        if (known.test(contents)) found.add(name);
        contents = contents.replace(known, String(value));
      }
      return { contents, loader: "ts" };
    }),
});
