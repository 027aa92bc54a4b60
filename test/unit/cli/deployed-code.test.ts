/** `init` and `check` judge the code that an environment or a script really runs. */
import { readFileSync } from "node:fs";
import { beforeEach, describe, expect, it } from "vitest";
import { findRules } from "../../../cli/traffic/replay/rules.ts";
import { enterProject, write } from "../temp-project.ts";
import { check } from "./check/run-check.ts";
import { init } from "./init/run-init.ts";

beforeEach(enterProject);

const read = (file: string): string => readFileSync(file, "utf8");
const readJson = (file: string) => JSON.parse(read(file));

const HANDLER = 'export default { fetch: () => new Response("") };\n';
const OWNER = 'export { KeyOwner } from "onecount/core";\n';
const IMPORT = 'import { createLimiter } from "onecount/core";\n';
const protect = (rules?: object): string =>
  `${IMPORT}export default createLimiter(${JSON.stringify(rules && { rules }) ?? ""}).protect({ fetch });\n`;

const RULE = { match: { path: "/api/*" }, limit: 100, window: "1m" };
const vars = { RULES: { api: RULE } };
const SHOP = { name: "shop", main: "src/index.js", compatibility_date: "2026-10-06" };
const WITH_OWNER = { ...SHOP, exports: { KeyOwner: { type: "durable-object", storage: "sqlite" } } };

describe("a script that names a main module", () => {
  /** Because a test imports the main module, `init` creates a new one. */
  const writeScripts = (scripts: object): void =>
    write({ "package.json": { scripts }, "test/app.test.js": 'import "../src/index.js";\n' });

  beforeEach(() => write({ "wrangler.json": SHOP, "src/index.js": HANDLER, "src/other.js": HANDLER }));

  describe.each([[[]], [["--service"]]])("with init %j", (flags) => {
    it("gets the new main module", async () => {
      const buildScripts = (main: string) => ({
        deploy: `wrangler deploy --minify ${main}`,
        dev: `concurrently "wrangler dev ${main}" "tailwind --watch src/index.js"`,
        upload: `eslint src/index.js && npx wrangler@4 -c wrangler.json versions upload '${main}'`,
        twice: `wrangler deploy --dry-run --outfile out.js ${main}; wrangler deploy --script=${main}`,
        nested: `(cd blog && wrangler deploy src/index.js) && wrangler deploy ${main}`,
        other: "wrangler deploy -c other.json src/index.js",
      });
      write({ "blog/wrangler.json": { ...SHOP, name: "blog" } });
      writeScripts(buildScripts("src/index.js"));
      expect((await init(...flags)).stdout).toContain("Rate limiting is set up");
      const { main } = readJson("wrangler.json");
      expect(main).not.toBe(SHOP.main);
      expect(readJson("package.json").scripts).toMatchObject(buildScripts(main));
      expect(check({}, "--strict").status).toBe(0);
    });

    it.each(["deploy", "dev"])("is reported if %s bypasses the limiter", async (name) => {
      writeScripts({});
      await init(...flags);
      writeScripts({ [name]: `wrangler ${name} ./src/index.js` });
      expect(check({}, "--strict")).toMatchObject({
        status: 1,
        stdout: expect.stringContaining(`\`npm run ${name}\` runs src/index.js, which has no limiter`),
      });
    });

    it("is refused if it deploys a module that init would not limit", async () => {
      writeScripts({ deploy: "wrangler deploy src/other.js" });
      expect(await init(...flags)).toMatchObject({
        status: 1,
        stderr: expect.stringContaining("src/other.js"),
      });
      expect(readJson("wrangler.json")).toEqual(SHOP);
    });
  });

  it("may run a tool, or deploy another Worker", async () => {
    writeScripts({ seed: "wrangler dev src/other.js", cron: "wrangler deploy src/other.js --name cron" });
    await init("--service");
    expect(check({}, "--strict").status).toBe(0);
  });

  it("is not approved if the module is a build's output", async () => {
    writeScripts({ deploy: "npm run build && wrangler deploy dist/index.js" });
    expect((await init()).stdout).toContain("your deployment may not use them yet");
    expect(check({}, "--strict")).toMatchObject({
      status: 1,
      stdout: expect.stringContaining("dist/index.js"),
    });
    writeScripts({
      deploy: "esbuild src/worker.js --outfile=dist/index.js && wrangler deploy dist/index.js",
    });
    expect(check({}, "--strict").status).toBe(0);
  });

  it.each([SHOP.main, undefined])("has its rules checked, if the configuration's main is %s", (main) => {
    writeScripts({ deploy: "wrangler deploy src/other.js" });
    const { stdout } = check({
      "wrangler.json": { ...WITH_OWNER, main, vars },
      "src/index.js": OWNER + protect(),
      "src/other.js": OWNER + protect({ login: { ...RULE, match: { path: "/login" } } }),
    });
    expect(
      stdout
        .match(/^\w+(?=: )/gm)
        ?.filter((name) => name !== "note")
        .sort(),
    ).toEqual(["api", "login"]);
  });
});

