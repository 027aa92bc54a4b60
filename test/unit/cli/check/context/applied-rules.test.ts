/** `onecount check` shows where each rule applies, and warns about rules and options that have no effect. */

import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, describe, expect, it } from "vitest";
import type { CheckReport } from "../../../../../cli/check/check.ts";
import { enterProject, type Files } from "../../../temp-project.ts";
import { BINDINGS, check, MIGRATIONS } from "../run-check.ts";

beforeEach(enterProject);

const ROOT = join(import.meta.dirname, "../../../../..");
const OBJECTS = { durable_objects: { bindings: BINDINGS }, migrations: MIGRATIONS };
const IMPORTS = [
  'import { createLimiter } from "onecount";',
  'import { rateLimit } from "onecount/hono";',
  'import { rateLimit as ittyLimit } from "onecount/itty";',
  'import { createRateLimitBinding, createBetterAuthStorage } from "onecount/adapters";',
  'export { KeyOwner, RegionHub } from "onecount";',
].join(" ");

const SITE = { limit: 100, window: "1m" };
const LOGIN = { match: { path: "/login" }, limit: 5, window: "15m" };

const define = (rules: object): string =>
  `const limiter = createLimiter({ rules: ${JSON.stringify(rules)} });`;

/** `code` starts at line 2 of src/index.ts. */
const createProject = (code: string, files: Files = {}, vars: object = {}, config: object = {}): Files => ({
  "wrangler.json": { main: "src/index.ts", ...OBJECTS, vars, ...config },
  "src/index.ts": `${IMPORTS}\n${code}`,
  ...files,
});

function getReport(...args: Parameters<typeof createProject>): CheckReport {
  const report: CheckReport = JSON.parse(check(createProject(...args), "--json").stdout);
  expect(report.problems).toEqual([]);
  return report;
}

const listWarnings = (...args: Parameters<typeof createProject>): readonly string[] =>
  getReport(...args).warnings.map(({ kind, rule }) => `${kind} ${rule}`);

describe("where a rule applies", () => {
  it("is shown with the file and the line", () => {
    const code = `${define({ login: LOGIN, email: SITE, jobs: { ...SITE, match: false } })}
      export default limiter.protect(app);
      limiter.limit("email", to);`;
    const { status, stdout } = check(createProject(code), "--strict");
    expect(status).toBe(0);
    expect(stdout.split("\n").filter((line) => line.startsWith("  "))).toEqual([
      "  applied by protect (src/index.ts:3)",
      "  applied by limit (src/index.ts:4)",
      "  HTTP API or service binding only",
    ]);
    expect(getReport(code).rules.map(({ appliedBy }) => appliedBy)).toMatchObject([
      [{ kind: "middleware", name: "protect", file: "src/index.ts", line: 3 }],
      [{ kind: "call", name: "limit", line: 4 }],
      [],
    ]);
  });

  const EXPORTED = `import { createLimiter } from "onecount"; export ${define({ site: SITE })}`;

  it.each<[string, string, Files?]>([
    ["protect", 'handler = limiter.protect(app, "site");'],
    ["protect", "handler = limiter.protect(app, { rules: { site: { key(request) {} } } });"],
    ["rateLimit", 'const NAMES = ["site"] as const; app.use(rateLimit(limiter, NAMES, buildOptions()));'],
    ["rateLimit", 'router.get("/", ittyLimit(limiter, "site"));'],
    ["limit", 'const other = limiter as Limiter; type L = typeof limiter; other?.limit("site", key);'],
    ["reserve", 'limiter.reserve(isPaid ? "site" : "site", key);'],
    ["limitAll", "limiter.limitAll({ site });"],
    ["createRateLimitBinding", 'createRateLimitBinding(limiter, "site");'],
    ["createBetterAuthStorage", 'createBetterAuthStorage(limiter, "site");'],
  ])("is found for %s: %s", (name, code) => {
    expect(getReport(define({ site: SITE }) + code)).toMatchObject({
      warnings: [],
      rules: [{ appliedBy: [{ name }] }],
    });
  });

  it.each<[string, Files?]>([
    ['import { limiter } from "./limiter.js"; limiter.limit("site", key);'],
    ['import * as all from "@/limiter"; all.limiter.limit("site", key);'],
    [
      'import renamed from "./lib"; renamed.limit("site", key);',
      {
        "src/lib/index.ts": 'export { limiter as default } from "./all";',
        "src/lib/all.ts": 'export * from "../limiter";',
      },
    ],
  ])("is found for a limiter from another module: %s", (code, files) => {
    expect(getReport(code, { "src/limiter.ts": EXPORTED, ...files })).toMatchObject({
      warnings: [],
      rules: [{ appliedBy: [{ name: "limit", file: "src/index.ts" }] }],
    });
  });

  it.each<[string, string, Files?]>([
    ["a name from a variable", "limiter.limit(name, key);"],
    ["a middleware's names from a call", "handler = limiter.protect(app, pick());"],
    ["keys from a variable", "limiter.limitAll(keys);"],
    ["an argument", "mount(app, limiter);"],
    ["a property", "app.context = { limiter };"],
    ["a destructured method", "const { limit } = limiter;"],
    ["a dynamic import", 'const all = await import("./limiter");'],
    ["an alias of the bundler", 'import { limiter as same } from "$lib/limiter";'],
    ["a route that a framework loads", "", { "src/routes/page.ts": 'import { limiter } from "../limiter";' }],
  ])("is unknown, without a warning, for %s", (_, code, files) => {
    const project = [
      `import { limiter } from "./limiter"; ${code}`,
      { "src/limiter.ts": EXPORTED, ...files },
    ] as const;
    expect(getReport(...project)).toMatchObject({
      warnings: [],
      rules: [{ appliedBy: [{ kind: "unknown" }] }],
    });
    expect(check().stdout).toContain("\n  unknown where it applies: ");
  });

  it("is unknown for a limiter that a function returns", () => {
    const code = `const make = () => createLimiter(); app.use(rateLimit(make(), "site"));`;
    expect(listWarnings(code, {}, { RULES: { site: SITE, login: LOGIN } })).toEqual([]);
  });

  it("ignores another variable of the same name, and tests", () => {
    const code =
      'import { limiter } from "./limiter"; (limiter) => limiter.limit("site"); other.limiter.limit("site");';
    const test = 'import { limiter } from "./limiter"; limiter.limit("site");';
    expect(listWarnings(code, { "src/limiter.ts": EXPORTED, "src/a.test.ts": test })).toEqual([
      "rule-unused site",
    ]);
  });

  it("combines the limiters that share the variable", () => {
    const code = `${define({ login: LOGIN })} handler = limiter.protect(app); createLimiter().limit("site", key);`;
    const { warnings, rules } = getReport(code, {}, { RULES: { site: SITE } });
    expect([warnings, rules.map(({ name }) => name)]).toEqual([[], ["login", "site"]]);
  });
});

