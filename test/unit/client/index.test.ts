/** Tests the client of the HTTP API against a local server that also sends invalid responses. */
import type { IncomingMessage, ServerResponse } from "node:http";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { admittedOr, type Outcome, RateLimiterClient } from "../../../client/index.ts";
import { NOT_FOUND_MESSAGE } from "../../../shared/protocol/not-found.ts";
import { serve } from "../http-server.ts";

type Responder = (response: ServerResponse, request: IncomingMessage, body: string) => void;

/** Starts a server that uses `respond`. Returns a client for it, and the requests that the server has received. */
async function startClient(respond: Responder, options: { timeoutMs?: number; path?: string } = {}) {
  const requests: { line: string; authorization: string | undefined; body: unknown }[] = [];
  const origin = await serve(async (request, response) => {
    let body = "";
    for await (const chunk of request) {
      body += chunk;
    }
    const { authorization } = request.headers;
    requests.push({
      line: `${request.method} ${request.url}`,
      authorization,
      body: body === "" ? undefined : JSON.parse(body),
    });
    respond(response, request, body);
  });
  const url = origin + (options.path ?? "/_onecount");
  const client = new RateLimiterClient({ url, token: "secret", timeoutMs: options.timeoutMs ?? 60_000 });
  return { client, requests };
}

const json =
  (value: unknown, status = 200): Responder =>
  (response) =>
    response.writeHead(status, { "Content-Type": "application/json" }).end(JSON.stringify(value));

const QUOTA = { rule: "login", limit: 20, remaining: 3, reset: 1_000 };
const DECISION = { success: true, ...QUOTA, retryAfter: 0, source: "owner", quotas: [QUOTA] };
const ADMITTED = { kind: "admitted", ...DECISION };
const request = { rule: "login", key: "ip=203.0.113.9" };

describe("a rate limit decision", () => {
  it('has the kind "admitted" if the server allows the request', async () => {
    const { client, requests } = await startClient(json({ decision: DECISION }));
    expect(await client.limit({ ...request, cost: 2 })).toEqual(ADMITTED);
    expect(requests).toEqual([
      { line: "POST /_onecount/v1/limit", authorization: "Bearer secret", body: { ...request, cost: 2 } },
    ]);
  });

  it("can be a drain", async () => {
    const { client, requests } = await startClient(json({ decision: DECISION }));
    expect(await client.limit({ ...request, drain: true })).toEqual(ADMITTED);
    expect(requests.map(({ body }) => body)).toEqual([{ ...request, cost: 1, drain: true }]);
  });

  it('has the kind "denied" and the retry time if the server rejects the request', async () => {
    const denied = { ...DECISION, success: false, retryAfter: 7, reason: "limit" };
    const { client, requests } = await startClient(json({ decision: denied }));
    expect(await client.peek(request)).toEqual({ kind: "denied", ...denied });
    expect(requests[0]?.line).toBe("POST /_onecount/v1/peek");
  });

  it("may omit the remaining quota", async () => {
    const { remaining: _, ...shadow } = { ...DECISION, quotas: [] };
    const { client } = await startClient(json({ decision: shadow }));
    expect(await client.limit(request)).toEqual({ ...ADMITTED, remaining: undefined, quotas: [] });
  });

  it("is returned for each request of a batch in order, even if some requests fail", async () => {
    const unknown = { error: { code: "unknown-rule", message: "no such rule" } };
    const unavailable = { error: { code: "unavailable", message: "out of reach" } };
    const { client, requests } = await startClient(json({ decisions: [DECISION, unknown, unavailable] }));
    expect(await client.limitBatch([request, request, request])).toEqual([
      ADMITTED,
      { kind: "failed", reason: "bad-request", message: "no such rule" },
      { kind: "failed", reason: "server", message: "out of reach" },
    ]);
    expect(requests[0]?.body).toEqual({ requests: Array(3).fill({ ...request, cost: 1 }) });
    expect(await client.limitBatch([])).toEqual([]);
  });

  it("fails for the whole batch if the response has too few decisions", async () => {
    const { client } = await startClient(json({ decisions: [DECISION] }));
    const outcomes = await client.limitBatch([request, request]);
    expect(outcomes.map(({ kind }) => kind)).toEqual(["failed", "failed"]);
  });
});

