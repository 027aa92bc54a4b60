/** Workers without a cluster around them, in one workerd: each as somebody would deploy it. */
import { mkdir, mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll } from "vitest";
import { bundle } from "../../loadtest/cluster/bundle.ts";
import {
  type Compatibility,
  configOf,
  NO_INTERNET,
  socket,
  storage,
  variables,
  worker,
} from "../../loadtest/cluster/config.ts";
import { HOST } from "../../loadtest/cluster/ports.ts";
import { startWorkerd, type WorkerdProcess } from "../../loadtest/cluster/workerd-process.ts";

const CLASSES = { KEY_OWNER: "KeyOwner", REGION_HUB: "RegionHub" } as const;
type ClassName = (typeof CLASSES)[keyof typeof CLASSES];

export interface Site extends Partial<Compatibility> {
  /** The text of its module. */
  readonly code: string;
  readonly variables?: Readonly<Record<string, unknown>>;
  /** The site that it hands requests to. */
  readonly origin?: string;
  /** The site that has its static files. */
  readonly assets?: string;
  /** The sites whose objects it has, by their classes; its own unless it says so. */
  readonly objects?: Partial<Readonly<Record<ClassName, string>>>;
  /** The classes that it exports; without any it has no objects at all. */
  readonly classes?: readonly ClassName[];
  /** Whether it has bindings for its classes; by default it has. */
  readonly isBound?: boolean;
}

export interface Surroundings extends Pick<NonNullable<Parameters<typeof bundle>[2]>, "alias" | "plugins"> {
  /** `host:port` of the only server that they can reach. */
  readonly outside?: string;
  /** A folder for what objects store, which is kept at the end. */
  readonly kept?: string;
  /** Further arguments of `workerd serve`. */
  readonly args?: readonly string[];
  readonly onOutput?: (line: string) => void;
}

export interface Workers extends WorkerdProcess {
  /** By their names. */
  readonly urls: Readonly<Record<string, string>>;
}

/** Starts them until the tests of the file, or of the `describe`, are done. Resolves to their URLs by their names. */
export async function startWorkers(
  sites: Readonly<Record<string, Site>>,
  surroundings?: Surroundings,
): Promise<Workers["urls"]> {
  const { urls, stop } = await runWorkers(sites, surroundings);
  afterAll(stop);
  return urls;
}

/** Starts them until they are stopped. */
export async function runWorkers(
  sites: Readonly<Record<string, Site>>,
  { outside, kept, args = [], onOutput = () => undefined, ...build }: Surroundings = {},
): Promise<Workers> {
  const folder = await mkdtemp(join(tmpdir(), "onecount-workers-"));
  const stored = kept ?? join(folder, "storage");
  await mkdir(stored, { recursive: true });
  const names = Object.keys(sites);
  // Many are the same program with other variables.
  const programs = [...new Set(Object.values(sites).map(({ code }) => code))];
  const fileOf = (code: string): string => `program-${programs.indexOf(code)}`;
  for (const code of programs) await writeFile(join(folder, `${fileOf(code)}.source.ts`), code);
  const entries = programs.map((code) => [fileOf(code), join(folder, `${fileOf(code)}.source.ts`)]);
  await bundle(Object.fromEntries(entries), folder, build);
  const services = Object.entries(sites).map(([name, site]) =>
    serviceOf(name, `${fileOf(site.code)}.js`, site),
  );
  const network =
    outside === undefined
      ? NO_INTERNET
      : `(name = "internet", external = (address = "${outside}", http = ()))`;
  const sockets = names.map((name) => socket(name, `${HOST}:0`, name));
  const configFile = join(folder, "config.capnp");
  await writeFile(configFile, configOf([...services, storage(stored), network], sockets));
  const workerd = await startWorkerd({ configFile, folder, sockets: names, args, onOutput });
  return {
    ...workerd,
    urls: Object.fromEntries(names.map((name) => [name, `http://${HOST}:${workerd.ports.get(name)}`])),
    stop: () => workerd.stop().then(() => rm(folder, { recursive: true, force: true })),
  };
}

function serviceOf(
  name: string,
  module: string,
  { classes = Object.values(CLASSES), isBound = true, ...site }: Site,
): string {
  const bound = Object.entries(CLASSES).filter(([, className]) => isBound && classes.includes(className));
  const bindings = [
    ...variables(site.variables ?? {}),
    ...(site.origin === undefined ? [] : [`(name = "ORIGIN", service = "${site.origin}")`]),
    ...(site.assets === undefined ? [] : [`(name = "ASSETS", service = "${site.assets}")`]),
    ...bound.map(([binding, className]) => {
      const owner = site.objects?.[className] ?? name;
      return `(name = "${binding}", durableObjectNamespace = (className = "${className}", serviceName = "${owner}"))`;
    }),
  ];
  const namespaces = classes.map(
    (className) => `(className = "${className}", uniqueKey = "${name}-${className}", enableSql = true)`,
  );
  const objects = `durableObjectNamespaces = [${namespaces.join(", ")}], durableObjectStorage = (localDisk = "storage"),`;
  const compatibility = { compatibilityDate: "2026-10-01", compatibilityFlags: [], ...site };
  return worker(name, module, compatibility, bindings, classes.length === 0 ? "" : objects);
}
