/** Situations that need real incoming requests, real WebSockets or two installed copies of the package. */
import { once } from "node:events";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, inject, it } from "vitest";
import { findSectionBlocks, readRepositoryFile } from "./docs.ts";
import { buildConfig, createProject, type DevServer, getStatuses } from "./tools.ts";
import { startInWorkerd } from "./workerd.ts";

const [, recipe] = findSectionBlocks(readRepositoryFile("docs/reference/rules.md"), "Concurrency limits");

const LIMITER = `
import { createLimiter } from "onecount";
export { rateLimit } from "onecount/hono";
export { finishRateLimit } from "onecount/itty";
export const limiter = createLimiter({ rules: {
  api: { match: false, key: ["path"], limit: 3, window: "1h", deadline: "10s" },
  slot: { match: false, key: ["path"], algorithm: "concurrent", limit: 1, hold_max: "1m", deadline: "10s" },
} });`;

const WORKER = `
import { Hono } from "hono";
import { methodOverride } from "hono/method-override";
import { AutoRouter } from "itty-router";
import { getLimitResult, LimiterError } from "onecount";
import { rateLimit as otherRateLimit } from "onecount/hono";
import { rateLimit as ittyRateLimit } from "onecount/itty";
import { finishRateLimit, limiter, rateLimit } from "../shared/limiter.ts";
import recipe from "./recipe.ts";
export { KeyOwner } from "onecount";

const ok = () => new Response("ok");
const router = AutoRouter({ finally: [finishRateLimit] }).get("/itty", ittyRateLimit(limiter, "slot"), ok);
const app = new Hono();
const callFiveTimes = (path) => async (c) => {
  const responses = await Promise.all(["PUT", "GET", "GET", "GET", "GET"].map((method) => app.request(path, { method }, c.env, c.executionCtx)));
  return c.json(responses.filter((response) => response.ok).length);
};
export default app
  .get("/both", rateLimit(limiter, "api"), otherRateLimit(limiter, "api"), ok)
  .get("/result", rateLimit(limiter, "api"), (c) => c.json(getLimitResult(c)?.remaining ?? null))
  .get("/itty", (c) => router.fetch(c.req.raw, c.env, c.executionCtx))
  .get("/error", (c) => limiter.limit("api", "ann", { cost: -1 }).catch((error) =>
    c.json([error instanceof LimiterError, new Error() instanceof LimiterError, error instanceof class extends LimiterError {}])))
  .use("/form", rateLimit(limiter, "api"), methodOverride({ app }))
  .delete("/form", ok)
  .use("/items/*", rateLimit(limiter, "api"))
  .post("/items/a", callFiveTimes("/items/a"))
  .post("/batch", callFiveTimes("/items/b"))
  .all("/items/*", ok)
  .get("/recipe", (c) => recipe.fetch(c.req.raw))
  .get("/socket", rateLimit(limiter, "slot"), (c) => recipe.fetch(c.req.raw));`;

let worker: DevServer;

beforeAll(async () => {
  const folder = createProject("layouts", {
    "src/index.ts": WORKER,
    "src/recipe.ts": recipe?.code ?? "",
    "shared/limiter.ts": LIMITER,
    "wrangler.jsonc": buildConfig("layouts", { compatibility_date: "2026-08-01" }),
  });
  for (const path of ["node_modules/onecount/package.json", "node_modules/onecount/dist"]) {
    cpSync(join(inject("projects"), path), join(folder, "shared", path), { recursive: true });
  }
  worker = await startInWorkerd(folder);
}, 120_000);
afterAll(() => worker?.stop());

const getJson = async (path: string, init?: RequestInit): Promise<unknown> =>
  (await fetch(worker.url + path, init)).json();

async function openAndClose(path: string, ip: string): Promise<void> {
  const socket = new WebSocket(worker.url.replace("http", "ws") + path, {
    headers: { "CF-Connecting-IP": ip },
  } as never);
  await new Promise((resolve, reject) => {
    socket.onopen = resolve;
    socket.onerror = () => reject(new Error("the WebSocket was refused"));
  });
  socket.close(1000);
  await once(socket, "close");
}

it("runs a limiter with the adapters of another copy of the package", async () => {
  expect(await getStatuses(4, `${worker.url}/both`)).toEqual([200, 200, 200, 429]);
  expect(await getStatuses(2, `${worker.url}/itty`)).toEqual([200, 200]);
});

it("recognizes the results and errors of another copy", async () => {
  expect(await getJson("/result")).toBe(2);
  expect(await getJson("/error")).toEqual([true, false, false]);
});

it("counts a request once behind Hono's methodOverride", async () => {
  const headers = { "Content-Type": "application/x-www-form-urlencoded" };
  const init = { method: "POST", headers, body: "_method=DELETE" };
  expect(await getStatuses(4, `${worker.url}/form`, init)).toEqual([200, 200, 200, 429]);
});

it.each(["/items/a", "/batch"])("limits the calls that %s makes to its own router", async (path) => {
  expect(await getJson(path, { method: "POST" })).toBe(3);
});

it("frees the slot of a WebSocket that closes", async () => {
  for (let index = 0; index < 8; index += 1) {
    await openAndClose("/recipe", "203.0.113.1");
  }
});

it("names that recipe if a middleware holds the slot of a WebSocket", async () => {
  await openAndClose("/socket", "203.0.113.2");
  await expect.poll(worker.printed, { timeout: 10_000 }).toContain("rules.md#limit-open-websockets");
});