describe("a response", () => {
  it("gives a decision and a reservation", async () => {
    const { client } = await startClient(json({ decision: { ...DECISION, receipt: "r" } }));
    expect(await client.limit(request)).toEqual({ ...ADMITTED, receipt: "r" });
    expect(await client.acquire(request)).toEqual({ ...ADMITTED, receipt: "r" });
  });

  it("gives the quota after an adjustment", async () => {
    const { client } = await startClient(json({ decision: DECISION, duplicate: true }));
    expect(await client.topUp({ ...request, amount: 1 })).toEqual({
      kind: "adjusted",
      ...QUOTA,
      duplicate: true,
    });
  });

  it("gives a usage report", async () => {
    const row = { key: "ann", from: "2027-01-01T00:00:00Z", allowed: 7, rejected: 2 };
    const { client } = await startClient(json({ usage: [row], differs: [] }));
    expect(await client.usage({ rule: "login" })).toEqual({ kind: "usage", usage: [row], differs: [] });
  });
});

describe("an admin command", () => {
  it("sends the rule and the key in the body, because URLs appear in logs", async () => {
    const { client, requests } = await startClient(json({ rule: "login", accounts: [] }), { path: "/a/" });
    expect(await client.reset("login", "a/b?c d")).toEqual({ kind: "done" });
    expect(await client.block("login", "é", 60)).toEqual({ kind: "done" });
    expect(await client.unblock("login", "..")).toEqual({ kind: "done" });
    expect(requests.map(({ line, body }) => [line, body])).toEqual([
      ["POST /a/v1/reset", { rule: "login", key: "a/b?c d" }],
      ["POST /a/v1/block", { rule: "login", key: "é", seconds: 60 }],
      ["POST /a/v1/unblock", { rule: "login", key: ".." }],
    ]);
  });
});

describe("a failed call returns the reason instead of throwing", () => {
  const problem = (status: number, detail: string) => json({ title: "t", status, detail }, status);
  const rows: [name: string, respond: Responder, reason: string, message: RegExp][] = [
    ["an internal server error", problem(500, "broken"), "server", /^status 500: broken$/],
    ["an unreachable owner", problem(503, "out of reach"), "server", /^status 503: out of reach$/],
    ["a wrong token", problem(404, NOT_FOUND_MESSAGE), "unauthorized", /token is wrong/],
    ["a 401 response", (response) => response.writeHead(401).end(), "unauthorized", /^status 401$/],
    ["an unknown rule", problem(404, "there is no such rule"), "bad-request", /no such rule/],
    ["an invalid request", problem(400, "cost: found 0"), "bad-request", /cost: found 0/],
    ["a 429 response from a proxy", problem(429, "later"), "server", /^status 429/],
    ["a 408 response from a proxy", problem(408, "too slow"), "server", /^status 408/],
    [
      "an HTML response",
      (response) => response.end("<html>"),
      "server",
      /^the response is not JSON: <html>\. Check the URL, and that the Worker has the plug-in api or dashboard$/,
    ],
    [
      "truncated JSON",
      (response) => response.end('{"decision":{"adm'),
      "server",
      /^the response is not JSON/,
    ],
    ["an empty body", (response) => response.end(), "server", /no decision/],
    ["a decision without its required fields", json({ decision: { rule: "login" } }), "server", /incomplete/],
    ["a string instead of a boolean", json({ decision: { ...DECISION, success: "no" } }), "server", /./],
    ["an array instead of an object", json([DECISION]), "server", /no decision/],
    [
      "a redirect",
      (response) => response.writeHead(302, { Location: "http://127.0.0.1:1/" }).end(),
      "server",
      /^status 302/,
    ],
    [
      "a connection reset before the response",
      (response) => response.socket?.resetAndDestroy(),
      "unreachable",
      /./,
    ],
    [
      "a connection reset during the response body",
      (response) => {
        response.writeHead(200, { "Content-Length": "100" }).write("{");
        setImmediate(() => response.socket?.resetAndDestroy());
      },
      "unreachable",
      /./,
    ],
  ];

  it.each(rows)("%s", async (_name, respond, reason, message) => {
    const { client } = await startClient(respond);
    const outcome = await client.limit(request);
    expect(outcome).toEqual({ kind: "failed", reason, message: expect.stringMatching(message) });
    expect([admittedOr(outcome, "open"), admittedOr(outcome, "closed")]).toEqual([true, false]);
  });

  it("a refused connection", async () => {
    const client = new RateLimiterClient({ url: "http://127.0.0.1:1", token: "t", timeoutMs: 60_000 });
    expect(await client.limit(request)).toMatchObject({ kind: "failed", reason: "unreachable" });
  });

  it("a timeout", async () => {
    const { client } = await startClient(() => undefined, { timeoutMs: 30 });
    expect(await client.limit(request)).toMatchObject({ kind: "failed", reason: "timeout" });
  });

  it("a timeout, which is 500 ms longer for calls that first wait for the isolates", async () => {
    vi.useFakeTimers();
    onTestFinished(() => void vi.useRealTimers());
    const client = new RateLimiterClient({
      url: "http://limiter.example",
      token: "t",
      timeoutMs: 20,
      fetch: () => new Promise(() => undefined),
    });
    const { rule, key } = request;
    const calls = [
      client.limit(request),
      client.limitBatch([request]).then(([outcome]) => outcome),
      client.block(rule, key, 60),
      client.peek(request),
      client.reset(rule, key),
      client.unblock(rule, key),
      client.limit({ ...request, drain: true }),
    ];
    await vi.advanceTimersByTimeAsync(520);
    const timeouts = [20, 20, 20, 520, 520, 520, 520];
    expect(await Promise.all(calls)).toEqual(
      timeouts.map((ms) => ({ kind: "failed", reason: "timeout", message: `no response within ${ms} ms` })),
    );
  });

  it("a response body that starts in time but never ends", async () => {
    const { client } = await startClient((response) => response.writeHead(200).write('{"decision":'), {
      timeoutMs: 30,
    });
    expect(await client.limit(request)).toMatchObject({ kind: "failed", reason: "timeout" });
    expect(await client.limitBatch([request, request])).toHaveLength(2);
  });

  it("a custom fetch that throws, or ignores the abort signal", async () => {
    const createClient = (fetch: () => Promise<never>) =>
      new RateLimiterClient({ url: "http://limiter.example", token: "t", timeoutMs: 30, fetch });
    const throwing = createClient(() => {
      throw new Error("no network");
    });
    expect(await throwing.limit(request)).toMatchObject({ reason: "unreachable", message: "no network" });
    expect(await createClient(() => new Promise(() => undefined)).limit(request)).toMatchObject({
      reason: "timeout",
    });
  });
});