describe.each<[string, (rules: object, code: string) => readonly string[]]>([
  ["in code", (rules, code) => listWarnings(define(rules) + code)],
  ["in RULES", (RULES, code) => listWarnings(`const limiter = createLimiter(); ${code}`, {}, { RULES })],
])("rules %s", (_, warn) => {
  it.each([
    "handler = limiter.protect(app);",
    "app.use(rateLimit(limiter));",
    "AutoRouter({ ...ittyLimit(limiter, {}) });",
  ])("warn if %s applies the only rule, which has no match", (middleware) => {
    expect(warn({ email: SITE }, `${middleware} limiter.limit("email", to);`)).toEqual([
      "implicit-rule email",
    ]);
    expect(warn({ email: { ...SITE, match: false } }, `${middleware} limiter.limit("email", to);`)).toEqual(
      [],
    );
  });

  it("warn if a second rule stops the site-wide rule", () => {
    expect(warn({ site: SITE, login: LOGIN }, "handler = limiter.protect(app);")).toEqual([
      "rule-unused site",
    ]);
    expect(check({}, "--strict").status).toBe(1);
    expect(
      warn({ site: { ...SITE, match: { path: "/**" } }, login: LOGIN }, "handler = limiter.protect(app);"),
    ).toEqual([]);
  });

  it("warn if only an operation that does not count names a rule", () => {
    const code = 'handler = limiter.protect(app); limiter.block("site", ip, "1h"); limiter.reset(name, ip);';
    expect(warn({ site: SITE, login: LOGIN }, code)).toEqual(["rule-unused site"]);
  });

  it("warn if no middleware applies a rule with match", () => {
    expect(warn({ site: SITE, login: LOGIN }, 'handler = limiter.protect(app, "site");')).toEqual([
      "match-unused login",
    ]);
    expect(warn({ site: SITE, login: LOGIN }, 'handler = limiter.protect(app, ["site", "login"]);')).toEqual(
      [],
    );
  });

  const behindProtect = (inner: string, outer = ""): string =>
    `app.use("/login", rateLimit(limiter, ${inner})); export default limiter.protect(app${outer});`;

  it.each([
    ['"login", { key: (c, { rule }) => c.user }', "key"],
    ['"login", { skip }', "skip"],
    ['"login", { onDenied(c) {} }', "onDenied"],
    ["{ rules: { login: { key } } }", "key"],
  ])("warn if protect decides before rateLimit(limiter, %s)", (inner, option) => {
    expect(warn({ login: LOGIN }, behindProtect(inner))).toEqual(["decided-by-protect login"]);
    expect(check().stdout.replace(/\s+/g, " ")).toMatch(
      new RegExp(`without this middleware's option ${option}\\. .*match = false.* to protect`),
    );
  });

  it.each([
    [LOGIN, behindProtect('"login", { key }', ', "login"')],
    [LOGIN, behindProtect('"login", { key }', ", { rules: { login: { cost } } }")],
    [LOGIN, behindProtect('"login", { key }', ", { key }")],
    [LOGIN, behindProtect('"login", { key }', ", { ...buildOptions() }")],
    [LOGIN, behindProtect('"login", { cost, key: undefined }')],
    [{ ...LOGIN, match: false }, behindProtect('"login", { key }')],
  ])("accept the rule %j with %s", (login, code) => {
    expect(warn({ login }, code)).toEqual([]);
  });

  const KEYS = { ip: { ...SITE, key: ["ip"] }, account: { limit: 5, window: "15m" } };

  it("warn if a key function replaces a rule's own key", () => {
    expect(warn(KEYS, 'handler = rateLimit(limiter, ["ip", "account"], { key: (c) => c.user });')).toEqual([
      "key-overridden ip",
    ]);
    expect(check().stdout).toContain("rules: { NAME: { key } }");
  });

  it.each([
    'handler = rateLimit(limiter, ["ip", "account"], { rules: { account: { key } } });',
    'handler = rateLimit(limiter, ["ip", "account"], { key, rules: { ip: { key: getIp } } });',
    'function key(c, { rule }) {} handler = rateLimit(limiter, ["ip", "account"], { key });',
    'handler = rateLimit(limiter, "ip", { key }); handler = rateLimit(limiter, "account", { key });',
  ])("accept %s", (code) => {
    expect(warn(KEYS, code)).toEqual([]);
  });

  it.each([
    'limiter.limit("logn", key);',
    'handler = rateLimit(limiter, ["login", "logn"]);',
    "limiter.limitAll({ logn: key });",
  ])("warn about the unknown name in %s", (code) => {
    expect(warn({ login: LOGIN }, `handler = limiter.protect(app); ${code}`)).toEqual(["unknown-rule logn"]);
    expect(check().stdout).toContain('Did you mean "login"?');
  });

  it.each([
    ["block", []],
    ["unban", []],
    ["limit", ["unknown-rule *"]],
  ])('know whether %s accepts the rule "*"', (method, warnings) => {
    expect(warn({ login: LOGIN }, `handler = limiter.protect(app); limiter.${method}("*", key);`)).toEqual(
      warnings,
    );
  });

  it("warn about costAfter where it cannot work", () => {
    const rules = {
      slots: { limit: 2, algorithm: "concurrent", hold_max: "1m" },
      header: { ...SITE, cost: { by: "response-header:x-cost", max: 10 } },
      failed: { ...SITE, count: { status: [200] } },
      bucket: { ...SITE, algorithm: "token-bucket" },
    };
    const names = JSON.stringify(Object.keys(rules));
    expect(warn(rules, `handler = limiter.protect(app, ${names}, { costAfter });`)).toEqual([
      "cost-after-unused slots",
      "cost-after-unused header",
    ]);
    expect(
      warn(rules, `handler = limiter.protect(app, ${names}, { rules: { bucket: { costAfter } } });`),
    ).toEqual([]);
  });
});

