/**
 * The Workers of `lone-request.ts`. Each site has a workerd process of its own, and the Durable Objects have another, so
 * that a site's CPU time includes none of theirs. workerd cannot bind a namespace across processes, so the sites reach the
 * objects through two services: one for calls, and one for WebSockets.
 */
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { LATEST_FEATURES } from "../../cli/config/wrangler-version.ts";
import { bundle } from "../cluster/bundle.ts";
import {
  buildWorkerdConfig,
  NO_INTERNET,
  objects,
  socket,
  storage,
  variables,
  worker,
} from "../cluster/config.ts";
import { HOST } from "../cluster/ports.ts";
import { startWorkerd, type WorkerdProcess } from "../cluster/workerd-process.ts";
import type { Scope } from "./scope.ts";
import { SOURCE } from "./servers.ts";

export interface Site {
  readonly url: string;
  readonly pid: number;
}

const RPC = 'http = (capnpConnectHost = "rpc")';
const COMPATIBILITY = { compatibilityDate: LATEST_FEATURES.compatibilityDate, compatibilityFlags: [] };
const VARIABLES = variables({
  KEY_SECRET: "the secret of a benchmark, of a usual length",
  RULES: { api: { match: { path: "/api/*" }, limit: 100, window: "1m" } },
  LIMIT: 100,
  WINDOW_S: 60,
});

const OBJECTS = `import { exports, WorkerEntrypoint } from "cloudflare:workers";
export { KeyOwner } from "onecount";
export { Counter } from ${JSON.stringify(join(import.meta.dirname, "workerd/counter.ts"))};

export class Calls extends WorkerEntrypoint {
  call(className, name, method, args) {
    return exports[className].getByName(name)[method](...args);
  }
}

export default {
  fetch({ url, headers }) {
    // The connection between the processes has replaced the URL's scheme.
    const original = url.replace("http:", "https:");
    return exports.KeyOwner.getByName(headers.get("X-Object")).fetch(original, { headers: { Upgrade: "websocket" } });
  },
};`;

const PLAIN_SITE = `export default {
  async fetch({ headers }, env) {
    const isAllowed = await env.CALLS.call("Counter", headers.get("CF-Connecting-IP"), "hit", []);
    return new Response("hello", { status: isAllowed ? 200 : 429 });
  },
};`;

/** A site without its hub connection would look cheap, so it fails once the hub has refused one. */
const buildLimitedSite = (entry: string): string => `import { env } from "cloudflare:workers";
import { createLimiter } from "${entry}";

let wasRefused = false;

async function connect(name, url, { headers }) {
  const response = await env.SOCKETS.fetch(url, { headers: { ...headers, "X-Object": name } });
  wasRefused ||= response.status !== 101;
  return response;
}

const getByName = (name) => new Proxy({}, {
  get(_, method) {
    if (method === "then") return undefined;
    if (method === "fetch") return (url, init) => connect(name, url, init);
    return (...args) => env.CALLS.call("KeyOwner", name, method, args);
  },
});

const site = createLimiter().protect({
  fetch: () => (wasRefused ? new Response("the hub has refused a connection", { status: 502 }) : new Response("hello")),
});
const bindings = { ...env, KEY_OWNER: { idFromName() {}, get() {}, getByName } };
export default { fetch: (request, _, ctx) => site.fetch(request, bindings, ctx) };`;

export async function serveObjects(scope: Scope): Promise<WorkerdProcess> {
  const folder = await build(scope, OBJECTS, SOURCE);
  await mkdir(join(folder, "storage"));
  const services = [
    worker("main", "main.js", COMPATIBILITY, VARIABLES, objects("KeyOwner", "Counter")),
    storage(join(folder, "storage")),
  ];
  const calls = `(name = "calls", address = "${HOST}:0", ${RPC}, service = (name = "main", entrypoint = "Calls"))`;
  return start(scope, folder, services, { calls });
}

export const servePlainSite = (scope: Scope, remote: WorkerdProcess): Promise<Site> =>
  serveSite(scope, remote, PLAIN_SITE, SOURCE);

/** @param source the root folder of this repository or of a release */
export const serveLimitedSite = (
  scope: Scope,
  remote: WorkerdProcess,
  entry: string,
  source: string,
): Promise<Site> => serveSite(scope, remote, buildLimitedSite(entry), source);

async function serveSite(scope: Scope, remote: WorkerdProcess, code: string, source: string): Promise<Site> {
  const bindings = [
    ...VARIABLES,
    '(name = "CALLS", service = "calls")',
    '(name = "SOCKETS", service = "sockets")',
  ];
  const services = [
    worker("main", "main.js", COMPATIBILITY, bindings),
    `(name = "calls", external = (address = "${HOST}:${remote.ports.get("calls")}", ${RPC}))`,
    `(name = "sockets", external = (address = "${HOST}:${remote.ports.get("main")}", http = ()))`,
  ];
  const { pid, ports } = await start(scope, await build(scope, code, source), services);
  return { pid, url: `http://${HOST}:${ports.get("main")}` };
}

/** Returns a new folder with the bundle `main.js`. */
async function build(scope: Scope, code: string, source: string): Promise<string> {
  const folder = await scope.folder();
  const main = join(folder, "source.js");
  await writeFile(main, code);

  const alias = {
    onecount: join(source, "presets/library.ts"),
    "onecount/core": join(source, "presets/core.ts"),
  };
  await bundle({ main }, folder, { alias, minify: true });
  return folder;
}

/** @param more further sockets by name, besides `main` */
async function start(
  scope: Scope,
  folder: string,
  services: readonly string[],
  more: Readonly<Record<string, string>> = {},
): Promise<WorkerdProcess> {
  const sockets = { main: socket("main", `${HOST}:0`, "main"), ...more };
  const configFile = join(folder, "config.capnp");
  await writeFile(configFile, buildWorkerdConfig([...services, NO_INTERNET], Object.values(sockets)));

  const options = { configFile, folder, sockets: Object.keys(sockets), args: ["--experimental"] };
  return scope.keep(await startWorkerd({ ...options, onOutput: console.error, signal: scope.signal }));
}
