/** The HTTP API requires a token, and reveals nothing to callers without one. */

import { describe, expect, it, vi } from "vitest";
import { verifyToken } from "../../plugins/api/auth/admin-token.ts";
import { serializeResponse } from "./black-box.ts";
import { createRule, freshWorker } from "./fresh-worker.ts";

const TOKEN = "correct horse battery staple";
const validHeaders = { Authorization: `Bearer ${TOKEN}` };
const PATHS: readonly [method: string, path: string][] = [
  ["GET", "/healthz"],
  ["GET", "/metrics"],
  ["GET", "/v1/live"],
  ["GET", "/v1/rules"],
  ["GET", "/v1/claims"],
  ["POST", "/v1/limit"],
  ["POST", "/v1/peek"],
  ["POST", "/v1/live"],
  ["POST", "/v1/inspect"],
  ["POST", "/v1/reset"],
  ["POST", "/v1/block"],
  ["POST", "/v1/unblock"],
  ["POST", "/v1/override"],
];

describe("without a valid token", () => {
  const CASES: readonly [string, string | undefined, HeadersInit | undefined][] = [
    ["no token is configured and none is sent", undefined, undefined],
    ["no token is configured and one is sent", undefined, validHeaders],
    ["an empty token is configured and sent", "", { Authorization: "Bearer " }],
    ["a blank token is configured and sent", " \t ", { Authorization: "Bearer  \t " }],
    ["no token is sent", TOKEN, undefined],
    ["a wrong token is sent", TOKEN, { Authorization: "Bearer wrong" }],
    ["a prefix of the token is sent", TOKEN, { Authorization: `Bearer ${TOKEN.slice(0, -1)}` }],
    ["the token is sent with an extra character", TOKEN, { Authorization: `Bearer ${TOKEN}!` }],
    ["the token is sent in upper case", TOKEN, { Authorization: `Bearer ${TOKEN.toUpperCase()}` }],
    ["the token is sent with the Basic scheme", TOKEN, { Authorization: `Basic ${btoa(`admin:${TOKEN}`)}` }],
    ["the token is sent without a scheme", TOKEN, { Authorization: TOKEN }],
    ["the token is sent twice", TOKEN, { Authorization: `Bearer ${TOKEN}, Bearer ${TOKEN}` }],
    [
      "the token's hash is sent",
      TOKEN,
      { Authorization: "Bearer c4bbcb1fbec99d65bf59d85c8cb62ee2db963f0fe106f483d9afa73bd4e39a8a" },
    ],
  ];

  it.each(CASES)(
    "if %s, every route responds exactly like an unknown path",
    async (_case, token, headers) => {
      const worker = await freshWorker({ RULES: { test: createRule() }, ADMIN_TOKEN: token });
      const notFound = await serializeResponse(
        await worker.fetch("/_onecount/nothing", { ...(headers && { headers }) }),
      );
      expect(notFound).toMatch(/^\[404,/);
      for (const [method, path] of PATHS) {
        const body = method === "GET" || method === "DELETE" ? {} : { body: "{}" };
        const response = await worker.fetch(`/_onecount${path}`, {
          method,
          ...(headers && { headers }),
          ...body,
        });
        expect([path, await serializeResponse(response)]).toEqual([path, notFound]);
      }
      expect([worker.ownerCalls(), worker.hubCalls()]).toEqual([0, 0]);
    },
  );

  it("invalid rules are not revealed: the response is 404, and 503 with the details only with the token", async () => {
    const worker = await freshWorker({ RULES: { bad: { match: { path: "/**" } } }, ADMIN_TOKEN: TOKEN });
    expect((await worker.fetch("/_onecount/v1/rules")).status).toBe(404);
    const response = await worker.fetch("/_onecount/v1/rules", { headers: validHeaders });
    expect([response.status, await response.json()]).toMatchObject([
      503,
      { detail: expect.stringContaining('rule "bad", limit') },
    ]);
  });
});

describe("an API response", () => {
  it("has Cache-Control: no-store, whatever its status", async () => {
    const worker = await freshWorker({ RULES: { test: createRule() }, ADMIN_TOKEN: TOKEN });
    const results: unknown[] = [];
    for (const [path, headers] of [
      ...["/healthz", "/metrics", "/v1/live", "/v1/rules", "/v1/claims?rule=none", "/none"].map(
        (one) => [one, validHeaders] as const,
      ),
      ["/v1/rules", {}],
    ] as const) {
      const response = await worker.fetch(`/_onecount${path}`, { headers });
      results.push([response.status, response.headers.get("Cache-Control")]);
      await response.body?.cancel();
    }
    expect(results).toEqual([200, 200, 200, 200, 404, 404, 404].map((status) => [status, "no-store"]));
  });

  it("has the Content-Type of its format", async () => {
    const worker = await freshWorker({ RULES: { test: createRule() }, ADMIN_TOKEN: TOKEN });
    const types: unknown[] = [];
    for (const path of ["/metrics", "/v1/live", "/v1/rules", "/none"]) {
      const response = await worker.fetch(`/_onecount${path}`, { headers: validHeaders });
      types.push(response.headers.get("Content-Type"));
      await response.body?.cancel();
    }
    expect(types).toEqual([
      "application/openmetrics-text; version=1.0.0; charset=utf-8",
      "text/event-stream; charset=utf-8",
      "application/json",
      "application/problem+json",
    ]);
  });
});

describe("with the token", () => {
  it.each([
    ["Bearer", `Bearer ${TOKEN}`],
    ["bearer", `bearer ${TOKEN}`],
    ["surrounding whitespace", `  BEARER   ${TOKEN}  `],
  ])("the API accepts this form of the Authorization header: %s", async (_how, Authorization) => {
    const worker = await freshWorker({ RULES: { test: createRule() }, ADMIN_TOKEN: ` ${TOKEN}\n` });
    const response = await worker.fetch("/_onecount/v1/rules", { headers: { Authorization } });
    expect([response.status, await response.json()]).toMatchObject([200, { rules: [{ name: "test" }] }]);
  });

  it("a number or a single character works as a token", async () => {
    for (const token of [1, "x"]) {
      const worker = await freshWorker({ RULES: { test: createRule() }, ADMIN_TOKEN: token });
      const sendWith = (Authorization: string) =>
        worker.fetch("/_onecount/v1/rules", { headers: { Authorization } });
      expect((await sendWith(`Bearer ${token}`)).status).toBe(200);
      expect((await sendWith("Bearer y")).status).toBe(404);
    }
  });

  it("the token's id in the log is a prefix of its hash", async () => {
    const request = new Request("https://example.com", { headers: validHeaders });
    const hash = new Uint8Array(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(TOKEN)));
    const name = Array.from(hash.slice(0, 4), (byte) => byte.toString(16).padStart(2, "0")).join("");
    expect(await verifyToken(request, TOKEN)).toEqual({ index: 0, id: name });
  });

  it("calls to /v1/limit connect the isolate to its hub, so that it receives bans", async () => {
    const worker = await freshWorker({ RULES: { test: createRule({ threshold: 3 }) }, ADMIN_TOKEN: TOKEN });
    const body = JSON.stringify({ rule: "test", key: "a" });
    for (let call = 0; call < 2; call += 1) {
      await (
        await worker.fetch("/_onecount/v1/limit", { method: "POST", headers: validHeaders, body })
      ).text();
    }
    expect([worker.ownerCalls(), worker.hubCalls()]).toEqual([0, 1]);
  });
});