it("checks names in each environment, and reports a mistake in code once", () => {
  const code = `${define({ login: LOGIN })} handler = limiter.protect(app); limiter.limit("site", key); limiter.peek("gone", key);`;
  const { warnings } = getReport(code, {}, { RULES: { site: SITE } }, { env: { staging: OBJECTS } });
  expect(warnings.map(({ rule, env }) => [rule, env])).toEqual([
    ["gone", undefined],
    ["site", "staging"],
  ]);
});

it("the proxy Worker applies only the rules that have match", () => {
  const code = 'export { default } from "onecount/worker";';
  const { rules, warnings } = getReport(code, {}, { RULES: { login: LOGIN, site: SITE } });
  expect(rules).toMatchObject([{ appliedBy: [{ name: "the proxy Worker" }] }, { appliedBy: [] }]);
  expect(warnings).toMatchObject([{ kind: "rule-unused", rule: "site" }]);
  expect(listWarnings(code, {}, { RULES: { site: SITE } })).toEqual(["rule-unused site"]);
});

it("a rule for the service binding alone passes --strict", () => {
  const RULES = { site: { ...SITE, match: false } };
  expect(
    check(createProject('export { RateLimiter } from "onecount";', {}, { RULES }), "--strict"),
  ).toMatchObject({
    status: 0,
    stdout: expect.stringContaining("  HTTP API or service binding only"),
  });
});

it("warns about a rule without match that the middlewares leave out", () => {
  const RULES = { site: SITE, login: LOGIN };
  expect(listWarnings('handler = createLimiter().protect(app, "login");', {}, { RULES })).toEqual([
    "rule-unused site",
  ]);
});

const CONFIGS = ["", ...readdirSync(join(ROOT, "examples")).map((name) => `examples/${name}`)]
  .map((folder) => join(folder, "wrangler.toml"))
  .filter((file) => existsSync(join(ROOT, file)));

it.each(CONFIGS)("reports no warning for %s", (file) => {
  expect(check({}, join(ROOT, file), "--strict")).toMatchObject({ status: 0, stderr: "" });
});
