/** `onecount check` in single-page applications, in full-stack frameworks and beside Better Auth. */
import { beforeEach, describe, expect, it } from "vitest";
import { enterProject, type Files } from "../../temp-project.ts";
import { check } from "./run-check.ts";

beforeEach(enterProject);

const IMPORT = 'import { createLimiter } from "onecount";';
const RULES = { api: { match: false, limit: 100, window: "1m" } };

const createWorker = (code: string, config: object = {}): Files => ({
  "wrangler.json": {
    main: "worker.ts",
    compatibility_date: "2026-12-01",
    exports: { KeyOwner: { type: "durable-object", storage: "sqlite" } },
    ...config,
  },
  "worker.ts": `export { KeyOwner } from "onecount";\n${code}`,
});

describe("a single-page application", () => {
  const API = 'new Hono().get("/api/items", list)';
  const checkApp = (handler: string, run_worker_first: unknown, vars: object = {}) =>
    check(
      createWorker(
        `${IMPORT} import { dashboard } from "onecount/dashboard";
        export default createLimiter({ plugins: [dashboard] }).protect(${handler});`,
        {
          vars: { RULES, ...vars },
          assets: { binding: "ASSETS", not_found_handling: "single-page-application", run_worker_first },
        },
      ),
      "--strict",
    );

  it.each([
    [API, ["/_onecount/*"], {}],
    [`${API}.notFound((c) => c.env.ASSETS.fetch(c.req.raw))`, ["/_onecount/*", "/onecount-demo"], {}],
    ["auth.handler", ["/limits/*"], { API_PREFIX: "/limits" }],
  ])("gets a warning if %s is behind the list %j", (handler, list, vars) => {
    const { status, stdout } = checkApp(handler, list, vars);
    expect(stdout).toContain("none of your own routes reaches the Worker");
    expect(status).toBe(1);
  });

  it.each([
    [API, ["/api/*", "/_onecount/*"]],
    [API, true],
    ["{ fetch: (request, env) => env.ASSETS.fetch(request) }", ["/_onecount/*"]],
  ])("passes with %s and %j", (handler, list) => {
    const { status, stdout } = checkApp(handler, list);
    expect(stdout).not.toContain("dashboard");
    expect(status).toBe(0);
  });

  it.each([
    [undefined, "together with every other path that the Worker handles"],
    [["/api/*"], 'Add "/_onecount/*" to assets.run_worker_first'],
  ])("gets a note if the list %j hides the dashboard", (list, advice) => {
    expect(checkApp(API, list)).toMatchObject({ status: 0, stdout: expect.stringContaining(advice) });
  });
});

describe("a limiter in a framework's route", () => {
  const createRoute = (limit: number): string => `${IMPORT}
    const limiter = createLimiter({ rules: { reports: { match: false, limit: ${limit}, window: "1h" } } });
    export const POST = (request) => limiter.limit("reports", request);`;

  it.each([
    "./.open-next/worker.js",
    "./.svelte-kit/cloudflare/_worker.js",
    "virtual:react-router/server-build",
  ])("is read from its source, behind %s", (build) => {
    const files = {
      ...createWorker(`import site from "${build}"; export default site;`),
      "app/report/route.js": createRoute(5),
      ".svelte-kit/cloudflare/_worker.js": createRoute(9),
    };
    const { status, stdout } = check(files, "--strict");
    expect(stdout).toMatch(
      /1 rule, all right\n.*at most 5 .*\n {2}applied by limit \(app\/report\/route.js:3\)/,
    );
    expect(status).toBe(0);
  });

  it("is followed from a shared module into the route", () => {
    const { stdout } = check({
      ...createWorker('export { default } from "./.open-next/worker.js";', { vars: { RULES } }),
      "limits.ts": `${IMPORT} export const limiter = createLimiter();`,
      "app/route.ts": 'import { limiter } from "@/limits"; limiter.limit("api", id);',
    });
    expect(stdout).toContain("applied by limit (app/route.ts:1)");
  });

  it("does not count in a Worker without a framework", () => {
    const { stderr } = check({ ...createWorker("export default {};"), "unused.js": createRoute(5) });
    expect(stderr).toContain("nothing is rate limited");
  });
});

it.each([
  ["1.4.10", 1],
  ["1.6.25", 0],
])("exits for the adapter beside Better Auth %s with %i", (version, expected) => {
  const code = `${IMPORT} import { createBetterAuthStorage } from "onecount/adapters";
    createBetterAuthStorage(createLimiter(), "api");`;
  const files = {
    ...createWorker(code, { vars: { RULES } }),
    "node_modules/better-auth/package.json": { version },
  };
  const { status, stdout } = check(files, "--strict");
  expect([status, stdout.includes("needs Better Auth 1.6.")]).toEqual([expected, expected === 1]);
});

it("counts a rule once for all environments, and describes a token bucket in words", () => {
  const vars = { RULES: { ...RULES, bucket: { ...RULES.api, algorithm: "token-bucket", burst: 20 } } };
  const { stdout } = check(createWorker(`${IMPORT} createLimiter();`, { vars, env: { staging: { vars } } }));
  expect(stdout).toContain("wrangler.json: 2 rules in 2 environments, all right");
  expect(stdout).toContain("at most a burst of 20 and then 100 per 1m worldwide");
});

describe("notes about a rule", () => {
  const checkRule = (fields: object, code = "") =>
    check(
      createWorker(
        `${IMPORT} const limiter = createLimiter(); export default limiter.protect(app); ${code}`,
        {
          vars: { RULES: { api: { ...RULES.api, ...fields } } },
        },
      ),
      "--strict",
    );

  it.each([
    ["is not exact", { on_failure: "closed" }, { exact: true }],
    [
      "parallel requests",
      { match: { path: "/**" }, count: { status: [404] } },
      { match: { path: "/login" } },
    ],
    ["next longer ban", { block_for: ["10s", "1h"] }, { block_for: ["1m", "1h"] }],
    ["next longer ban", { block_for: ["10s", "1h"] }, { block_for: "10s" }],
    ["next longer ban", { block_for: ["10s", "1h"] }, { algorithm: "token-bucket" }],
  ])("say %j for %j, but not with %j", (text, fields, fix) => {
    expect(checkRule(fields)).toMatchObject({ status: 0, stdout: expect.stringContaining(text) });
    expect(checkRule({ ...fields, ...fix })).toMatchObject({
      status: 0,
      stdout: expect.not.stringContaining(text),
    });
  });

  it("replace the warning about a limit of 0 only if the rule can get credits", () => {
    const topUp = 'limiter.topUp("api", id, 5, { carryOver: true });';
    for (const code of [topUp, 'import { api } from "onecount/api";']) {
      expect(checkRule({ limit: 0, window: "month" }, code)).toMatchObject({
        status: 0,
        stdout: expect.stringContaining("that credits do not pay for"),
      });
    }
    expect(checkRule({ limit: 0, window: "month" }).status).toBe(1);
    expect(checkRule({ limit: 0 }, topUp).status).toBe(1);
  });
});
