/** Runs Workers in a separate workerd process. */

import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { LATEST_FEATURES } from "../../cli/config/wrangler-version.ts";
import { DEFAULT_WRANGLER_FILE } from "../../simulation/tools/default-config.ts";
import { bundle } from "../cluster/bundle.ts";
import { buildWorkerdConfig, NO_INTERNET, socket, storage, variables, worker } from "../cluster/config.ts";
import { chooseFree, HOST } from "../cluster/ports.ts";
import { startWorkerd } from "../cluster/workerd-process.ts";
import { readWranglerFile } from "../cluster/wrangler-file.ts";
import { HttpClient } from "./http-client.ts";
import type { Scope } from "./scope.ts";

/**
 * V8 lets a heap grow by tens of megabytes before a full garbage collection, which then takes as long as thousands of
 * requests. A small heap spreads the same work evenly over the measurements.
 */
const SMALL_HEAP = ["--max-heap-size=24"];

/** Maps the internal modules of Miniflare's Workers to names that any Worker can import. */
const MINIFLARE = {
  "miniflare:shared": "miniflare/dist/src/workers/shared/index.worker.js",
  "node-internal:internal_assert": "node:assert",
  "node-internal:internal_buffer": "node:buffer",
};

/** The root of this repository. */
export const SOURCE: string = join(import.meta.dirname, "../..");
export const getEntryPath = (name: string, source: string = SOURCE): string =>
  join(source, "loadtest/bench/workerd", `${name}.ts`);

export interface Service {
  readonly entry: string;
  readonly vars: Readonly<Record<string, unknown>>;
  /** The Durable Object class of each binding. The objects run in the first service, which is named `core`. */
  readonly objects?: Readonly<Record<string, string>>;
  /** Further bindings, in workerd's configuration syntax. */
  readonly bindings?: readonly string[];
}

export interface ServeOptions {
  /** Uses V8's default heap size. */
  readonly hasDefaultHeap?: boolean;
  /** The `host:port` of a local server that receives every `fetch`. Without it, the Workers have no network access. */
  readonly outside?: string;
}

export interface Server {
  readonly pid: number;
  /** Contains `core.js`, and the Durable Objects' databases in `storage/CLASS`. */
  readonly folder: string;
  /** One for each service. */
  readonly clients: readonly HttpClient[];
}

/** Returns the proxy Worker from the source code in a folder. */
export const createProxyService = (source: string, vars: Service["vars"]): Service => ({
  entry: join(source, "worker", "index.ts"),
  vars: { ...vars, KEY_SECRET: "the secret of a benchmark" },
  objects: { KEY_OWNER: "KeyOwner", REGION_HUB: "RegionHub" },
});

/** Bundles the services as a deployment does, and starts each in its own isolate and on its own port. */
export async function serve(
  scope: Scope,
  services: readonly Service[],
  { hasDefaultHeap = false, outside }: ServeOptions = {},
): Promise<Server> {
  const folder = await scope.folder();
  const file = readWranglerFile(DEFAULT_WRANGLER_FILE);
  const platform = {
    ...file,
    compatibilityDate: file.compatibilityDate ?? LATEST_FEATURES.compatibilityDate,
  };
  const named = services.map((service, at) => ({ ...service, name: at === 0 ? "core" : `other-${at}` }));
  const entries = Object.fromEntries(named.map(({ name, entry }) => [name, entry]));
  await bundle(entries, folder, {
    minify: file.minify,
    keepNames: file.keepNames,
    alias: MINIFLARE,
  });
  const workers = named.map(({ name, vars, objects = {}, bindings = [] }) => {
    const namespaces = Object.entries(objects).map(
      ([binding, type]) =>
        `(name = "${binding}", durableObjectNamespace = (className = "${type}", serviceName = "core"))`,
    );
    const classes = Object.values(name === "core" ? objects : {}).map(
      (type) => `(className = "${type}", uniqueKey = "${type}", enableSql = true)`,
    );
    const more = `durableObjectNamespaces = [${classes}], durableObjectStorage = (localDisk = "storage"),`;
    return worker(name, `${name}.js`, platform, [...variables(vars), ...namespaces, ...bindings], more);
  });
  const ports = await chooseFree(services.length);
  const sockets = named.map(({ name }, at) => socket(name, `${HOST}:${ports[at]}`, name));
  const [configFile, stored] = [join(folder, "config.capnp"), join(folder, "storage")];
  await mkdir(stored);
  const internet = outside
    ? `(name = "internet", external = (address = "${outside}", http = ()))`
    : NO_INTERNET;
  const all = [...workers, storage(stored), internet];
  await writeFile(configFile, buildWorkerdConfig(all, sockets, hasDefaultHeap ? [] : SMALL_HEAP));
  const { pid } = scope.keep(
    await startWorkerd({
      configFile,
      folder,
      sockets: Object.keys(entries),
      onOutput: () => undefined,
      signal: scope.signal,
    }),
  );
  const clients = ports.map((port) => scope.keep(new HttpClient(`http://${HOST}:${port}`)));
  return { pid, folder, clients };
}
