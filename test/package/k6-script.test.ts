/** Runs the package's k6 script with real k6 against `wrangler dev`. Windows last a day, so speed changes no result. */
import { afterAll, beforeAll, describe, expect, inject, it } from "vitest";
import { findK6 } from "../../loadtest/k6/run-k6.ts";
import { bin, buildConfig, createProject, type DevServer, run, startDevServer } from "./tools.ts";

const k6 = await findK6(process.env);
const THRESHOLDS_FAILED = 99;

const RULE = {
  match: { path: "/limited", methods: ["POST"] },
  key: ["header:x-api-key"],
  limit: 20,
  window: "1d",
  // These keep a slow machine from losing a lease or triggering `on_failure`.
  lease: 0,
  deadline: "10s",
};

const createRule = (name: string, fields: object) => ({
  [name]: { ...RULE, match: { path: `/limited/${name}` }, ...fields },
});

const RULES = {
  api: RULE,
  ...createRule("bucket", { algorithm: "token-bucket" }),
  ...createRule("ban", { block_for: "7d" }),
  ...createRule("paid", { action: { kind: "deny", status: 402 } }),
  ...createRule("busy", { action: { kind: "deny", status: 503 } }),
  ...createRule("form", { count: { status: [401] } }),
  ...createRule("json", { count: { status: [401] } }),
  // The headers also list this rule, which rejects nothing.
  weekly: { ...RULE, limit: 1_000, window: "7d" },
};

const FORM = { BODY: "email=ann@example.com&password=wrong", CONCURRENCY: "1" };

// A real rule with a short Retry-After could expire during a slow burst, so the paths /retry/SECONDS count requests instead.
// They allow one request, reject the next with `Retry-After: 1`, and then reject for SECONDS.
const WORKER = `
  import { createLimiter } from "onecount";
  export { KeyOwner } from "onecount";

  const limited = createLimiter().protect({
    async fetch(request) {
      const types = { form: "application/x-www-form-urlencoded", json: "application/json" };
      const type = types[request.url.split("/").at(-1)];
      if ((await request.text()) === "fail") return new Response(null, { status: 500 });
      if (type === undefined) return new Response();
      return new Response(null, { status: request.headers.get("content-type") === type ? 401 : 400 });
    },
  });
  const arrivals = {};

  export default {
    fetch(request, env, ctx) {
      const [, route, seconds] = new URL(request.url).pathname.split("/");
      if (route === "limited") return limited.fetch(request, env, ctx);
      if (route === "no-limiter") return new Response("ok");
      if (route === "no-quota") return new Response(null, { status: 429, headers: { "Retry-After": "86400" } });
      const times = (arrivals[seconds] ??= []);
      const isAllowed = times.push(Date.now()) === 1 || times[2] - times[1] >= 1000 * seconds;
      const otherRule = { "RateLimit-Policy": '"other";q=9;w=60', RateLimit: '"other";r=7;t=60' };
      return new Response(null, isAllowed ? {} : { status: 429, headers: { "Retry-After": "1", ...otherRule } });
    },
  };`;

