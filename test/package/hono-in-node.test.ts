import { expect, it } from "vitest";
import { createProject, run } from "./tools.ts";

it("a Hono app with the middleware runs in Node, where cloudflare:workers does not exist", async () => {
  const folder = createProject("template-node", {
    "site.test.mjs": `
      import { Hono } from "hono";
      import { createLimiter } from "onecount";
      import { rateLimit } from "onecount/hono";
      const app = new Hono();
      const limiter = createLimiter({ rules: { site: { limit: 5, window: "1m", threshold: 2 } }, headers: "draft-10" });
      app.use(rateLimit(limiter, "site"));
      app.get("/", (c) => c.text("hello"));
      const ctx = { waitUntil() {}, passThroughOnException() {}, props: {} };
      const objects = { getByName: () => { throw new Error("there are no objects in Node") } };
      const answer = await app.request("/", {}, { KEY_OWNER: objects, REGION_HUB: objects }, ctx);
      console.log(answer.headers.get("RateLimit-Policy"), await answer.text());
      process.exit();
    `,
  });
  const tested = await run(folder, process.execPath, "site.test.mjs");
  expect(tested).toMatchObject({ code: 0, stdout: expect.stringContaining('"site";q=5;w=60 hello\n') });
});
