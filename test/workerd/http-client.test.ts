/** The HTTP client against the real HTTP API. */

import { describe, expect, it } from "vitest";
import { toHeaders, toResponse } from "../../client/index.ts";
import { createApiClient, freshBinding } from "./fresh-api.ts";
import { createRule, freshWorker } from "./fresh-worker.ts";

const request = { rule: "test", key: "ip=203.0.113.9" };

async function createClient(token = "secret") {
  const worker = await freshWorker({
    RULES: {
      test: createRule({ limit: 2, threshold: 1 }),
      other: createRule({ limit: 3, threshold: 1, match: { path: "/other" } }),
    },
    ADMIN_TOKEN: "secret",
  });
  return { worker, client: createApiClient(worker, token) };
}

describe("the client and the API", () => {
  it("allow requests up to the limit, and share the counter with the client's own HTTP requests", async () => {
    const { client, worker } = await createClient();
    const quota = {
      rule: "test",
      limit: 2,
      remaining: 1,
      used: 1,
      reset: expect.any(Number),
    };
    expect(await client.limit(request)).toEqual({
      kind: "admitted",
      success: true,
      ...quota,
      retryAfter: 0,
      source: "owner",
      quotas: [quota],
      headers: expect.any(Object),
    });
    expect((await worker.fetch("/", { ip: "203.0.113.9" })).status).toBe(200);
    expect(await client.limit(request)).toMatchObject({
      kind: "denied",
      remaining: 0,
      retryAfter: expect.any(Number),
    });
  });

  it("give a server the headers and the rejection for its own client", async () => {
    const { client } = await createClient();
    const outcomes = [
      await client.peek(request),
      await client.limit({ ...request, cost: 2 }),
      await client.acquire(request),
    ];
    const decisions = outcomes.filter((outcome) => outcome.kind !== "failed");
    expect(decisions.map((decision) => toHeaders(decision).RateLimit?.split(";t=")[0])).toEqual([
      '"test";r=2',
      '"test";r=0',
      '"test";r=0',
    ]);

    const { status, headers } = toResponse(decisions[2] as never);
    expect(status).toBe(429);
    expect(headers.get("RateLimit")).toBe(`"test";r=0;t=${headers.get("Retry-After")}`);
  });

  it("decide each entry of a batch independently", async () => {
    const { client } = await createClient();
    const outcomes = await client.limitBatch([request, { rule: "none", key: "a" }, { ...request, cost: 0 }]);
    expect(outcomes.map((outcome) => (outcome.kind === "failed" ? outcome.reason : outcome.kind))).toEqual([
      "admitted",
      "bad-request",
      "bad-request",
    ]);
  });

  it("decide a request under several rules, all or nothing", async () => {
    const { client } = await createClient();
    const all = [request, { rule: "other", key: "a", cost: 2 }];
    const quota = (rule: string, limit: number, remaining: number) => ({
      rule,
      limit,
      remaining,
      reset: expect.any(Number),
    });
    expect(await client.limit({ all })).toMatchObject({
      kind: "admitted",
      quotas: [quota("test", 2, 1), quota("other", 3, 1)],
    });
    const denied = { kind: "denied", rule: "other", remaining: 1, retryAfter: expect.any(Number) };
    expect(await client.peek({ all })).toMatchObject(denied);
    expect(await client.limitBatch([{ all }])).toMatchObject([
      { ...denied, quotas: [quota("test", 2, 1), quota("other", 3, 1)] },
    ]);
    expect(await client.limit(request)).toMatchObject({ kind: "admitted", remaining: 0 });
  });

  it("support peek, block, unblock and reset", async () => {
    const { client } = await createClient();
    const kinds: string[] = [];
    const peek = async () => kinds.push((await client.peek(request)).kind);
    await peek();
    expect(await client.block("test", request.key, 60)).toEqual({ kind: "done" });
    await peek();
    expect(await client.unblock("test", request.key)).toEqual({ kind: "done" });
    await peek();
    await client.limit({ ...request, cost: 2 });
    await peek();
    expect(await client.reset("test", request.key)).toEqual({ kind: "done" });
    await peek();
    expect(kinds).toEqual(["admitted", "denied", "admitted", "denied", "admitted"]);
  });

  it("pass the anchor of a reset, as the service binding does", async () => {
    const bindings = {
      RULES: { test: { match: { path: "/**" }, limit: 5, window: "year" } },
      KEY_SECRET: crypto.randomUUID(),
    };
    const client = createApiClient(await freshWorker({ ...bindings, ADMIN_TOKEN: "secret" }), "secret");
    const binding = await freshBinding(bindings);
    const [first, second] = [Date.now() - 2 * 86_400_000, Date.now() - 86_400_000];
    expect(await client.reset("test", "ann", { anchor: new Date(first) })).toEqual({ kind: "done" });
    expect(await binding.reset("test", "ann")).toMatchObject([{ periodStart: first }]);
    expect(await binding.reset("test", "ann", { anchor: second })).toMatchObject([{ periodStart: second }]);
    expect(await client.reset("test", "ann", { anchor: "soon" })).toMatchObject({ kind: "failed" });
    await expect(binding.reset("test", "ann", { anchor: "soon" })).rejects.toThrow("anchor: expected");
  });

  it("report a wrong token as unauthorized, and an unknown rule or invalid input as bad-request", async () => {
    const { client } = await createClient("wrong");
    expect(await client.limit(request)).toMatchObject({ kind: "failed", reason: "unauthorized" });
    const { client: authorized } = await createClient();
    expect(await authorized.limit({ rule: "none", key: "a" })).toMatchObject({ reason: "bad-request" });
    expect(await authorized.block("test", "a", 0)).toMatchObject({ reason: "bad-request" });
  });
});
