/** In a bundled Worker with one limiter, the limiter's result reaches the code that reads it. */
import { expect, it, onTestFinished } from "vitest";
import { buildConfig, createProject } from "./tools.ts";
import { startInWorkerd } from "./workerd.ts";

async function startWorker(name: string, code: string) {
  const worker = await startInWorkerd(
    createProject(name, {
      "src/index.ts": `export { KeyOwner } from "onecount";\n${code}`,
      "wrangler.jsonc": buildConfig(name, {
        vars: { RULES: { site: { match: { path: "/**" }, limit: 100, window: "1h" } } },
      }),
    }),
  );
  onTestFinished(worker.stop);
  const headers = { "CF-Connecting-IP": "203.0.113.7" };
  return { ...worker, getJson: async (path: string) => (await fetch(worker.url + path, { headers })).json() };
}

it("getLimitResult returns the quota in a plain handler", async () => {
  const worker = await startWorker(
    "alone-plain",
    `import { createLimiter, getLimitResult } from "onecount";
    export default createLimiter().protect((request) => Response.json(getLimitResult(request) ?? null));`,
  );
  expect(await worker.getJson("/")).toMatchObject({ rule: "site", remaining: 99 });
});

it("the Hono middleware sets the quota in the context, and counts once if it runs twice for one request", async () => {
  const worker = await startWorker(
    "alone-hono",
    `import { Hono } from "hono";
    import { createLimiter, getLimitResult } from "onecount";
    import { rateLimit } from "onecount/hono";
    const limit = rateLimit(createLimiter());
    export default new Hono().use(limit).use("/twice", limit)
      .get("*", (c) => c.json(getLimitResult(c).remaining));`,
  );
  expect(await worker.getJson("/")).toBe(99);
  expect(await worker.getJson("/twice")).toBe(98);
});
