/** Uploads above `cost.max`, under a rule that limits uploaded bytes. */
import { describe, expect, it } from "vitest";
import { SETUPS, setUpLimiter } from "../support/attempts.ts";
import { deploy, MINUTE, type Rules } from "../support/deployment.ts";

const [LIMIT, MAX] = [3_000, 1_000];

const createUpload = (bytes: number) => ({
  method: "POST",
  headers: { "Content-Length": `${bytes}` },
  body: "x".repeat(bytes),
});

describe.each(SETUPS)("%s", (setup) => {
  async function start(fields: object = {}) {
    const cost = { by: "header:content-length", max: MAX };
    const site = await deploy({
      rules: {
        bytes: { match: { path: "/" }, limit: LIMIT, window: "day", usage: true, cost, ...fields },
      } as Rules,
      worker(scope) {
        const limiter = setUpLimiter(setup, scope);
        return { limiter, fetch: limiter.protect(() => new Response(), { key: () => "ann" }).fetch };
      },
    });
    const isolate = site.startIsolate();
    const upload = async (...sizes: number[]): Promise<number[]> => {
      const statuses: number[] = [];
      for (const bytes of sizes) {
        statuses.push((await isolate.fetch("/", createUpload(bytes))).status);
      }
      return statuses;
    };
    return { site, isolate, upload };
  }

  it.each([{}, { block_for: "1h" }, { count: "successes" }, { on_failure: "open" }])(
    "rejects them with 413, and leaves the whole limit to other uploads, with %j",
    async (fields) => {
      const { upload } = await start(fields);
      expect(await upload(MAX + 1, 100 * MAX, MAX, MAX + 1)).toEqual([413, 413, 200, 413]);
      expect(await upload(MAX, MAX, 1)).toEqual([200, 200, 429]);
    },
  );

  it("states the maximum, and no time to retry", async () => {
    const response = await (await start()).isolate.fetch("/", createUpload(MAX + 1));
    expect(response.headers.get("Retry-After")).toBeNull();
    expect(await response.json()).toMatchObject({
      status: 413,
      detail: "An upload can have at most 1000 bytes.",
    });
  });

  it.each(["limit", "peek", "reserve"] as const)("%s rejects a call with such a request", async (method) => {
    const { isolate, upload } = await start({ block_for: "1h" });
    const request = isolate.createRequest("/", createUpload(MAX + 1));
    expect(await isolate.limiter[method]("bytes", "ann", { request })).toMatchObject({
      success: false,
      reason: "too-large",
      retryAfter: 0,
    });
    expect(await upload(MAX, MAX, MAX)).toEqual([200, 200, 200]);
  });

  it("refunds nothing for such a request", async () => {
    const { isolate, upload } = await start();
    await upload(MAX, MAX);
    const refund = async (bytes: number): Promise<number> => {
      const request = isolate.createRequest("/", createUpload(bytes));
      return (await isolate.limiter.refund("bytes", "ann", { request })).remaining;
    };
    expect([await refund(MAX + 1), await refund(MAX)]).toEqual([MAX, 2 * MAX]);
  });

  it.each([
    [{}, { allowed: 0, rejected: MAX }],
    [{ mode: "shadow" }, { allowed: MAX, rejected: 0 }],
    [
      { mode: "shadow", count: "successes" },
      { allowed: MAX, rejected: 0 },
    ],
  ])("records no more than max as usage, with %j", async (fields, usage) => {
    const { site, isolate, upload } = await start(fields);
    await upload(5 * MAX);
    await site.advance(MINUTE);
    expect(await isolate.limiter.usage("bytes", "ann")).toMatchObject(usage);
  });

  it("records no more than max for a reservation in shadow mode", async () => {
    const { site, isolate } = await start({ mode: "shadow" });
    const request = isolate.createRequest("/", createUpload(5 * MAX));
    const { receipt = "" } = await isolate.limiter.reserve("bytes", "ann", { request });
    await isolate.limiter.settle(receipt);
    await site.advance(MINUTE);
    expect(await isolate.limiter.usage("bytes", "ann")).toMatchObject({ allowed: MAX, rejected: 0 });
  });
});
