/** Secrets from Miniflare's local Secrets Store, in the deployable Worker, a middleware, the service binding and a Durable Object. */

import { createHmac } from "node:crypto";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import type { Plugin } from "esbuild";
import { convertV4MiniflareOptions, Miniflare, Response as WorkerResponse } from "miniflare";
import { afterAll, describe, expect, it, vi } from "vitest";
import { LATEST_FEATURES } from "../../cli/config/wrangler-version.ts";
import { bundle } from "../../loadtest/cluster/bundle.ts";

const source = (path: string): string =>
  JSON.stringify(fileURLToPath(new URL(`../../${path}`, import.meta.url)));

/** Each program lets the test move its clock, and call the service binding. */
const createProgram = (handler: string): string => `
import { createLimiter } from ${source("presets/library.ts")};
import { dashboard } from ${source("plugins/dashboard/index.ts")};
import deployable from ${source("worker/index.ts")};
export * from ${source("worker/index.ts")};
const handler = ${handler};
const now = Date.now;
let aheadMs = 0;
Date.now = () => now() + aheadMs;
export default {
  async fetch(request, env, ctx) {
    const { pathname } = new URL(request.url);
    if (pathname === "/test/clock") return Response.json((aheadMs += await request.json()));
    if (pathname === "/test/limit")
      return Response.json(await env.LIMITER.limit(await request.json()).catch((error) => ({ error: error.message })));
    return handler.fetch(request, env, ctx);
  },
};`;
const PROGRAMS = {
  worker: createProgram("deployable"),
  middleware: createProgram('createLimiter({ plugins: [dashboard] }).protect(() => new Response("hello"))'),
};
const withoutPage: Plugin = {
  name: "without-page",
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^onecount:page$/ }, ({ path }) => ({ path, namespace: "page" }));
    onLoad({ filter: /./, namespace: "page" }, () => ({
      contents: 'export const FILES = { "index.html": "dashboard" }, VERSION = "1";',
    }));
  },
};

const SECRETS = {
  ADMIN_TOKEN: "admin-0123456789abcdef",
  VIEW_TOKEN: "view-0123456789abcdef",
  KEY_SECRET: "keys-0123456789abcdef",
  KEY_SECRET_PREVIOUS: "older-0123456789abcdef",
  TRUSTED_PROXIES: "header:x-proxy=proxy-0123456789abcdef",
  WARN_URL: "https://hooks.example/path-0123456789abcdef",
  WARN_SECRET: btoa("signing-0123456789abcdef"),
};
type SecretName = keyof typeof SECRETS;
const NAMES = Object.keys(SECRETS) as SecretName[];
const rule = { window: "30d", threshold: 1, lease: 0, grace: 0, deadline: "10s", algorithm: "fixed-window" };
const RULES = {
  test: { ...rule, match: { path: "/" }, limit: 2 },
  warned: { ...rule, match: { path: "/warned" }, limit: 4, warn_at: 0.5 },
};

const folder = await mkdtemp(join(tmpdir(), "onecount-secrets-"));
for (const [name, code] of Object.entries(PROGRAMS)) {
  await writeFile(join(folder, `${name}.ts`), code);
}
const entries = Object.keys(PROGRAMS).map((name) => [name, join(folder, `${name}.ts`)]);
await bundle(Object.fromEntries(entries), folder, { plugins: [withoutPage] });

const logs: string[] = [];
const webhooks: { readonly url: string; readonly headers: Record<string, string>; readonly body: string }[] =
  [];

/** Each Worker has a store and Durable Objects of its own. */
async function describeWorker(name: string, program: string) {
  return {
    name,
    modules: true,
    script: await readFile(join(folder, `${program}.js`), "utf8"),
    compatibilityDate: LATEST_FEATURES.compatibilityDate,
    bindings: { RULES },
    secretsStoreSecrets: Object.fromEntries(
      NAMES.map((secret) => [secret, { store_id: name, secret_name: secret }]),
    ),
    durableObjects: { KEY_OWNER: { className: "KeyOwner", useSQLite: true } },
    serviceBindings: { LIMITER: { name, entrypoint: "RateLimiter" } },
    async outboundService(request: {
      url: string;
      headers: Iterable<[string, string]>;
      text(): Promise<string>;
    }) {
      webhooks.push({
        url: request.url,
        headers: Object.fromEntries(request.headers),
        body: await request.text(),
      });
      return new WorkerResponse();
    },
  };
}

