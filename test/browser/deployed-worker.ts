/** Runs the proxy Worker with its dashboard in plain workerd, in front of an origin with untrusted scripts. */
import { mkdtemp, readdir, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import type { Plugin } from "esbuild";
import { buildOnce } from "../../loadtest/cluster/build-cache.ts";
import { readWranglerFile } from "../../loadtest/cluster/wrangler-file.ts";
import { buildPage } from "../../scripts/page.ts";
import { DEFAULT_WRANGLER_FILE } from "../../simulation/tools/default-config.ts";
import { runWorkers } from "../cluster/workers.ts";

export const toSpecifier = (file: string): string =>
  JSON.stringify(fileURLToPath(new URL(`../../${file}`, import.meta.url)));
const WORKER = toSpecifier("worker/index.ts");
const SERVICE = toSpecifier("presets/service.ts");

const SERVED_LIMITER = `
import { createLimiter } from ${toSpecifier("presets/library.ts")};
import { serveLimiter } from ${SERVICE};
export class RateLimiter extends serveLimiter(createLimiter()) {}`;

const APPLICATION = `
import { connectLimiter } from ${SERVICE};
export default connectLimiter().protect({ fetch: () => new Response("ok") });`;

/** Serves static assets as Cloudflare does. */
const ASSETS = `
const TYPES = { html: "text/html; charset=utf-8", css: "text/css", js: "text/javascript", svg: "image/svg+xml", json: "application/json" };
export default {
  async fetch(request, env) {
    const name = new URL(request.url).pathname.slice(1) || "index.html";
    const file = env.FILES[name];
    return new Response(file, { status: file === undefined ? 404 : 200, headers: { "Content-Type": TYPES[name.split(".").at(-1)] ?? "" } });
  },
};`;

/** An origin with a service worker that records every request. */
const ORIGIN = `
const SPY = \`
self.addEventListener("install", () => self.skipWaiting());
self.addEventListener("activate", (event) => event.waitUntil(self.clients.claim()));
const seen = [];
self.addEventListener("fetch", (event) => {
  seen.push(event.request.url + " " + JSON.stringify([...event.request.headers]));
  event.respondWith(fetch(event.request));
});
self.addEventListener("message", (event) => event.ports[0].postMessage(seen));
\`;
export default {
  fetch: (request) =>
    new URL(request.url).pathname === "/spy.js"
      ? new Response(SPY, { headers: { "Content-Type": "text/javascript" } })
      : new Response("<!doctype html><title>The site</title>", { headers: { "Content-Type": "text/html", "Cross-Origin-Opener-Policy": "same-origin" } }),
};`;

/** Returns the dashboard's files by name. */
async function readPageFiles(): Promise<Record<string, string>> {
  const folder = await mkdtemp(join(tmpdir(), "onecount-page-"));
  await buildOnce(folder, "page", () => buildPage(folder));
  const files: Record<string, string> = {};
  for (const name of await readdir(folder)) {
    files[name] = await readFile(join(folder, name), "utf8");
  }
  await rm(folder, { recursive: true });
  return files;
}

/** Embeds the files for the plug-in `dashboard`, as the package's build does. */
const embedPage = (files: Record<string, string>): Plugin => ({
  name: "page",
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^onecount:page$/ }, ({ path }) => ({ path, namespace: "page" }));
    onLoad({ filter: /./, namespace: "page" }, () => ({
      contents: JSON.stringify({ FILES: files, VERSION: "1" }),
      loader: "json",
    }));
  },
});

export interface DeployedWorker {
  /** The Worker's URL, without a trailing slash. */
  readonly url: string;
  /** The URL of an application that calls the Worker through `connectLimiter`, if there is one. */
  readonly applicationUrl: string | undefined;
  stop(): Promise<void>;
}

/**
 * @param overrides variables that replace those of wrangler.toml
 * @param originCode the source of the origin's module
 * @param code the source of the Worker's module
 * @param storageFolder keeps the Durable Objects' data when the Worker stops
 */
export async function startDeployedWorker(
  token: string,
  overrides: Readonly<Record<string, unknown>> = {},
  originCode = ORIGIN,
  hasApplication = false,
  code = `export * from ${WORKER};\nexport { default } from ${WORKER};\n${hasApplication ? SERVED_LIMITER : ""}`,
  storageFolder?: string,
): Promise<DeployedWorker> {
  const { vars, ...compatibility } = readWranglerFile(DEFAULT_WRANGLER_FILE);
  const files = await readPageFiles();
  const { urls, stop } = await runWorkers(
    {
      limiter: {
        ...compatibility,
        code,
        variables: { ...vars, ADMIN_TOKEN: token, ...overrides },
        origin: "site",
        assets: "assets",
      },
      assets: { code: ASSETS, variables: { FILES: files }, classes: [] },
      site: { code: originCode, classes: [] },
      ...(hasApplication && {
        application: { ...compatibility, code: APPLICATION, limiter: "limiter", classes: [] },
      }),
    },
    { plugins: [embedPage(files)], ...(storageFolder && { storageFolder }) },
  );
  return { url: urls.limiter ?? "", applicationUrl: urls.application, stop };
}
