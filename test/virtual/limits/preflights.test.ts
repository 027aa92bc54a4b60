/** A browser sends a request only if its CORS preflight passes. */
import { expect, it } from "vitest";
import { deploy, MINUTE } from "../support/deployment.ts";
import { getStatuses } from "../support/requests.ts";

const PREFLIGHT = {
  method: "OPTIONS",
  headers: { origin: "https://app.example", "access-control-request-method": "POST" },
};

async function start(fields: object) {
  const site = await deploy({
    rules: {
      api: { match: { path: "/**" }, key: ["header:x-api-key"], limit: 5, window: "month", ...fields },
    },
  });
  return { site, ...site.startIsolate() };
}

it.each([5, 0])("credits pay for a browser's calls under a limit of %i", async (limit) => {
  const { site, limiter, fetch } = await start({ limit, usage: true });
  await limiter.topUp("api", "k1", 100, { carryOver: true });
  for (let sent = 0; sent < 15; sent += 1) {
    expect((await fetch("/", PREFLIGHT)).status).toBe(200);
    expect((await fetch("/", { method: "POST", headers: { "x-api-key": "k1" } })).status).toBe(200);
  }
  await site.advance(2 * MINUTE);
  expect((await limiter.usage("api", "k1")).allowed).toBe(15);
});

it.each([{ not: { methods: ["OPTIONS"] } }, { methods: ["PUT"] }])(
  "?_method does not make %j match",
  async (match) => {
    const { fetch } = await start({ key: ["ip"], window: "1m", limit: 0, match });
    expect((await fetch("/?_method=PUT", PREFLIGHT)).status).toBe(200);
    expect(
      (await fetch("/?_method=PUT", { ...PREFLIGHT, headers: { ...PREFLIGHT.headers, cookie: "a=b" } })).ok,
    ).toBe(false);
  },
);

it("a flood is rejected for at most a minute, and only for its IP address", async () => {
  const { site, fetch } = await start({});
  for (let sent = 0; sent < 600; sent += 1) {
    expect((await fetch("/", PREFLIGHT)).status).toBe(200);
  }
  const rejected = await fetch("/", PREFLIGHT);
  expect([rejected.status, rejected.headers.get("Retry-After")]).toEqual([429, "60"]);
  expect(await rejected.text()).toContain("600 requests per minute");
  expect((await fetch("/", { ...PREFLIGHT, ip: "203.0.113.2" })).status).toBe(200);
  await site.advance(MINUTE);
  expect((await fetch("/", PREFLIGHT)).status).toBe(200);
});

it.each(["x-api-key", "authorization", "content-length"])(
  "an imitation with %s gets no free pass",
  async (name) => {
    const { fetch } = await start({ limit: 0 });
    expect((await fetch("/", { ...PREFLIGHT, headers: { ...PREFLIGHT.headers, [name]: "1" } })).ok).toBe(
      false,
    );
  },
);

it.each([
  ["alone", {}, {}],
  ["in shadow mode", { mode: "shadow" }, {}],
  ["beside a rule that counts it", {}, { site: { match: { path: "/**" }, limit: 500, window: "1m" } }],
] as const)(
  "the handler of a preflight reads the result of a customer's rule %s",
  async (_, fields, others) => {
    const site = await deploy({
      rules: {
        api: { match: { path: "/**" }, key: ["header:x-api-key"], limit: 100, window: "1m", ...fields },
        ...others,
      },
      worker: ({ createLimiter, getLimitResult, rules }) =>
        createLimiter({ rules }).protect((request: Request) =>
          Response.json(getLimitResult(request) ?? null),
        ),
    });
    const response = await site.startIsolate().fetch("/", PREFLIGHT);
    expect(await response.json()).toMatchObject({ success: true, rule: "api", limit: 100, remaining: 100 });
  },
);

it.each([
  ["1h", 6],
  ["day", 3],
] as const)("a plain rule by IP address counts preflights in the fixed window %s", async (window, passed) => {
  const site = await deploy({
    rules: { site: { match: { path: "/**" }, limit: 3, window, algorithm: "fixed-window" } },
  });
  const isolate = site.startIsolate();
  expect(await getStatuses([isolate], "/", { ...PREFLIGHT, count: passed + 1 })).toEqual([
    ...Array(passed).fill(200),
    429,
  ]);
  expect((await isolate.fetch("/")).status).toBe(200);
});
