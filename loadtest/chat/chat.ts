/** The chat of `examples/chat` on the POPs of a local cluster: the example's Worker in an isolate for each. */
import { randomBytes } from "node:crypto";
import { mkdir, mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ENTRIES, ROOT } from "../../scripts/entries.ts";
import { bundle } from "../cluster/bundle.ts";
import { configOf, NO_INTERNET, socket, storage, variable, variables, worker } from "../cluster/config.ts";
import { DEFAULT_POPS, resolvePops } from "../cluster/pops.ts";
import { chooseFree, HOST, requireFree } from "../cluster/ports.ts";
import type { Pop } from "../cluster/shapes.ts";
import { startWorkerd } from "../cluster/workerd-process.ts";
import { readWranglerFile } from "../cluster/wrangler-file.ts";
import { filesIn } from "./files.ts";

const EXAMPLE = join(ROOT, "examples/chat");
/** The classes by their bindings. */
const CLASSES = { PERSON: "ChatPerson", KEY_OWNER: "KeyOwner" };

export interface ChatOptions {
  /** Port of the first POP; the others follow. 0, the default: any free ports. */
  readonly port?: number;
  /** Factor on all round trips. Default 1. */
  readonly distance?: number;
  /** In place of the example's own. */
  readonly rules?: readonly unknown[];
  /** Gets each line that the Workers print; default: nobody. */
  readonly onOutput?: (line: string) => void;
  /** Ends a start under way. */
  readonly signal?: AbortSignal;
}

export interface Chat {
  readonly pops: readonly Pop[];
  /** Resolves when workerd ends, with the reason in words. */
  readonly ended: Promise<string>;
  /** Drops the memory and the connections of a person's object. */
  kill(person: string): Promise<void>;
  stop(): Promise<void>;
}

/** Rejects with `ClusterError` when it does not start. */
export async function startChat(options: ChatOptions = {}): Promise<Chat> {
  const { port = 0, distance = 1, onOutput = () => undefined, signal } = options;
  const cities = resolvePops(DEFAULT_POPS);
  const [orders = 0, ...free] = await chooseFree(cities.length + 1);
  const ports = port === 0 ? free : cities.map((_, index) => port + index);
  await requireFree(cities.map(({ name }, index) => ({ port: ports[index] ?? 0, use: name })));
  const pops = cities.map((city, index) => ({ ...city, url: `http://${HOST}:${ports[index]}` }));
  const folder = await mkdtemp(join(tmpdir(), "onecount-chat-"));
  const remove = () => rm(folder, { recursive: true, force: true });
  try {
    await mkdir(join(folder, "storage"));
    const configFile = join(folder, "config.capnp");
    await Promise.all([
      writeFile(configFile, configFor(pops, distance, orders, join(folder, "storage"), options.rules)),
      bundle({ core: entryOf("core"), pop: entryOf("pop") }, folder, { alias: ALIASES }),
    ]);
    const sockets = ["orders", ...pops.map(({ name }) => name)];
    const workerd = await startWorkerd({ configFile, folder, sockets, onOutput, signal });
    return {
      pops,
      ended: workerd.ended,
      async kill(person) {
        const answer = await fetch(`http://${HOST}:${orders}/kill/${person}`, { method: "POST" });
        if (!answer.ok) throw new Error(await answer.text());
      },
      stop: () => workerd.stop().then(remove),
    };
  } catch (error) {
    await remove();
    throw error;
  }
}

const entryOf = (name: "core" | "pop" | "onecount"): string =>
  join(ROOT, "loadtest/chat/workerd", `${name}.ts`);

/** The example, and the package that it imports: its source, so that nothing has to be packed. */
const ALIASES = {
  example: join(EXAMPLE, "src/index.ts"),
  "onecount/itty": join(ROOT, ENTRIES.itty),
  onecount: entryOf("onecount"),
};

function configFor(
  pops: readonly Pop[],
  distance: number,
  orders: number,
  storageFolder: string,
  rules?: readonly unknown[],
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
  const own = bindings.map(([name, of]) => `(name = "${name}", durableObjectNamespace = "${of}")`);
  const classes = bindings.map(([, of]) => `(className = "${of}", uniqueKey = "${of}", enableSql = true)`);
  const objects = `
      durableObjectNamespaces = [${classes.join(", ")}],
      durableObjectStorage = (localDisk = "storage"),`;
  const popBindings = [
    ...common,
    ...bindings.map(
      ([name, of]) =>
        `(name = "${name}", durableObjectNamespace = (className = "${of}", serviceName = "core"))`,
    ),
    `(name = "PLACES", service = (name = "core", entrypoint = "Places"))`,
    variable("CLUSTER", { pops, distance }),
    variable("FILES", filesIn(join(EXAMPLE, "public"))),
  ];
  return configOf(
    [
      worker("core", "core.js", compatibility, [...common, ...own], objects),
      ...pops.map((pop) => worker(pop.name, "pop.js", compatibility, [...popBindings, variable("POP", pop)])),
      storage(storageFolder),
      NO_INTERNET,
    ],
    [
      socket("orders", `${HOST}:${orders}`, "core"),
      ...pops.map(({ name, url }) => socket(name, new URL(url).host, name)),
    ],
  );
}
