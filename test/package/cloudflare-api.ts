/** A mock of Cloudflare's API on loopback, which remembers each Worker's code and secrets. */
import { once } from "node:events";
import { mkdirSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { onTestFinished } from "vitest";
import { bash, type Shell } from "./shells.ts";
import { type CommandResult, run } from "./tools.ts";

interface Binding {
  readonly name: string;
  readonly type: string;
  readonly text?: string;
  readonly service?: string;
  readonly script_name?: string;
}

export interface Upload {
  readonly name: string;
  readonly code: string;
  readonly exports?: object;
  readonly bindings: readonly Binding[];
  /** The bound Workers that had no code at the time of the upload. */
  readonly missingWorkers: readonly string[];
}

interface RunOptions {
  readonly shell?: Shell;
  /** Each user has a home folder of their own. */
  readonly user?: string;
  /** The Worker in whose build of Workers Builds the command runs. */
  readonly build?: string | undefined;
}

interface AccountState {
  readonly uploads: Upload[];
  /** The secrets of each Worker that exists. */
  readonly secrets: Map<string, Record<string, string>>;
  /** The plain variables that were set in Cloudflare's dashboard, which creates a new version. */
  readonly variables: Map<string, Record<string, string>>;
  /** The Workers whose latest version is not the deployed one, as after a rollback. */
  readonly undeployed: Set<string>;
}

export interface Account extends AccountState {
  /** The account `SECOND_ID`, for which the token is valid too. */
  readonly second: AccountState;
  getHome(user?: string): string;
  run(script: string, options?: RunOptions): Promise<CommandResult>;
}

export const ID = "0".repeat(32);
export const SECOND_ID = "2".repeat(32);
const TOKEN = "made-up";
const SUBDOMAIN = { enabled: true, previews_enabled: false };

const succeed = (result: unknown): Response =>
  Response.json({ success: true, errors: [], messages: [], result });
const refuse = (status: number, code: number, message: string): Response =>
  Response.json({ success: false, errors: [{ code, message }] }, { status });

async function recordUpload(
  { uploads, secrets, variables, undeployed }: AccountState,
  name: string,
  form: FormData,
): Promise<void> {
  const read = (part: ReturnType<FormData["get"]>): Promise<string> => new Response(part).text();
  const metadata = JSON.parse(await read(form.get("metadata") ?? form.get("settings")));
  const bindings: readonly Binding[] = metadata.bindings ?? [];
  const missingWorkers = bindings
    .flatMap((binding) => binding.service ?? binding.script_name ?? [])
    .filter((bound) => !uploads.some((upload) => upload.name === bound));
  const code = await read(form.get(metadata.main_module));
  // `secret bulk` creates a missing Worker with a placeholder. In older versions, it then sends settings without code.
  if (code !== "" && code !== "export default { fetch() {} }") {
    uploads.push({ name, code, exports: metadata.exports, bindings, missingWorkers });
    undeployed.delete(name);
    if (!metadata.keep_bindings?.includes("plain_text")) {
      variables.delete(name);
    }
  }
  const added = bindings.filter(({ type }) => type === "secret_text").map((each) => [each.name, each.text]);
  // A deployment never deletes a secret.
  secrets.set(name, { ...secrets.get(name), ...Object.fromEntries(added) });
}

/** Each Worker has two versions. Wrangler reads them under `/scripts/`, and cf under `/workers/`, in another format. */
function respondForVersions(path: string, variables: Record<string, string> = {}): Response {
  const isScript = path.includes("/scripts/");
  const versions = [
    { id: "newer", metadata: { created_on: "2026-10-02T00:00:00Z" } },
    { id: "older", metadata: { created_on: "2026-10-01T00:00:00Z" } },
  ];
  if (path.endsWith("/versions")) {
    return succeed(isScript ? { items: versions } : versions);
  }
  const bindings = path.endsWith("/older")
    ? []
    : Object.entries(variables).map(([name, text]) => ({ name, type: "plain_text", text }));
  return succeed(isScript ? { resources: { bindings } } : { bindings });
}

async function respondForWorkers(state: AccountState, path: string, request: Request): Promise<Response> {
  const [, name] = /\/workers\/(?:scripts|services|workers)\/([^/]+)/.exec(path) ?? [];
  if (name === undefined) {
    return succeed(path.endsWith("/subdomain") ? { subdomain: "example" } : []);
  }
  if (request.method === "PATCH" && /\/(?:secrets-bulk|settings)$/.test(path) && state.undeployed.has(name)) {
    return refuse(400, path.endsWith("/settings") ? 10214 : 10215, "Deploy the latest version first.");
  }
  if (request.headers.get("content-type")?.startsWith("multipart/")) {
    await recordUpload(state, name, await request.formData());
  }
  const secrets = state.secrets.get(name);
  if (secrets === undefined) {
    return refuse(404, 10007, "This Worker does not exist on your account.");
  }
  if (path.endsWith("/secrets-bulk")) {
    const body = (await request.json()) as { secrets: Record<string, { text: string }> };
    for (const [secret, { text }] of Object.entries(body.secrets)) {
      secrets[secret] = text;
    }
  }
  if (path.endsWith("/secrets")) {
    return request.method === "GET"
      ? succeed(Object.keys(secrets).map((secret) => ({ name: secret, type: "secret_text" })))
      : refuse(405, 10405, "`secret put` could replace a secret, so no printed step may use it.");
  }
  if (request.method === "GET" && path.includes("/versions")) {
    return respondForVersions(path, state.variables.get(name));
  }
  if (path.includes("/workers/services/")) {
    return succeed({
      default_environment: { script: { tag: `tag-${name}`, last_deployed_from: "wrangler" } },
    });
  }

  // The id of a Worker is its tag, which Wrangler compares with that of the running build.
  const isWorker = path.endsWith(`/workers/workers/${name}`);
  return succeed({
    ...SUBDOMAIN,
    id: isWorker ? `tag-${name}` : ID,
    deployment_id: ID,
    subdomain: SUBDOMAIN,
    deployments: [],
    bindings: [],
    metadata: {},
    resources: { script: {} },
  });
}

/** Every Pages project exists, and has all static files already. */
async function respondForPages(state: AccountState, path: string, request: Request): Promise<Response> {
  const [, name] = /\/pages\/projects\/([^/]+)/.exec(path) ?? [];
  if (name === undefined) {
    return succeed([]);
  }
  if (request.method === "POST") {
    // The Functions are a Worker's upload inside the deployment's form.
    const bundle = await new Response((await request.formData()).get("_worker.bundle")).text();
    const headers = { "content-type": `multipart/form-data; boundary=${/^--(.+)/.exec(bundle)?.[1]}` };
    await recordUpload(state, name, await new Response(bundle, { headers }).formData());
  }
  return succeed({
    id: ID,
    name,
    url: "https://pages.example",
    jwt: `header.${btoa("{}")}.signature`,
    production_branch: "main",
    deployment_configs: { production: {}, preview: {} },
    latest_stage: { name: "deploy", status: "success" },
  });
}

const createState = (): AccountState => ({
  uploads: [],
  secrets: new Map(),
  variables: new Map(),
  undeployed: new Set(),
});

/** Starts an account without Workers. Its commands run in `folder`. */
export async function startAccount(folder: string): Promise<Account> {
  const [state, second] = [createState(), createState()];
  const server = createServer(async (incoming, outgoing) => {
    const { method = "GET", headers } = incoming;
    const url = new URL(String(incoming.url), "http://127.0.0.1");
    const body = method === "GET" ? null : new Uint8Array(await buffer(incoming));
    const request = new Request(url, {
      method,
      body,
      headers: { "content-type": headers["content-type"] ?? "" },
    });
    const response = url.pathname.includes("/pages/")
      ? await respondForPages(state, url.pathname, request)
      : headers.authorization === `Bearer ${TOKEN}`
        ? await respondForWorkers(url.pathname.includes(SECOND_ID) ? second : state, url.pathname, request)
        : refuse(403, 9109, "Invalid access token");
    outgoing.writeHead(response.status, { "content-type": "application/json" }).end(await response.text());
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  onTestFinished(() => server.close().closeAllConnections());
  const variables = [
    `CLOUDFLARE_API_BASE_URL=http://127.0.0.1:${(server.address() as AddressInfo).port}/client/v4`,
    `CLOUDFLARE_API_TOKEN=${TOKEN}`,
    `CLOUDFLARE_ACCOUNT_ID=${ID}`,
    // These prevent checks for updates, and any download.
    "WRANGLER_HIDE_BANNER=true",
    "npm_config_offline=true",
  ];
  const listBuildVariables = (name: string): string[] => [
    "WORKERS_CI=1",
    `WRANGLER_CI_OVERRIDE_NAME=${name}`,
    `WRANGLER_CI_MATCH_TAG=tag-${name}`,
  ];
  // The name has spaces, as many home folders on Windows do.
  function getHome(user = "ann"): string {
    const home = `${folder} home of ${user}`;
    mkdirSync(home, { recursive: true });
    return home;
  }
  return {
    ...state,
    second,
    getHome,
    run: (script, { shell = bash, user, build } = {}) =>
      run(
        folder,
        "env",
        `HOME=${getHome(user)}`,
        ...variables,
        ...(build ? listBuildVariables(build) : []),
        ...shell(script),
      ),
  };
}

/** Returns all bindings of a deployed Worker by name, including its secrets and the dashboard's variables. */
export function getBindings(
  { uploads, variables, secrets }: AccountState,
  worker: string,
): Record<string, unknown> {
  const bindings = uploads.filter(({ name }) => name === worker).at(-1)?.bindings ?? [];
  return {
    ...Object.fromEntries(bindings.map((each) => [each.name, each])),
    ...variables.get(worker),
    ...secrets.get(worker),
  };
}
