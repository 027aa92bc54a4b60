/** A rule that limits uploaded bytes cannot be avoided by leaving out `Content-Length`. */
import { join } from "node:path";
import { expect, it } from "vitest";
import { ENTRIES, ROOT } from "../../scripts/entries.ts";
import { sendOnWire } from "./wire.ts";
import { startWorkers } from "./workers.ts";

const code = `
  import { createLimiter } from "onecount";
  export { KeyOwner } from "onecount";

  const bytes = { limit: 1_000, window: "1h", deadline: "10s", key: ["query:user"], cost: { by: "header:content-length", max: 1_000 } };
  const site = createLimiter({
    rules: {
      exact: { ...bytes, match: { path: "/exact" }, exact: true },
      inexact: { ...bytes, match: { path: "/inexact" } },
      banning: { ...bytes, match: { path: "/banning" }, block_for: "1h" },
      shadow: { ...bytes, match: { path: "/shadow" }, mode: "shadow" },
    },
  }).protect(async (request) => new Response(String((await request.text()).length)));

  export default {
    async fetch(request, env, ctx) {
      const isRebuilt = request.headers.has("x-rebuild");
      return site.fetch(isRebuilt ? new Request(request.url, { method: "PUT", body: await request.text() }) : request, env, ctx);
    },
  };`;

const { site } = await startWorkers(
  { site: { code, variables: { KEY_SECRET: "of a test" }, classes: ["KeyOwner"], isBound: false } },
  { alias: { onecount: join(ROOT, ENTRIES.index) } },
);

const body = "x".repeat(400);
const upload = (path: string, headers = {}) => sendOnWire(site + path, { method: "PUT", headers, body });

it.each(["exact", "inexact", "banning"])(
  "the %s rule refuses a chunked upload without charging it",
  async (rule) => {
    const path = `/${rule}?user=chunked`;
    const refused = await upload(path);
    expect([refused.status, refused.headers["retry-after"]]).toEqual([411, undefined]);
    expect(JSON.parse(`${refused.body}`)).toMatchObject({
      status: 411,
      detail: expect.stringContaining("Content-Length"),
    });
    for (const _ of [1, 2]) {
      expect((await upload(path, { "Content-Length": 400 })).status).toBe(200);
    }
  },
);

it("charges the bytes of a body whose length only the runtime knows", async () => {
  const statuses: number[] = [];
  for (const _ of [1, 2, 3]) {
    statuses.push((await upload("/exact?user=rebuilt", { "x-rebuild": "1" })).status);
  }
  expect(statuses).toEqual([200, 200, 429]);
});

it.each(["GET", "HEAD", "DELETE", "POST"])("allows %s without a body", async (method) => {
  expect((await sendOnWire(`${site}/exact?user=empty`, { method })).status).toBe(200);
});

it("lets a chunked upload pass in shadow mode", async () => {
  expect(`${(await upload("/shadow?user=chunked")).body}`).toBe("400");
});