// CI sets K6, so that these tests cannot skip themselves there.
describe.skipIf(typeof k6 === "string" && !process.env.K6)("the k6 script", () => {
  let server: DevServer | undefined;
  let clients = 0;

  beforeAll(async () => {
    const project = createProject("k6-script", {
      "wrangler.jsonc": buildConfig("k6-script", { vars: { RULES } }),
      "src/index.ts": WORKER,
    });
    server = await startDevServer(project, bin("wrangler"), "dev");
  });
  afterAll(() => server?.stop());

  /** Runs the script as a new client. */
  async function runScript(path: string, changes: Record<string, string | undefined> = {}) {
    if (typeof k6 === "string") {
      throw new Error(k6);
    }
    clients += 1;
    const settings = {
      URL: `${server?.url}${path}`,
      METHOD: "POST",
      HEADERS: JSON.stringify({ "x-api-key": `client-${clients}` }),
      LIMIT: "20",
      WINDOW: "1d",
      ...changes,
    };
    const { code, stdout, stderr } = await run(
      inject("projects"),
      k6.path,
      ...["run", "--quiet", "--no-usage-report", "--include-system-env-vars=false", "--address="],
      ...Object.entries(settings).flatMap(([name, value]) => (value ? ["-e", `${name}=${value}`] : [])),
      "node_modules/onecount/loadtest/k6/rate-limit.js",
    );
    return { code, output: stdout + stderr };
  }

  it("passes for the right limit, and reports the requests and their latency", async () => {
    const { code, output } = await runScript("/limited");
    expect(code, output).toBe(0);
    for (const outcome of ["allowed", "rejected"]) {
      expect(output).toMatch(new RegExp(`${outcome}\\.+: 20 `));
      expect(output).toMatch(new RegExp(`${outcome}_latency\\.+: med=\\d`));
    }
    expect(output).toContain("The retry at Retry-After was not tested");
    expect(output).toContain("✓ the window is 86400 s");
  });

  it.each([
    ["an accepted overshoot", "/limited", { LIMIT: "19", OVERSHOOT: "1" }, "at most 20 allowed: got 20"],
    ["a Retry-After that holds", "/retry/1", { LIMIT: "1" }, "a retry after 1 s is allowed"],
    ["a token bucket", "/limited/bucket", {}, "the window is 86400 s"],
    ["a rejection with 402", "/limited/paid", { STATUS: "402" }, "at most 20 allowed: got 20"],
    ["a rejection with 503", "/limited/busy", { STATUS: "503" }, "at most 20 allowed: got 20"],
    ["a form body", "/limited/form", FORM, "at most 20 allowed: got 20"],
    ["a JSON body", "/limited/json", { ...FORM, BODY: "{}" }, "at most 20 allowed: got 20"],
  ])("passes for %s", async (_, path, settings, check) => {
    expect(await runScript(path, settings)).toEqual({
      code: 0,
      output: expect.stringContaining(`✓ ${check}`),
    });
  });

  it.each([
    ["a limit that is too low", "/limited", { LIMIT: "19" }, "at most 19 allowed: got 20"],
    ["a limit that is too high", "/limited", { LIMIT: "21" }, "at least 21 allowed: got 20"],
    ["a window that is too short", "/limited", { WINDOW: "1h" }, "Retry-After fits a window of 3600 s"],
    ["a window that is too long", "/limited", { WINDOW: "7d" }, "the window is 604800 s: got 86400 s"],
    ["a bucket's window that is too short", "/limited/bucket", { WINDOW: "12h" }, "the window is 43200 s"],
    ["a handler without a limiter", "/no-limiter", {}, "at most 20 allowed: got 40. No request got 429"],
    ["a limiter that rejects everything", "/no-quota", {}, "at least 20 allowed: got 0"],
    ["an early Retry-After", "/retry/86400", { LIMIT: "1" }, "a retry after 1 s is allowed"],
    ["a server error", "/limited", { BODY: "fail" }, "no network or server error"],
  ])("fails for %s", async (_, path, settings, check) => {
    expect(await runScript(path, settings)).toEqual({
      code: THRESHOLDS_FAILED,
      output: expect.stringContaining(`✗ ${check}`),
    });
  });

  it.each([
    ["a ban hides it", "/limited/ban", { WINDOW: "7d" }],
    ["the headers describe only another rule", "/retry/0", { LIMIT: "1" }],
  ])("warns of a shorter window if %s", async (_, path, settings) => {
    expect(await runScript(path, settings)).toEqual({
      code: 0,
      output: expect.stringContaining("WINDOW was not confirmed"),
    });
  });

  it.each([
    ["-e STATUS=402", "/limited/paid", {}],
    ["-e STATUS=503", "/limited/busy", {}],
    [
      "Content-Type",
      "/limited/form",
      { ...FORM, HEADERS: '{"x-api-key":"own","content-type":"text/plain"}' },
    ],
  ])("names the cause of a failure: %s", async (cause, path, settings) => {
    const { code, output } = await runScript(path, settings);
    expect(output).toContain(cause);
    expect(output).not.toContain("enforced rule");
    expect(code).toBe(THRESHOLDS_FAILED);
  });

  it.each([
    [{ STATUS: "denied" }, "STATUS: expected an HTTP status"],
    [{ URL: undefined }, "URL is not set"],
    [{ WINDOW: "60" }, "WINDOW: expected a duration"],
    [{ HEADERS: "x-api-key: a" }, "HEADERS: expected a JSON object"],
    [{ LIMIT: "1000" }, "Set REQUESTS to more than 1000"],
  ])("refuses %o", async (settings, message) => {
    const { code, output } = await runScript("/limited", settings);
    expect(output).toContain(message);
    expect(code).not.toBe(0);
  });
});
