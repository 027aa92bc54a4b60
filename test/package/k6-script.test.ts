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

// A real rule with a short Retry-After could expire during a slow burst, so the paths /retry/SECONDS count requests instead.
// They allow one request, reject the next with `Retry-After: 1`, and then reject for SECONDS.
const WORKER = `
  import { createLimiter } from "onecount";
  export { KeyOwner } from "onecount";

  const limited = createLimiter().protect({
    fetch: async (request) => new Response(null, { status: (await request.text()) === "fail" ? 500 : 200 }),
  });
  const arrivals = {};

  export default {
    fetch(request, env, ctx) {
      const [, route, seconds] = new URL(request.url).pathname.split("/");
      if (route === "limited") return limited.fetch(request, env, ctx);
      if (route === "no-limiter") return new Response("ok");
      const times = (arrivals[seconds] ??= []);
      const isAllowed = times.push(Date.now()) === 1 || times[2] - times[1] >= 1000 * seconds;
      return new Response(null, isAllowed ? {} : { status: 429, headers: { "Retry-After": "1" } });
    },
  };`;

// .ci/run sets K6, so that these tests cannot skip themselves there.
describe.skipIf(typeof k6 === "string" && !process.env.K6)("the k6 script", () => {
  let server: DevServer | undefined;
  let clients = 0;

  beforeAll(async () => {
    const project = createProject("k6-script", {
      "wrangler.jsonc": buildConfig("k6-script", { vars: { RULES: { api: RULE } } }),
      "src/index.ts": WORKER,
    });
    server = await startDevServer(project, bin("wrangler"), "dev");
  });
  afterAll(() => server?.stop());

  /** Runs the script as a new client. */
  async function runScript(path: string, changes: Record<string, string | undefined> = {}) {
    if (typeof k6 === "string") throw new Error(k6);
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
  });

  it.each([
    ["an accepted overshoot", "/limited", { LIMIT: "19", OVERSHOOT: "1" }, "at most 20 allowed: got 20"],
    ["a Retry-After that holds", "/retry/1", { LIMIT: "1" }, "a retry after 1 s is allowed"],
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
    ["a handler without a limiter", "/no-limiter", {}, "at most 20 allowed: got 40. No request got 429"],
    ["an early Retry-After", "/retry/86400", { LIMIT: "1" }, "a retry after 1 s is allowed"],
    ["a server error", "/limited", { BODY: "fail" }, "no network or server error"],
  ])("fails for %s", async (_, path, settings, check) => {
    expect(await runScript(path, settings)).toEqual({
      code: THRESHOLDS_FAILED,
      output: expect.stringContaining(`✗ ${check}`),
    });
  });

  it.each([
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
