import { env, withExports } from "cloudflare:workers";
import { describe, expect, it, vi } from "vitest";
import type { Env } from "../../platform/env.ts";
import { buildConfig, type ResolvedConfig } from "../../worker/engine/config/config.ts";
import { getStatuses } from "./black-box.ts";
import { createRule, freshWorker } from "./fresh-worker.ts";

/** An isolate decides a client's first two requests locally. */
const RULES = { test: createRule({ threshold: 3, grace: 0 }) };

const getDecision = (response: Response): string => response.headers.get("x-onecount") ?? "";

describe("the proxy Worker", () => {
  it("allows clients below the threshold without calling an owner, and opens one hub connection for all", async () => {
    const worker = await freshWorker({ RULES });
    for (const ip of ["203.0.113.1", "203.0.113.2", "203.0.113.1", "203.0.113.2"]) {
      const response = await worker.fetch("/", { ip });
      expect([response.status, getDecision(response)]).toEqual([
        200,
        "decision=credit; pop=local; rule=test",
      ]);
    }
    expect(worker.ownerCalls()).toBe(0);
    expect(worker.hubCalls()).toBe(1);
  });

  it("calls the owner from the threshold on, allows exactly the limit, and then rejects locally", async () => {
    const worker = await freshWorker({ RULES });
    const results: [number, string][] = [];
    for (let request = 1; request <= 8; request += 1) {
      const response = await worker.fetch("/");
      results.push([response.status, getDecision(response).split(";")[0] ?? ""]);
    }
    expect(results).toEqual([
      [200, "decision=credit"],
      [200, "decision=credit"],
      [200, "decision=owner"],
      [200, "decision=owner"],
      [200, "decision=owner"],
      [429, "decision=owner"],
      [429, "decision=blocked"],
      [429, "decision=blocked"],
    ]);
  });

  it.each([
    ["1m", ["4", "3"]],
    // In a long window, the estimate of a new isolate can be far too high, so clients do not get it.
    ["30d", [undefined, undefined]],
  ])(
    "counts the remaining quota of %s down to 0 at the last allowed request, and keeps it at 0",
    async (window, local) => {
      const worker = await freshWorker({
        RULES: { test: { ...RULES.test, window, algorithm: "sliding-window" } },
      });
      const remaining: (string | undefined)[] = [];
      for (let request = 1; request <= 7; request += 1) {
        const response = await worker.fetch("/");
        remaining.push(/;r=(\d+);/.exec(response.headers.get("RateLimit") ?? "")?.[1]);
      }
      expect(remaining).toEqual([...local, "2", "1", "0", "0", "0"]);
    },
  );

  it("sends a rejected client the policy, the remaining quota, Retry-After and the reason", async () => {
    const worker = await freshWorker({ RULES: { test: createRule({ limit: 1, threshold: 1 }) } });
    await worker.fetch("/");
    const response = await worker.fetch("/");
    expect(response.status).toBe(429);
    expect(response.headers.get("RateLimit-Policy")).toBe('"test";q=1;w=2592000');
    const t = /^"test";r=0;t=(\d+)$/.exec(response.headers.get("RateLimit") ?? "")?.[1];
    expect(response.headers.get("Retry-After")).toBe(t);
    expect(response.headers.get("Cache-Control")).toBe("no-store");
    expect(response.headers.get("Content-Type")).toBe("application/problem+json");
    expect(await response.json()).toEqual({
      type: "https://iana.org/assignments/http-problem-types#quota-exceeded",
      title: "Quota exceeded",
      status: 429,
      detail: expect.stringMatching(/^Rate limit exceeded: 1 request per 30 days\. Try again in \d+ \w+\.$/),
      "violated-policies": ["test"],
    });
  });

  it("sends no quota headers if no rule matches", async () => {
    const worker = await freshWorker({ RULES: { test: createRule({ match: { path: "/login" } }) } });
    const response = await worker.fetch("/about");
    expect(getDecision(response)).toBe("decision=unlimited; pop=local");
    expect(response.headers.has("RateLimit")).toBe(false);
  });

  it("charges either all matching rules or none", async () => {
    const rules = {
      wide: createRule({ limit: 100, threshold: 50, window: "2m", algorithm: "sliding-window" }),
      narrow: createRule({ limit: 1, threshold: 1 }),
    };
    const worker = await freshWorker({ RULES: rules });
    await worker.fetch("/");
    for (let request = 0; request < 3; request += 1) {
      const response = await worker.fetch("/");
      expect(response.status).toBe(429);
      expect(response.headers.get("RateLimit")).toMatch(/^"wide";r=99;t=\d+, "narrow";r=0;t=\d+$/);
    }
  });

  it("keeps concurrent clients apart when each request calls two owners in turn", async () => {
    const rules = {
      wide: createRule({ limit: 100, threshold: 1 }),
      narrow: createRule({ limit: 1, threshold: 1 }),
    };
    const worker = await freshWorker({ RULES: rules });
    const ips = ["203.0.113.1", "2001:db8::1", "203.0.113.2", "203.0.113.3"];
    const once = await Promise.all(ips.map((ip) => worker.fetch("/", { ip })));
    expect(once.map(({ status }) => status)).toEqual([200, 200, 200, 200]);
    const again = await Promise.all(ips.map((ip) => worker.fetch("/", { ip })));
    expect(again.map(({ status }) => status)).toEqual([429, 429, 429, 429]);
  });

  it("counts in shadow mode, but rejects nothing and sends no quota headers", async () => {
    const worker = await freshWorker({
      RULES: { test: createRule({ limit: 1, threshold: 1, mode: "shadow" }) },
    });
    await worker.fetch("/");
    const response = await worker.fetch("/");
    expect(response.status).toBe(200);
    expect(getDecision(response)).toMatch(/^decision=(owner|blocked); pop=local; rule=test$/);
    expect(response.headers.has("RateLimit")).toBe(false);
  });

  it("forwards allowed requests to ORIGIN with their body", async () => {
    const ORIGIN = {
      fetch: async (request: Request) => new Response(`origin got ${await request.text()}`, { status: 201 }),
    };
    const worker = await freshWorker({ RULES: { test: createRule() }, ORIGIN });
    const response = await worker.fetch("/", { method: "POST", body: "hello" });
    expect([response.status, await response.text()]).toEqual([201, "origin got hello"]);
    expect(response.headers.has("RateLimit")).toBe(true);
  });

  it("responds with 508 to a request that loops back to the same Worker", async () => {
    let looped: Response | undefined;
    const ORIGIN = {
      fetch: async (request: Request) => {
        looped = await worker.fetch("/", { headers: request.headers });
        return new Response("origin");
      },
    };
    const worker = await freshWorker({ RULES: { test: createRule() }, ORIGIN });
    await worker.fetch("/");
    expect(looped?.status).toBe(508);
    // A client cannot compute the loop marker.
    expect((await worker.fetch("/", { headers: { "x-onecount-loop": "guess" } })).status).toBe(200);
  });
});