it.each([
  ["wrangler deploy", 1],
  ["wrangler deploy --dry-run", 0],
  ["wrangler deploy -e production", 0],
  ["CLOUDFLARE_ENV=production wrangler deploy", 0],
])("if only an environment has rules, `%s` makes check --strict exit with %i", (deploy, status) => {
  write({
    "package.json": { scripts: { deploy } },
    "wrangler.json": { ...WITH_OWNER, env: { production: { vars } } },
    "src/index.js": OWNER + protect(),
  });
  expect(check({}, "--strict").status).toBe(status);
});

it.each([
  [{ deploy: "wrangler deploy -c config/live.json", "deploy:test": "wrangler deploy" }, 1],
  [{ deploy: "wrangler deploy && wrangler deploy -c config/live.json" }, 0],
  [{ deploy: "wrangler deploy", "deploy:internal": "wrangler deploy -c config/live.json" }, 0],
])("with a copy that has no limits, the scripts %j make check --strict exit with %i", (scripts, status) => {
  write({
    "package.json": { scripts },
    "wrangler.json": { ...WITH_OWNER, vars },
    "config/live.json": { ...SHOP, name: "live", main: "../src/index.js" },
    "src/index.js": OWNER + protect(),
  });
  expect(check({}, "--strict").status).toBe(status);
});

it("check notes a dev script that does not start the limiter's Worker", async () => {
  write({
    "package.json": { scripts: { dev: "wrangler dev" } },
    "wrangler.json": SHOP,
    "src/index.js": HANDLER,
  });
  await init("--service");
  expect(check().stdout).toContain("`npm run dev` does not start limiter/wrangler.json");
  const dev = "wrangler dev -c wrangler.json -c limiter/wrangler.json";
  expect(check({ "package.json": { scripts: { dev } } }).stdout).not.toContain("does not start");
});

describe("an environment's own main module", () => {
  const env = { production: { main: "production.js", vars } };

  it("is checked", () => {
    write({ "wrangler.json": { ...WITH_OWNER, vars, env }, "src/index.js": OWNER + protect() });
    expect(check({ "production.js": OWNER + HANDLER }, "--strict").status).toBe(1);
    write({ "src/index.js": OWNER + HANDLER, "production.js": OWNER + protect() });
    expect(check({}, "--strict", "--env", "production").status).toBe(0);
  });

  it("must call the limiter's Worker", async () => {
    const config = { ...SHOP, env: { staging: {}, production: { main: "production.js" } } };
    write({ "wrangler.json": config, "src/index.js": HANDLER, "production.js": HANDLER });
    await init("--service");
    expect(check({}, "--env", "production").stdout).toContain("applied by protect (production.js:");
    expect(check({ "production.js": HANDLER }, "--strict").status).toBe(1);
    expect(check({}, "--strict", "--env", "production").status).toBe(1);
    expect(check({}, "--strict", "--env", "staging").status).toBe(0);
  });

  it("does not make check suggest a setting twice", () => {
    const { stderr } = check({
      "wrangler.json": { ...SHOP, compatibility_date: "2025-01-01", vars, env },
      "src/index.js": OWNER + protect(),
      "production.js": OWNER + protect(),
    });
    expect(stderr.match(/^"(?:exports|migrations)":/gm)).toHaveLength(1);
  });

  it("supplies the rules for replay", () => {
    write({
      "wrangler.json": { ...WITH_OWNER, env: { production: { main: "production.js" } } },
      "src/index.js": protect({ top: RULE }),
      "production.js": protect({ own: RULE }),
    });
    expect(findRules(undefined, "production").table).toEqual({ own: expect.any(Object) });
  });
});

