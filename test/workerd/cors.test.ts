/**
 * CORS headers. Browser scripts can read rejections, and can read other responses only if the application allows it.
 */
import { env } from "cloudflare:workers";
import { Hono } from "hono";
import { cors } from "hono/cors";
import { AutoRouter, cors as ittyCors } from "itty-router";
import { describe, expect, it } from "vitest";
import { rateLimit } from "../../presets/hono.ts";
import { rateLimit as ittyRateLimit } from "../../presets/itty.ts";
import { createLimiter } from "../../presets/library.ts";
import { buildConfig } from "../../worker/engine/config/config.ts";
import { freshApp, getFetch } from "./fresh-app.ts";
import { createRule, freshWorker } from "./fresh-worker.ts";

const APP = "https://app.example.com";
const RULES = { test: createRule({ limit: 1, threshold: 1 }) };
const from = (origin: string, fetchSite = "cross-site") => ({
  headers: { Origin: origin, "Sec-Fetch-Site": fetchSite },
});

/** Returns which origin may read a response, whether credentials are allowed, and which headers are exposed. */
const readCors = ({ headers }: Response) => ({
  by: headers.get("Access-Control-Allow-Origin"),
  credentials: headers.get("Access-Control-Allow-Credentials"),
  vary: headers.get("Vary"),
  // Whether a rejection has X-Should-Retry depends on when its window ends, which is random.
  exposed: headers
    .get("Access-Control-Expose-Headers")
    ?.toLowerCase()
    .replace(", x-should-retry", "")
    .split(", ")
    .sort(),
});

async function getRejection(variables: object, init: RequestInit): Promise<Response> {
  const worker = await freshWorker({ RULES, DEBUG_HEADERS: "false", ...variables });
  await worker.fetch("/");
  const response = await worker.fetch("/", init);
  expect(response.status).toBe(429);
  return response;
}

const EXPOSED = ["ratelimit", "ratelimit-policy", "retry-after"];
const NO_ACCESS = { by: null, credentials: null, vary: "Origin" };

describe("a rejection", () => {
  it("has no headers of the previous rejection, even if the application has changed that one", async () => {
    const worker = await freshWorker({ RULES, DEBUG_HEADERS: "false" });
    await worker.fetch("/");
    for (const origin of [APP, "https://other.example", null]) {
      for (let repeat = 0; repeat < 4; repeat++) {
        const { status, headers } = await worker.fetch("/", origin === null ? {} : from(origin, "same-site"));
        expect([status, headers.get("Access-Control-Allow-Origin"), headers.get("Set-Cookie")]).toEqual([
          429,
          origin,
          null,
        ]);
        headers.set("Set-Cookie", "session=1");
      }
    }
  });

  it("is readable by any origin, and with credentials only by same-site origins", async () => {
    const crossSite = { by: "*", credentials: null, vary: "Origin", exposed: EXPOSED };
    expect(readCors(await getRejection({}, from(APP)))).toEqual(crossSite);
    expect(readCors(await getRejection({}, from(APP, "same-site")))).toEqual({
      ...crossSite,
      by: APP,
      credentials: "true",
    });
    expect(readCors(await getRejection({}, {}))).toEqual({ by: null, credentials: null, vary: null });
  });

  it.each([
    [APP, APP, "true"],
    [`${APP},https://*.preview.example.com`, APP, "true"],
    [[7, APP], APP, "true"],
    [[APP, "http://localhost:3000"], "http://localhost:3000", "true"],
    ["HTTPS://App.Example.com:443/, capacitor://localhost", APP, "true"],
    ["https://app.example.com capacitor://localhost", "capacitor://localhost", "true"],
    [`*, ${APP}`, APP, "true"],
    [`*, ${APP}`, "https://other.example", null],
  ])("with CORS_ORIGINS = %j can be read by %s", async (CORS_ORIGINS, origin, credentials) => {
    expect(readCors(await getRejection({ CORS_ORIGINS }, from(origin)))).toMatchObject({
      by: credentials ? origin : "*",
      credentials,
    });
  });

  it.each([
    [APP, "https://other.example"],
    [APP, "http://app.example.com"],
    ["none", APP],
    [[], APP],
    [`${APP},https://*.example.com`, "https://other.example.com"],
    ["app.example.com", APP],
    ["None", APP],
    [false, APP],
  ])("with CORS_ORIGINS = %j cannot be read by %s", async (CORS_ORIGINS, origin) => {
    expect(readCors(await getRejection({ CORS_ORIGINS }, from(origin, "same-site")))).toMatchObject(
      NO_ACCESS,
    );
  });

  it("is readable if it is caused by a deny list, an unreachable owner or invalid rules", async () => {
    const unreachable = { getByName: () => ({ ask: () => Promise.reject(new Error("gone")) }) };
    for (const [status, variables] of [
      [403, { RULES: { test: createRule({ deny: ["203.0.113.9"] }) } }],
      [503, { RULES: { test: createRule({ threshold: 1, on_failure: "closed" }) }, KEY_OWNER: unreachable }],
      [503, { RULES: "?", FAIL_CLOSED_ON_BAD_CONFIG: "true" }],
    ] as const) {
      const response = await (await freshWorker(variables)).fetch("/", from(APP));
      expect(response.status).toBe(status);
      expect(readCors(response)).toMatchObject({ by: "*", vary: "Origin" });
      if (status === 503) {
        expect(readCors(response).exposed).toContain("retry-after");
      }
    }
  });

  it("from onDenied is readable without credentials, and keeps the CORS headers that onDenied sets", async () => {
    const readCustomRejection = async (headers: HeadersInit) => {
      const onDenied = () => new Response("slow down", { status: 429, headers });
      const app = freshApp(
        getFetch(createLimiter({ rules: RULES }).protect(() => new Response(""), { onDenied })),
        { DEBUG_HEADERS: "false" },
      );
      await app.fetch("/");
      return readCors(await app.fetch("/", from(APP, "same-site")));
    };
    expect(await readCustomRejection({})).toEqual({
      by: "*",
      credentials: null,
      vary: "Origin",
      exposed: EXPOSED,
    });
    expect(
      await readCustomRejection({
        "Access-Control-Allow-Origin": "*",
        "Access-Control-Expose-Headers": "X-Mine",
        Vary: "Accept",
      }),
    ).toEqual({ by: "*", credentials: null, vary: "Accept, Origin", exposed: [...EXPOSED, "x-mine"] });
  });
});

