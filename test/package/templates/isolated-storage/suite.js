/** An application's tests, which rely on isolated storage and do not import Onecount. */
import { createExecutionContext, env, SELF, waitOnExecutionContext } from "cloudflare:test";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import worker from "./index.js";

const RealDate = Date;

async function callHandler(request) {
  const ctx = createExecutionContext();
  const response = await worker.fetch(request, env, ctx);
  await waitOnExecutionContext(ctx);
  return response;
}

describe.each([
  ["SELF", (request) => SELF.fetch(request)],
  ["the handler", callHandler],
])("through %s", (_name, send) => {
  async function visit() {
    const headers = { "CF-Connecting-IP": "203.0.113.1" };
    const response = await send(new Request("https://example.com/onecount-demo", { headers }));
    const body = await response.text();
    return response.ok ? Number(body) : response.status;
  }

  beforeAll(async () => void (await visit()));
  afterAll(visit);

  it.each([1, 2, 3])("test %i starts with the data and the counter that beforeAll has left", async () => {
    for (const expected of [2, 3, 4, 5, 429]) expect(await visit()).toBe(expected);
    expect(Date).toBe(RealDate);
  });
});
