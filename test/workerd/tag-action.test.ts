/** Rules that tag. A header that only the limiter can set tells the origin that a request is over the limit. */

import { describe, expect, it } from "vitest";
import { createLimiter } from "../../presets/library.ts";
import { createOrigin } from "./black-box.ts";
import { freshApp } from "./fresh-app.ts";
import { createRule, freshWorker } from "./fresh-worker.ts";

/** Creates a Worker in front of an origin that records the headers it receives. */
async function createWorker(rules: object, vars: Record<string, unknown> = {}) {
  const { ORIGIN, received } = createOrigin();
  return { worker: await freshWorker({ ...vars, RULES: rules, ORIGIN }), received };
}

const one = { limit: 1, threshold: 1 };

describe("action = tag", () => {
  it("forwards a request over the limit, and names the rule in a header that only the origin sees", async () => {
    const { worker, received } = await createWorker({
      test: createRule({ ...one, action: { kind: "tag" } }),
    });
    const responses = [await worker.fetch("/"), await worker.fetch("/"), await worker.fetch("/")];
    expect(responses.map(({ status }) => status)).toEqual([200, 200, 200]);
    expect(received.map((headers) => headers.get("x-over-limit"))).toEqual([null, "test", "test"]);
    for (const { headers } of responses) {
      expect([headers.has("x-over-limit"), headers.has("RateLimit")]).toEqual([false, false]);
    }
  });

  it("removes a forged tag header in any letter case, below and above the limit", async () => {
    const { worker, received } = await createWorker({
      test: createRule({ ...one, action: { kind: "tag", header: "X-Busy" } }),
    });
    for (const name of ["x-busy", "X-BUSY"]) {
      await worker.fetch("/", { headers: { [name]: "forged" } });
    }
    expect(received.map((headers) => headers.get("x-busy"))).toEqual([null, "test"]);
  });

  it("removes a forged tag header even if no rule matches the request", async () => {
    const { worker, received } = await createWorker({
      test: createRule({ ...one, match: { path: "/login" }, action: { kind: "tag" } }),
    });
    await worker.fetch("/", { headers: { "x-over-limit": "forged" } });
    expect(received.map((headers) => headers.has("x-over-limit"))).toEqual([false]);
  });

  it("leaves a header unchanged that no rule uses as its tag", async () => {
    const { worker, received } = await createWorker({
      test: createRule({ ...one, action: { kind: "tag", header: "x-busy" } }),
    });
    await worker.fetch("/", { headers: { "x-over-limit": "mine" } });
    expect(received.map((headers) => headers.get("x-over-limit"))).toEqual(["mine"]);
  });

  it("lists every rule whose limit is exceeded", async () => {
    const tag = { kind: "tag" };
    const { worker, received } = await createWorker({
      a: createRule({ ...one, action: tag }),
      b: createRule({ ...one, limit: 2, action: tag }),
      wide: createRule({ limit: 100 }),
    });
    for (let sent = 0; sent < 3; sent += 1) {
      await worker.fetch("/");
    }
    expect(received.map((headers) => headers.get("x-over-limit"))).toEqual([null, "a", "a, b"]);
  });

  it("lets the handler reject a request that exceeds two rules, as docs/reference/rules.md describes", async () => {
    const headers = ["x-over-address", "x-over-account"];
    const [address, account] = headers.map((header) => ({ ...one, action: { kind: "tag", header } }));
    const rules = {
      address: createRule({ ...address }),
      account: createRule({ ...account, key: ["header:x-api-key"] }),
    };
    const app = createLimiter({ rules }).protect((request) => {
      const isOver = headers.every((name) => request.headers.has(name));
      return new Response("", { status: isOver ? 429 : 200 });
    });
    const { fetch } = freshApp(app.fetch as never);
    const statuses: number[] = [];
    for (const key of ["a", "b", "b", "a", "c"]) {
      statuses.push((await fetch("/", { headers: { "X-API-Key": key } })).status);
    }
    expect(statuses).toEqual([200, 200, 429, 429, 200]);
  });

  it.each([
    ["mode = shadow", { mode: "shadow" }, {}],
    ["ENFORCE = false", {}, { ENFORCE: "false" }],
  ])("sets no tag with %s", async (_, fields, vars) => {
    const { worker, received } = await createWorker(
      { test: createRule({ ...one, ...fields, action: { kind: "tag" } }) },
      vars,
    );
    for (let sent = 0; sent < 3; sent += 1) {
      await worker.fetch("/", { headers: { "x-over-limit": "forged" } });
    }
    expect(received.map((headers) => headers.has("x-over-limit"))).toEqual([false, false, false]);
  });
});