const programs = Object.keys(PROGRAMS);
const workers = await Promise.all(
  programs.flatMap((program) => [
    describeWorker(program, program),
    describeWorker(`empty-${program}`, program),
  ]),
);
const miniflare = new Miniflare(
  convertV4MiniflareOptions({
    cf: false,
    handleStructuredLogs: ({ message }) => void logs.push(message),
    workers: workers.map((worker) => ({ ...worker, unsafeDirectSockets: [{ host: "127.0.0.1" }] })),
  }),
);
afterAll(async () => {
  await miniflare.dispose();
  await rm(folder, { recursive: true, force: true });
});

async function connect(name: string) {
  const base = await miniflare.unsafeGetDirectURL(name);
  const send = async (path: string, headers: Record<string, string>, body?: unknown) => {
    const init = body === undefined ? { headers } : { headers, method: "POST", body: JSON.stringify(body) };
    const response = await fetch(new URL(path, base), init);
    return { status: response.status, text: await response.text() };
  };
  const ids = new Map<SecretName, string>();
  const openStore = async (secret: SecretName) => (await miniflare.getSecretsStoreSecretAPI(secret, name))();
  return {
    /** Creates or rotates a secret. */
    async set(secret: SecretName, value: string = SECRETS[secret]) {
      ids.set(secret, await (await openStore(secret)).create(value));
    },
    remove: async (secret: SecretName) => (await openStore(secret)).delete(ids.get(secret) ?? ""),
    advanceClock: (ms: number) => send("/test/clock", {}, ms),
    limit: async (key: string) => JSON.parse((await send("/test/limit", {}, { rule: "test", key })).text),
    api: (token: string, path = "rules", body?: object) =>
      send(`/_onecount/v1/${path}`, { Authorization: `Bearer ${token}` }, body),
    visit: (ip: string, headers: Record<string, string> = {}, path = "/") =>
      send(path, { "CF-Connecting-IP": ip, ...headers }),
  };
}
type Connected = Awaited<ReturnType<typeof connect>>;

async function visitThrice(
  worker: Connected,
  ip: string,
  headers?: Record<string, string>,
): Promise<number[]> {
  const statuses: number[] = [];
  for (let sent = 0; sent < 3; sent += 1) {
    statuses.push((await worker.visit(ip, headers)).status);
  }
  return statuses;
}

async function hashKey(worker: Connected, token = SECRETS.ADMIN_TOKEN): Promise<string> {
  const { text } = await worker.api(token, "find", { key: "ann" });
  return JSON.parse(text).found[0].hash;
}

const POLL = { timeout: 30_000, interval: 100 };