it.each([
  ["lib/limiter", { compilerOptions: { baseUrl: "src" } }],
  ["@lib/limiter", { extends: "./base", compilerOptions: { paths: { "@lib/*": ["lib/*"] } } }],
])("the import %s is followed through baseUrl", async (specifier, tsconfig) => {
  const main = `import { limiter } from "${specifier}";\n${OWNER}export default limiter.protect({ fetch });\n`;
  write({
    "wrangler.json": { ...WITH_OWNER, vars },
    "tsconfig.json": tsconfig,
    "base.json": { compilerOptions: { baseUrl: "src" } },
    "src/lib/limiter.js": `${IMPORT}export const limiter = createLimiter();`,
    "src/index.js": main,
  });
  expect(check({}, "--strict").status).toBe(0);
  await init("--path", "/login");
  expect(read("src/index.js")).toBe(main);
});

describe("the export of KeyOwner", () => {
  const writeMain = (statement: string): void =>
    write({
      "wrangler.json": { ...WITH_OWNER, main: "index.ts", vars },
      "index.ts": protect() + statement,
      "objects.ts": OWNER,
      "helpers.ts": 'export * from "./index.ts";\nexport const one = 1;',
    });

  it.each([
    ['export * from "./objects.ts";', 0],
    ['export * from "a-package";', 0],
    ["export const { KeyOwner } = classes;", 0],
    [`${OWNER} a syntax error`, 0],
    ['export * from "./helpers.ts";', 1],
    ['export * as objects from "./objects.ts";', 1],
    ['export type * from "./objects.ts";', 1],
    ['export { type KeyOwner } from "onecount/core";', 1],
    ['export { KeyOwner as Counter } from "onecount/core";', 1],
  ])("as `%s` makes check exit with %i", (statement, status) => {
    writeMain(statement);
    expect(check().status).toBe(status);
  });

  it("through `export *` is not shadowed by init", async () => {
    writeMain('export * from "./objects.ts";');
    await init();
    expect(read("index.ts")).not.toContain("KeyOwner");
  });
});

describe("a call of the service binding", () => {
  const LOGIN = { match: false, limit: 5, window: "15m", count: { status: [401] } };

  async function checkCall(call: string, login: object, handler = HANDLER) {
    write({ "wrangler.json": SHOP, "src/index.js": HANDLER });
    await init("--service");
    write({
      "limiter/wrangler.json": { ...readJson("limiter/wrangler.json"), vars: { RULES: { login } } },
      "src/index.js": `${handler}const rule = "login";\nexport const run = (env, key) => env.LIMITER.${call};`,
    });
    return JSON.parse(check({}, "--json").stdout);
  }

  it.each([
    ['limit({ rule: "login", key })', ["unapplied-field"]],
    ["limit({ all: [{ rule, key }] })", ["unapplied-field"]],
    ["limit({ rule, key, holdMs: 1000 })", []],
    ["limit({ rule, key, cost: 0 })", []],
    ["refund({ rule, key, cost: 1 })", []],
    ["acquire({ rule, key })", []],
    ["reset(rule, key)", []],
  ])("%s under a rule with count has the warnings %j", async (call, kinds) => {
    expect((await checkCall(call, LOGIN)).warnings).toMatchObject(kinds.map((kind) => ({ kind, line: 3 })));
  });

  it("gets only a note if a middleware applies the rule too", async () => {
    const handler = `import { connectLimiter } from "onecount/service";
export default connectLimiter().protect({ fetch }, "login");`;
    const { warnings, notes } = await checkCall("limit({ rule, key })", LOGIN, handler);
    expect(warnings).toEqual([]);
    expect(notes).toContainEqual(expect.stringContaining("count does not apply"));
  });
});

it.each([[[]], [["--service"]]])(
  "after init %j, check reports a Worker that cannot use RPC",
  async (flags) => {
    write({ "wrangler.json": { ...SHOP, compatibility_date: "2023-12-01" }, "src/index.js": HANDLER });
    await init(...flags);
    expect(check({}, "--strict").status).toBe(0);
    const config = { ...readJson("wrangler.json"), compatibility_flags: ["enable_ctx_exports"] };
    expect(check({ "wrangler.json": config }, "--strict")).toMatchObject({
      status: 1,
      stdout: expect.stringContaining("compatibility flag rpc"),
    });
  },
);

it.each([[[]], [["--verbose"]]])("check %j does not show a limit that Better Auth replaces", (flags) => {
  write({
    "wrangler.json": {
      ...WITH_OWNER,
      vars: { RULES: { auth: { match: false, limit: 777, window: "10s" } } },
    },
    "src/index.js": `${IMPORT}${OWNER}import { createBetterAuthStorage } from "onecount/adapters";
const limiter = createLimiter();
export const storage = createBetterAuthStorage(limiter, "auth");`,
  });
  const { stdout } = check({}, ...flags);
  expect(stdout).toContain("Better Auth sets the limit and the window");
  expect(stdout).not.toContain("777");
});