describe("the token comparison", () => {
  it.each<[string, string | undefined, HeadersInit]>([
    ["the correct token", TOKEN, validHeaders],
    ["a wrong token", TOKEN, { Authorization: "Bearer w" }],
    ["no token", TOKEN, {}],
    ["another scheme", TOKEN, { Authorization: "Basic YTpi" }],
    ["a token while none is configured", undefined, validHeaders],
    ["no token while none is configured", undefined, {}],
    ["a token while a blank one is configured", " ", validHeaders],
  ])("runs in constant time for %s", async (_what, token, headers) => {
    const compare = vi.spyOn(crypto.subtle, "timingSafeEqual");
    const hash = vi.spyOn(crypto.subtle, "digest");
    await verifyToken(new Request("https://example.com", { headers }), token);
    // Both tokens are hashed before the comparison, so timing reveals neither a length nor the first difference.
    expect(hash.mock.calls.map(([algorithm]) => algorithm)).toEqual(["SHA-256", "SHA-256"]);
    expect(compare.mock.calls.map((buffers) => buffers.map(({ byteLength }) => byteLength))).toEqual([
      [32, 32],
    ]);
  });
});

describe("API_PREFIX", () => {
  it.each([
    ["", "/v1/rules", "/_onecount/v1/rules"],
    ["/", "/v1/rules", "/_onecount/v1/rules"],
    ["/a/b/", "/a/b/v1/rules", "/a/bc/v1/rules"],
    ["x", "/x/v1/rules", "/v1/rules"],
    ["//x//", "/x/v1/rules", "/xx/v1/rules"],
    ["/größe", "/gr%C3%B6%C3%9Fe/v1/rules", "/_onecount/v1/rules"],
    [undefined, "/_onecount/v1/rules", "/_onecount2/v1/rules"],
  ])("%j serves the API at %s, and forwards %s to the origin", async (prefix, inside, outside) => {
    const ORIGIN = { fetch: async () => new Response("origin") };
    const worker = await freshWorker({
      RULES: { test: createRule() },
      ADMIN_TOKEN: TOKEN,
      API_PREFIX: prefix,
      ORIGIN,
    });
    expect(await (await worker.fetch(inside, { headers: validHeaders })).json<object>()).toHaveProperty(
      "rules",
    );
    const health = inside.replace("/v1/rules", "/healthz");
    expect(await (await worker.fetch(health, { headers: validHeaders })).json()).toMatchObject({ ok: true });
    expect(await (await worker.fetch(outside, { headers: validHeaders })).text()).toBe("origin");
  });

  it.each(["", "/"])("%j forwards every path that is not an API route to the origin", async (prefix) => {
    const ORIGIN = { fetch: async () => new Response("origin") };
    const worker = await freshWorker({
      RULES: { test: createRule() },
      ADMIN_TOKEN: TOKEN,
      API_PREFIX: prefix,
      ORIGIN,
    });
    for (const path of ["/", "/v1", "/v2/rules", "/healthz/", "/x"]) {
      expect([path, await (await worker.fetch(path, { headers: validHeaders })).text()]).toEqual([
        path,
        "origin",
      ]);
    }
  });
});