describe.each(programs)("a %s with secrets in the store", async (program) => {
  const worker = await connect(program);
  for (const name of NAMES) {
    await worker.set(name);
  }

  it("accepts the stored tokens, and not the text of the binding", async () => {
    const ban = { rule: "test", key: "203.0.113.1", seconds: 60 };
    expect((await worker.api("[object Fetcher]", "block", ban)).status).toBe(404);
    expect((await worker.api(SECRETS.VIEW_TOKEN, "block", ban)).status).toBe(403);
    expect((await worker.visit(ban.key)).status).toBe(200);
    expect((await worker.api(SECRETS.VIEW_TOKEN)).status).toBe(200);
    expect((await worker.api(SECRETS.ADMIN_TOKEN, "block", ban)).status).toBe(200);
    expect((await worker.visit(ban.key)).status).toBe(429);
    if (program === "middleware") {
      expect((await worker.visit(ban.key, {}, "/_onecount/live/")).text).toBe("dashboard");
    }
  });

  it("shares its counters with the service binding", async () => {
    expect(await worker.limit("203.0.113.2")).toMatchObject({ success: true });
    expect(await visitThrice(worker, "203.0.113.2")).toEqual([200, 429, 429]);
  });

  it("trusts the proxy that sends the stored secret", async () => {
    for (const client of ["198.51.100.1", "198.51.100.2"]) {
      const headers = { "x-proxy": "proxy-0123456789abcdef", "X-Forwarded-For": client };
      expect(await visitThrice(worker, "203.0.113.3", headers)).toEqual([200, 200, 429]);
    }
  });

  it("sends a signed warning to the stored URL", async () => {
    webhooks.length = 0;
    for (let sent = 0; sent < 3; sent += 1) {
      await worker.visit("203.0.113.4", {}, "/warned");
    }
    const { url, headers, body } = await vi.waitUntil(() => webhooks[0], POLL);
    const signature = createHmac("sha256", atob(SECRETS.WARN_SECRET))
      .update(`${headers["webhook-id"]}.${headers["webhook-timestamp"]}.${body}`)
      .digest("base64");
    expect([url, headers["webhook-signature"]]).toEqual([SECRETS.WARN_URL, `v1,${signature}`]);
  });

  it("follows a rotated token, and rejects a deleted one", async () => {
    const rotated = "rotated-0123456789abcdef";
    await worker.set("ADMIN_TOKEN", rotated);
    await worker.advanceClock(10_000);
    expect((await worker.api(SECRETS.ADMIN_TOKEN)).status).toBe(404);
    expect((await worker.api(rotated)).status).toBe(200);

    await worker.remove("ADMIN_TOKEN");
    await worker.advanceClock(10_000);
    expect((await worker.api(rotated)).status).toBe(503);
    expect((await worker.api(SECRETS.VIEW_TOKEN)).status).toBe(200);
    await worker.set("ADMIN_TOKEN");
    await worker.advanceClock(10_000);
  });

  it("keeps the last KEY_SECRET while the store fails, and follows a rotated one", async () => {
    const before = await hashKey(worker);
    logs.length = 0;
    await worker.remove("KEY_SECRET");
    await worker.advanceClock(60_000);
    await worker.visit("203.0.113.5");
    await vi.waitUntil(() => logs.some((line) => line.includes("KEY_SECRET could not be read")), POLL);
    expect(await hashKey(worker)).toBe(before);
    expect(await visitThrice(worker, "203.0.113.6")).toEqual([200, 200, 429]);

    await worker.set("KEY_SECRET", "rotated-0123456789abcdef");
    await worker.advanceClock(60_000);
    await vi.waitFor(async () => expect(await hashKey(worker)).not.toBe(before), POLL);
    // The tests may run in any order.
    await worker.set("KEY_SECRET");
    await worker.advanceClock(60_000);
    await vi.waitFor(async () => expect(await hashKey(worker)).toBe(before), POLL);
  });

  it("erases a client under the stored KEY_SECRET_PREVIOUS, and keeps its last value if a read fails", async () => {
    const switchSecret = async (value: string): Promise<void> => {
      const before = await hashKey(worker);
      await worker.set("KEY_SECRET", value);
      await worker.advanceClock(60_000);
      await vi.waitFor(async () => expect(await hashKey(worker)).not.toBe(before), POLL);
    };
    const forget = () => worker.api(SECRETS.ADMIN_TOKEN, "forget", { rule: "*", key: "former" });
    await switchSecret(SECRETS.KEY_SECRET_PREVIOUS);
    await worker.limit("former");
    await switchSecret(SECRETS.KEY_SECRET);

    await worker.remove("KEY_SECRET_PREVIOUS");
    await worker.advanceClock(60_000);
    expect(await worker.limit("unaffected")).toMatchObject({ success: true, source: "owner" });
    expect(JSON.parse((await forget()).text).found.rules).toEqual(["test"]);
  });
});

describe.each(programs)("a %s whose store is empty", async (program) => {
  const worker = await connect(`empty-${program}`);

  it("serves concurrent requests, keeps its API closed, and recovers without a deployment", async () => {
    const responses = await Promise.all(Array.from({ length: 5 }, () => worker.visit("203.0.113.7")));
    expect(responses.map(({ status }) => status)).toEqual([200, 200, 200, 200, 200]);
    for (const token of ["[object Fetcher]", "undefined", "null"]) {
      expect((await worker.api(token)).status).toBe(503);
    }
    expect(await worker.limit("ann")).toMatchObject({ success: true, source: "fallback" });

    for (const name of NAMES.filter((name) => name !== "KEY_SECRET_PREVIOUS")) {
      await worker.set(name);
    }
    await worker.advanceClock(10_000);
    await vi.waitFor(async () => expect((await worker.api(SECRETS.ADMIN_TOKEN)).status).toBe(200), POLL);
    expect(await visitThrice(worker, "203.0.113.7")).toEqual([200, 200, 429]);
    expect(await worker.limit("ann")).toMatchObject({ success: true, source: "owner" });

    // An erasure would miss what is stored under the previous secret.
    const forget = () => worker.api(SECRETS.ADMIN_TOKEN, "forget", { rule: "*", key: "ann" });
    expect(await forget()).toEqual({
      status: 503,
      text: expect.stringContaining("KEY_SECRET_PREVIOUS could not be read"),
    });
    await worker.set("KEY_SECRET_PREVIOUS");
    await worker.advanceClock(10_000);
    await vi.waitFor(async () => expect((await forget()).status).toBe(200), POLL);
    expect(logs.join()).not.toContain("0123456789abcdef");
  });
});