it("an allowed response exposes the quota headers only if the application allows the origin", async () => {
  const readAllowed = async (headers: HeadersInit) => {
    const ORIGIN = { fetch: async () => new Response("", { headers }) };
    const worker = await freshWorker({ RULES, ORIGIN, DEBUG_HEADERS: "false" });
    return readCors(await worker.fetch("/", from(APP)));
  };
  expect(await readAllowed({})).toEqual({ by: null, credentials: null, vary: null });
  expect(
    await readAllowed({ "Access-Control-Allow-Origin": APP, "Access-Control-Expose-Headers": "X-Mine" }),
  ).toEqual({ by: APP, credentials: null, vary: null, exposed: ["ratelimit", "ratelimit-policy", "x-mine"] });
});

it.each(["https://a.example/path", "example.com", "https://*.example.com", 7, [7]])(
  "CORS_ORIGINS = %j is reported as invalid, with the accepted values",
  async (CORS_ORIGINS) => {
    const { problems } = (await buildConfig({ ...env, RULES, CORS_ORIGINS } as never)) as never;
    expect(problems).toEqual([expect.stringMatching(/^CORS_ORIGINS: expected \*, none, or .*, got /)]);
  },
);

describe("with a router's own CORS middleware, quota headers and rejections are readable", () => {
  const app = new Hono();
  app.use(cors({ origin: APP, exposeHeaders: ["X-Mine"] }));
  app.use(rateLimit(createLimiter({ rules: RULES })));
  app.all("*", (c) => c.text(""));

  const limit = ittyRateLimit(createLimiter({ rules: RULES }));
  const { preflight, corsify } = ittyCors({ origin: APP });
  const router = AutoRouter({
    before: [preflight, ...limit.before],
    finally: [corsify, ...limit.finally],
  });
  router.all("*", () => new Response(""));

  it.each([
    ["Hono", app.fetch, ["x-mine"], APP],
    ["itty-router", router.fetch, [], "*"],
  ] as const)("%s", async (_, fetch, own, by) => {
    const app = freshApp(fetch as never, { DEBUG_HEADERS: "false" });
    const quotas = ["ratelimit", "ratelimit-policy"];
    const [allowed, rejected] = [await app.fetch("/", from(APP)), await app.fetch("/", from(APP))];
    expect([allowed.status, rejected.status]).toEqual([200, 429]);
    expect(readCors(allowed)).toMatchObject({ by: APP, exposed: [...quotas, ...own] });
    expect(readCors(rejected)).toMatchObject({ by, exposed: [...EXPOSED, ...own] });
  });
});