describe("admittedOr", () => {
  it("ignores the fallback if the server returned a decision", () => {
    const outcomes = [ADMITTED, { ...ADMITTED, kind: "denied" }] as unknown as Outcome[];
    expect(outcomes.map((outcome) => admittedOr(outcome, "open"))).toEqual([true, false]);
    expect(outcomes.map((outcome) => admittedOr(outcome, "closed"))).toEqual([true, false]);
  });
});

describe("the RateLimiterClient constructor", () => {
  it.each([
    { url: "limiter.example" },
    { url: "ftp://limiter.example" },
    { url: "http://limiter.example", timeoutMs: 0 },
    { url: "http://limiter.example", timeoutMs: Number.NaN },
  ])("throws for the options %j", (options) => {
    expect(() => new RateLimiterClient({ token: "t", ...options })).toThrow(TypeError);
  });
});

it("warns once about each unknown field of a request, and still sends the others", async () => {
  const warn = vi.spyOn(console, "warn").mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  const { client, requests } = await startClient(json({ decision: DECISION }));
  const add = (fields: object) => ({ ...request, ...fields });
  expect(await client.limit(add({ limit: 30, unset: undefined }))).toEqual(ADMITTED);
  expect(requests[0]?.body).toEqual({ ...request, cost: 1 });
  await client.limitBatch([add({ limit: 30, costs: 2 })]);
  await client.peek({ all: [add({ ip: "192.0.2.1" })], cost: 2 });
  await client.acquire(add({ waitMs: 5, wait: 5 }));
  const names = warn.mock.calls.map(([line]) => /the field "(\w+)"/.exec(line)?.[1]);
  expect(names).toEqual(["limit", "costs", "ip", "cost", "wait"]);
  await client.limit(add(Array(100).fill(1)));
  expect(warn).toHaveBeenCalledTimes(20);
});