describe("a rule that is edited and redeployed", () => {
  const exhaust = async (overrides: Record<string, unknown>) => {
    const worker = await freshWorker(overrides);
    await worker.fetch("/");
    return (await worker.fetch("/")).status;
  };

  it("keeps its counter if its limit changes, and starts a new one if it is renamed", async () => {
    const KEY_SECRET = crypto.randomUUID();
    const rule = createRule({ limit: 1, threshold: 1 });
    expect(await exhaust({ KEY_SECRET, RULES: { test: rule } })).toBe(429);
    const changed = await freshWorker({ KEY_SECRET, RULES: { test: { ...rule, limit: 2 } } });
    expect(await getStatuses(changed, 2)).toEqual([200, 429]);
    const renamed = await freshWorker({ KEY_SECRET, RULES: { renamed: rule } });
    expect(await getStatuses(renamed, 2)).toEqual([200, 429]);
  });
});

describe("unusual requests are limited, and never cause a 500", () => {
  it.each<[string, { ip?: string | null; headers?: Record<string, string>; path?: string }]>([
    ["no IP address", { ip: null }],
    ["an IPv6 zone id", { ip: "fe80::1%eth0" }],
    ["an IPv4-mapped address", { ip: "::ffff:203.0.113.9" }],
    ["a list of addresses", { ip: "1.2.3.4, 5.6.7.8" }],
    ["a 10 KB path", { path: `/${"a".repeat(10_240)}` }],
    ["a path that is not valid UTF-8", { path: "/%ff%fe/%" }],
    ["a malformed header", { headers: { "X-Forwarded-For": "\x01", cookie: ";;;==" } }],
    ["a forged X-Forwarded-For", { headers: { "X-Forwarded-For": "9.9.9.9" } }],
  ])("%s", async (_what, { ip, headers, path }) => {
    const worker = await freshWorker({ RULES: { test: createRule({ limit: 2, threshold: 1 }) } });
    const send = () =>
      worker.fetch(path ?? "/", { ...(ip !== undefined && { ip }), ...(headers && { headers }) });
    expect([(await send()).status, (await send()).status, (await send()).status]).toEqual([200, 200, 429]);
  });
});

describe("a Worker with an internal error", () => {
  it("logs the error and fails open", async () => {
    const worker = await freshWorker({ RULES });
    const log = vi.spyOn(console, "error").mockImplementation(() => {});
    const broken = vi.spyOn(Date, "now").mockImplementationOnce(() => {
      throw new Error("no clock");
    });
    const response = await worker.fetch("/");
    broken.mockRestore();
    expect([response.status, log.mock.calls.length]).toEqual([200, 1]);
  });
});

describe("a Worker with an invalid configuration", () => {
  it("fails open, and reports all problems together", async () => {
    const overrides = {
      RULES: { bad: { match: { path: "/**" }, limit: -1, window: "0s" } },
      KEY_OWNER: undefined,
    };
    const worker = await freshWorker(overrides);
    expect((await worker.fetch("/")).status).toBe(200);
    const bindings = { ...env, ...overrides } as unknown as Env;
    const config = (await withExports({}, () => buildConfig(bindings))) as ResolvedConfig;
    expect(config.problems).toEqual([
      expect.stringContaining("the class KeyOwner is not declared"),
      expect.stringContaining('rule "bad", limit: expected an integer from 0 to 10000000000000, got -1'),
      expect.stringContaining('rule "bad", window: expected a duration such as "1h"'),
    ]);
  });

  it("responds with 503 if FAIL_CLOSED_ON_BAD_CONFIG is set", async () => {
    const worker = await freshWorker({ RULES: {}, FAIL_CLOSED_ON_BAD_CONFIG: "true" });
    const { status, headers } = await worker.fetch("/");
    expect([status, headers.get("Retry-After")]).toEqual([503, "60"]);
  });
});
