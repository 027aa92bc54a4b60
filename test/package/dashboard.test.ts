/** The plug-in `dashboard` adds the dashboard and the API to a Worker that has its own static assets. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, inject, it } from "vitest";
import {
  bin,
  buildConfig,
  createProject,
  type DevServer,
  getStatuses,
  run,
  startDevServer,
} from "./tools.ts";

const [ADMIN_TOKEN, VIEW_TOKEN] = ["0123456789abcdef0123456789abcdef", "0123456789abcdef0123456789abcdee"];
const RULES = { site: { match: { path: "/**" }, limit: 2, window: "1h" } };
const MAIN = `
  import { createLimiter } from "onecount";
  import { dashboard } from "onecount/dashboard";

  export { KeyOwner } from "onecount";

  const site = { fetch: async (request) => new Response("the site: " + new URL(request.url).pathname) };
  export default createLimiter({ plugins: [dashboard] }).protect(site);
`;
const FILES = {
  "src/index.ts": MAIN,
  "public/index.html": "the site's own file",
  "public/page.css": "the site's own style",
  "wrangler.jsonc": buildConfig("site", {
    assets: { directory: "public" },
    vars: { RULES, ADMIN_TOKEN, VIEW_TOKEN },
  }),
};

let worker: DevServer;
beforeAll(async () => {
  worker = await startDevServer(createProject("dashboard", FILES), bin("wrangler"), "dev");
});
afterAll(() => worker?.stop());

const get = (path: string, headers: Record<string, string> = {}, method = "GET"): Promise<Response> =>
  fetch(`${worker.url}${path}`, { method, headers, redirect: "manual" });

describe("a Worker with static assets and the dashboard", () => {
  it("still serves its own assets and routes", async () => {
    expect(await (await get("/")).text()).toBe("the site's own file");
    expect(await (await get("/page.css")).text()).toBe("the site's own style");
    expect(await (await get("/shop")).text()).toBe("the site: /shop");
  });

  it("serves every file of the dashboard as packed, with an ETag and a Content-Security-Policy", async () => {
    expect((await get("/_onecount/live")).headers.get("location")).toMatch(/\/_onecount\/live\/$/);
    for (const [name, type] of [
      ["", "text/html"],
      ["page.css", "text/css"],
      ["page.js", "text/javascript"],
      ["icon.svg", "image/svg+xml"],
      ["cluster.json", "application/json"],
    ] as const) {
      const response = await get(`/_onecount/live/${name}`);
      const file = join(inject("projects"), "node_modules/onecount/dist/page", name || "index.html");
      expect([name, response.status, response.headers.get("content-type")]).toEqual([
        name,
        200,
        `${type}; charset=utf-8`,
      ]);
      expect(await response.text()).toBe(readFileSync(file, "utf8"));
      expect(response.headers.get("content-security-policy")).toContain("sandbox");
      const etag = response.headers.get("etag") ?? "";
      expect((await get(`/_onecount/live/${name}`, { "If-None-Match": etag })).status).toBe(304);
    }
    expect((await get("/_onecount/live/constructor")).status).toBe(404);
  });

  it("serves the admin API, which inspects and unblocks a client that the Worker has counted", async () => {
    const statuses = await getStatuses(3, `${worker.url}/shop`, {
      headers: { "CF-Connecting-IP": "203.0.113.1" },
    });
    expect(statuses).toEqual([200, 200, 429]);
    const call = (token: string, action: string): Promise<Response> =>
      fetch(`${worker.url}/_onecount/v1/${action}`, {
        method: "POST",
        headers: { Authorization: `Bearer ${token}` },
        body: JSON.stringify({ rule: "site", key: "203.0.113.1" }),
      });
    expect(await (await call(VIEW_TOKEN, "inspect")).json()).toMatchObject({ accounts: [{ count: 2 }] });
    expect((await call(VIEW_TOKEN, "unblock")).status).toBe(403);
    expect((await call(ADMIN_TOKEN, "unblock")).status).toBe(200);
    expect((await get("/shop", { "CF-Connecting-IP": "203.0.113.1" })).status).toBe(200);
    expect((await get("/_onecount/v1/rules")).status).toBe(404);
  });
});

it("the dashboard is not bundled into a Worker that does not import it", async () => {
  const without = MAIN.replace(/^.*onecount\/dashboard.*$/m, "").replace("{ plugins: [dashboard] }", "");
  const folder = createProject("no-dashboard", { ...FILES, "src/index.ts": without });
  const { code, stderr } = await run(folder, bin("wrangler"), "deploy", "--dry-run", "--outdir", "out");
  expect([code, stderr]).toEqual([0, ""]);
  expect(readFileSync(join(folder, "out/index.js"), "utf8")).not.toMatch(/v1\/together|<!doctype/i);
});
