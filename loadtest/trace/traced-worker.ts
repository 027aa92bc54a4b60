/** The deployable Worker in workerd, with a note of each function that it calls. */
import { mkdir, mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join, relative, sep } from "node:path";
import { fileURLToPath } from "node:url";
import type { Plugin } from "esbuild";
import { bundle } from "../cluster/bundle.ts";
import { configOf, NO_INTERNET, objects, socket, storage, variables, worker } from "../cluster/config.ts";
import { chooseFree, HOST } from "../cluster/ports.ts";
import { startWorkerd } from "../cluster/workerd-process.ts";
import { DEFAULT_WRANGLER_FILE, readWranglerFile } from "../cluster/wrangler-file.ts";
import { type NamedFunction, noted } from "./functions.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const ENTRY = fileURLToPath(new URL("./workerd/traced.ts", import.meta.url));
const SERVICE = "traced";

export interface Called extends NamedFunction {
  /** From the project's root. */
  readonly file: string;
}

export interface TracedWorker {
  readonly url: string;
  /** What has happened since this was asked last, in order: functions were called, and messages came, told as text. */
  events(): Promise<readonly (Called | string)[]>;
  stop(): Promise<void>;
}

export async function startTraced(rules: readonly object[]): Promise<TracedWorker> {
  const folder = await mkdtemp(join(tmpdir(), "onecount-trace-"));
  const all: Called[] = [];
  const [port = 0] = await chooseFree(1);
  const { compatibilityDate = "2026-10-01", compatibilityFlags } = readWranglerFile(DEFAULT_WRANGLER_FILE);
  const bindings = [
    ...variables({ RULES: rules, KEY_SECRET: "the secret of a trace" }),
    `(name = "KEY_OWNER", durableObjectNamespace = "KeyOwner")`,
    `(name = "REGION_HUB", durableObjectNamespace = "RegionHub")`,
  ];
  const platform = { compatibilityDate, compatibilityFlags };
  const services = [
    worker(SERVICE, `${SERVICE}.js`, platform, bindings, objects("KeyOwner", "RegionHub")),
    storage(join(folder, "storage")),
    NO_INTERNET,
  ];
  const configFile = join(folder, "config.capnp");
  await mkdir(join(folder, "storage"));
  await bundle({ [SERVICE]: ENTRY }, folder, { plugins: [noting(all)] });
  await writeFile(configFile, configOf(services, [socket(SERVICE, `${HOST}:${port}`, SERVICE)]));
  const { stop } = await startWorkerd({ configFile, folder, sockets: [SERVICE], onOutput: () => undefined });
  const url = `http://${HOST}:${port}`;
  return {
    url,
    async events() {
      const events = (await (await fetch(`${url}/events`)).json()) as readonly (number | string)[];
      return events.map((event) => (typeof event === "string" ? event : (all[event] as Called)));
    },
    stop: () => stop().then(() => rm(folder, { recursive: true, force: true })),
  };
}

/** Notes the functions of everything that is deployed. @param all gets them, in the order of their places */
const noting = (all: Called[]): Plugin => ({
  name: "notes",
  setup: ({ onLoad }) =>
    onLoad({ filter: /[/\\](?:coordinator|plugins|presets|shared|worker)[/\\].*\.ts$/ }, async ({ path }) => {
      const file = relative(ROOT, path).replaceAll(sep, "/");
      if (!/^(?:coordinator|plugins|presets|shared|worker)\//.test(file)) return undefined;
      const text = await readFile(path, "utf8");
      // Files are read side by side: from here on nothing waits.
      const first = all.length;
      const { functions, source } = noted(text, (place) => `globalThis.noteCall?.(${first + place})`);
      all.push(...functions.map((one) => ({ file, ...one })));
      return { contents: source, loader: "ts" };
    }),
});
