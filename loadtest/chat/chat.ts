/** Runs `examples/chat` on a local cluster, with one isolate of the example's Worker in each POP. */
import { randomBytes } from "node:crypto";
import { mkdir, mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ENTRIES, ROOT } from "../../scripts/entries.ts";
import type { RuleTable } from "../../shared/rules/parsing/rule-table.ts";
import { DEFAULT_POPS, resolvePops } from "../../simulation/tools/pops.ts";
import { bundle } from "../cluster/bundle.ts";
import {
  buildWorkerdConfig,
  NO_INTERNET,
  socket,
  storage,
  variable,
  variables,
  worker,
} from "../cluster/config.ts";
import { chooseFree, HOST, requireFree } from "../cluster/ports.ts";
import type { Pop } from "../cluster/types.ts";
import { startWorkerd } from "../cluster/workerd-process.ts";
import { readWranglerFile } from "../cluster/wrangler-file.ts";
import { readAssets } from "./files.ts";

const EXAMPLE = join(ROOT, "examples/chat");
/** The Durable Object class of each binding. */
const CLASSES = { PERSON: "ChatPerson", KEY_OWNER: "KeyOwner" };

export interface ChatOptions {
  /** The port of the first POP. The others use the following ports. The default, 0, selects free ports. */
  readonly port?: number;
  /** Multiplies all round trips. The default is 1. */
  readonly distance?: number;
  /** Replaces the example's rules. */
  readonly rules?: RuleTable;
  /** Receives each line that the Workers print. */
  readonly onOutput?: (line: string) => void;
  /** Cancels the startup. */
  readonly signal?: AbortSignal;
}

export interface Chat {
  readonly pops: readonly Pop[];
  /** Resolves with the reason when workerd exits. */
  readonly ended: Promise<string>;
  /** Resets a person's Durable Object, which drops its memory and its connections. */
  kill(person: string): Promise<void>;
  stop(): Promise<void>;
}

/** Rejects with a `ClusterError` if the cluster fails to start. */
export async function startChat(options: ChatOptions = {}): Promise<Chat> {
  const { port = 0, distance = 1, onOutput = () => undefined, signal } = options;
  const cities = resolvePops(DEFAULT_POPS);
  const [controlPort = 0, ...free] = await chooseFree(cities.length + 1);
  const ports = port === 0 ? free : cities.map((_, index) => port + index);
  await requireFree(cities.map(({ name }, index) => ({ port: ports[index] ?? 0, use: name })));
  const pops = cities.map((city, index) => ({ ...city, url: `http://${HOST}:${ports[index]}` }));
  const folder = await mkdtemp(join(tmpdir(), "onecount-chat-"));
  const remove = () => rm(folder, { recursive: true, force: true });
  try {
    await mkdir(join(folder, "storage"));
    const configFile = join(folder, "config.capnp");
    await Promise.all([
      writeFile(
        configFile,
        createConfig(pops, distance, controlPort, join(folder, "storage"), options.rules),
      ),
      bundle({ core: getEntryPath("core"), pop: getEntryPath("pop") }, folder, { alias: ALIASES }),
    ]);
    const sockets = ["control", ...pops.map(({ name }) => name)];
    const workerd = await startWorkerd({ configFile, folder, sockets, onOutput, signal });
    return {
      pops,
      ended: workerd.ended,
      async kill(person) {
        const response = await fetch(`http://${HOST}:${controlPort}/kill/${person}`, { method: "POST" });
        if (!response.ok) {
          throw new Error(await response.text());
        }
      },
      stop: () => workerd.stop().then(remove),
    };
  } catch (error) {
    await remove();
    throw error;
  }
}

const getEntryPath = (name: "core" | "pop" | "onecount"): string =>
  join(ROOT, "loadtest/chat/workerd", `${name}.ts`);

/** The example imports the package from its source, so that nothing has to be packed. */
const ALIASES = {
  example: join(EXAMPLE, "src/index.ts"),
  "onecount/itty": join(ROOT, ENTRIES.itty),
  onecount: getEntryPath("onecount"),
};

function createConfig(
  pops: readonly Pop[],
  distance: number,
  controlPort: number,
  storageFolder: string,
  rules?: RuleTable,
): string {
  const {
    vars,
    compatibilityDate = "",
    compatibilityFlags,
  } = readWranglerFile(join(EXAMPLE, "wrangler.toml"));
  const compatibility = { compatibilityDate, compatibilityFlags };
  const secret = randomBytes(32).toString("hex");
  const common = variables({ ...vars, KEY_SECRET: secret, ...(rules && { RULES: rules }) });
  const bindings = Object.entries(CLASSES);
  const own = bindings.map(([name, type]) => `(name = "${name}", durableObjectNamespace = "${type}")`);
  const classes = bindings.map(
    ([, type]) => `(className = "${type}", uniqueKey = "${type}", enableSql = true)`,
  );
  const objects = `
      durableObjectNamespaces = [${classes.join(", ")}],
      durableObjectStorage = (localDisk = "storage"),`;
  const popBindings = [
    ...common,
    ...bindings.map(
      ([name, type]) =>
        `(name = "${name}", durableObjectNamespace = (className = "${type}", serviceName = "core"))`,
    ),
    `(name = "PLACES", service = (name = "core", entrypoint = "Places"))`,
    variable("CLUSTER", { pops, distance }),
    variable("FILES", readAssets(join(EXAMPLE, "public"))),
  ];
  return buildWorkerdConfig(
    [
      worker("core", "core.js", compatibility, [...common, ...own], objects),
      ...pops.map((pop) => worker(pop.name, "pop.js", compatibility, [...popBindings, variable("POP", pop)])),
      storage(storageFolder),
      NO_INTERNET,
    ],
    [
      socket("control", `${HOST}:${controlPort}`, "core"),
      ...pops.map(({ name, url }) => socket(name, new URL(url).host, name)),
    ],
  );
}
