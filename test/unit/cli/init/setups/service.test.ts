import { existsSync, readFileSync, renameSync, rmSync } from "node:fs";
import { beforeEach, expect, it } from "vitest";
import { checkRules } from "../../../../../cli/check/command.ts";
import { readConfigFile } from "../../../../../cli/config/config-file.ts";
import { CommandOutput, enterProject, write } from "../../../temp-project.ts";
import { joinLines } from "../join-lines.ts";
import { init } from "../run-init.ts";

beforeEach(enterProject);

const MAIN = 'export default { fetch: () => new Response("") };\n';
const read = (file: string): string => readFileSync(file, "utf8");
const bind = (service: string, binding = "LIMITER") => ({
  services: [{ binding, service, entrypoint: "RateLimiter" }],
});

function writeWorker(settings: object = {}, manifest: object = {}): void {
  const config = { name: "shop", main: "index.ts", compatibility_date: "2026-10-06", ...settings };
  write({
    "package.json": JSON.stringify(manifest),
    "wrangler.json": JSON.stringify(config),
    "index.ts": MAIN,
  });
}

const writeCall = (rule: string): void =>
  write({
    "index.ts": `import type { RateLimiter } from "onecount";
export default { fetch: (request, env) => env.LIMITER.limit({ rule: "${rule}", key: "a" }) };`,
  });

function check(flag = "--strict"): CommandOutput {
  const output = new CommandOutput();
  try {
    return output.finish(checkRules([flag], "onecount check"));
  } catch (error) {
    return output.fail(error);
  }
}

it("binds each environment under a free name, wraps the handler, and leaves the previews alone", async () => {
  writeWorker({
    compatibility_date: "2023-01-01",
    ratelimits: [{ name: "LIMITER" }],
    env: { staging: {} },
    previews: {},
  });
  expect((await init("--service")).stderr).toContain("Previews got no binding");
  expect(readConfigFile("wrangler.json").config).toMatchObject({
    compatibility_flags: ["rpc"],
    ...bind("shop-limiter", "ONECOUNT"),
    env: { staging: bind("shop-limiter-staging", "ONECOUNT") },
  });
  expect((await init()).stdout).toContain("Nothing to change");
  expect(read("index.ts")).toBe(`import { connectLimiter } from "onecount/service";

const limiter = connectLimiter({ binding: "ONECOUNT" });

export default limiter.protect({ fetch: () => new Response("") });
`);
});

it("writes rules that match requests, and prints no code to paste", async () => {
  writeWorker();
  const { stdout } = await init("--service");
  expect(stdout.split("Rate limiting is set up.")[1]).not.toMatch(/\.limit\(|Add this/);
  await init("--path", "/login");
  expect(readConfigFile("limiter/wrangler.json").config.vars).toMatchObject({
    RULES: { demo: { match: { path: "/onecount-demo" } }, login: { match: { path: "/login" } } },
  });
  expect(check()).toMatchObject({
    status: 0,
    stdout: expect.stringContaining("applied by protect (index.ts:"),
  });
});

it("gives the limiter the application's observability, and the flag that an older Wrangler needs", async () => {
  const observability = { enabled: true };
  writeWorker({ observability, env: { staging: { observability: { enabled: false } } } });
  write({ "node_modules/wrangler/package.json": JSON.stringify({ version: "4.60.0" }) });
  expect((await init("--service", "--no-verify")).stderr).not.toContain("enhanced_error_serialization");
  expect(readConfigFile("limiter/wrangler.json").config).toMatchObject({
    observability,
    compatibility_flags: expect.arrayContaining(["enhanced_error_serialization"]),
    env: { staging: { observability: { enabled: false } } },
  });
});

it.each([
  [
    "cloudflare()",
    'cloudflare({ auxiliaryWorkers: [{ configPath: "limiter/wrangler.json", devOnly: true }] })',
  ],
  [
    "cloudflare({ auxiliaryWorkers: [db] })",
    'auxiliaryWorkers: [{ configPath: "limiter/wrangler.json", devOnly: true }, db]',
  ],
  ["cloudflare(options)", undefined],
])("makes Vite start both Workers with %s, or prints a second command", async (plugin, edited) => {
  writeWorker();
  write({
    "vite.config.ts": `import { cloudflare } from "@cloudflare/vite-plugin";\nexport default { plugins: [${plugin}] };\n`,
  });
  expect((await init("--service")).stdout.includes("Start the limiter")).toBe(edited === undefined);
  expect(joinLines(read("vite.config.ts"))).toContain(edited ?? plugin);
  expect((await init()).stdout).toContain("Nothing to change");
});

it("sets up a Pages project", async () => {
  writeWorker({ main: undefined, pages_build_output_dir: "public" });
  expect((await init()).stderr).toContain("init --service");
  expect((await init("--service")).stdout).toContain(
    "wrangler pages dev -c wrangler.json -c limiter/wrangler.json",
  );
  expect(read("functions/_middleware.js")).toContain("limiter.protect(");
  expect(check().status).toBe(0);
  expect((await init()).stdout).toContain("Nothing to change");
});

it("writes no secret that a Pages project would publish", async () => {
  writeWorker({ main: undefined, pages_build_output_dir: "." });
  await init("--service", "--dashboard");
  expect([existsSync("limiter/index.js"), existsSync("limiter/.dev.vars")]).toEqual([true, false]);
});

it.each([
  ["a Pages middleware", { main: undefined, pages_build_output_dir: "public" }, "functions/_middleware.ts"],
  ["a generated main module", { main: "dist/index.js" }, "dist/index.js"],
])("does not edit %s, and says so", async (_, settings, file) => {
  writeWorker(settings);
  write({ [file]: MAIN });
  const { stdout } = await init("--service");
  expect(stdout).toContain("init did not wrap your handler");
  expect(stdout).not.toContain("To see a 429");
  expect(read(file)).toBe(MAIN);
});

it.each(["--proxy", "--separate-objects"])("refuses --service with and after %s", async (flag) => {
  writeWorker();
  expect((await init("--service", flag)).stderr).toContain("cannot be combined");
  expect(existsSync("limiter")).toBe(false);
  await init(flag);
  expect((await init("--service")).stderr).toContain("already has a limiter");
});

it("adds only the guard for Workers Builds to a limiter without serveLimiter, and points it to the client", async () => {
  writeWorker(bind("shop-limiter"));
  writeCall("demo");
  write({
    "limiter/index.js": `import { createLimiter } from "onecount";
export { KeyOwner, RateLimiter } from "onecount";
export default createLimiter().protect({ fetch: () => new Response(null, { status: 404 }) }, []);`,
    "limiter/wrangler.json": JSON.stringify({
      name: "shop-limiter",
      main: "index.js",
      compatibility_date: "2026-10-06",
      exports: { KeyOwner: { type: "durable-object", storage: "sqlite" } },
      vars: {
        KEY_SECRET: "0123456789abcdef0123456789abcdef",
        RULES: { demo: { match: false, limit: 5, window: "1m" } },
      },
    }),
  });
  expect(check().stdout).toContain("would upload limiter/wrangler.json over the application");
  expect((await init()).stdout.match(/^\+\+\+ .*/gm)).toEqual(["+++ limiter/wrangler.json"]);
  expect(check().stdout).not.toContain("Workers Builds");
  expect(await init()).toMatchObject({
    stdout: expect.stringContaining("Nothing to change"),
    stderr: expect.stringContaining("connectLimiter"),
  });
  expect(check("--verbose")).toMatchObject({
    status: 0,
    stdout: expect.stringMatching(/note: .*connectLimiter/),
  });
  write({
    "index.ts":
      'import { connectLimiter } from "onecount/service";\nexport default connectLimiter().protect({});',
  });
  expect(check().stdout).toContain("connectLimiter cannot use this Worker");
});

it("check reads what the application does with the client", async () => {
  writeWorker();
  await init("--service");
  const limiter = readConfigFile("limiter/wrangler.json").config;
  writeWorker({ ...bind("shop-limiter"), assets: { directory: "public" } });
  write({ "public/demo": "a file" });
  const RULES = { demo: { match: { path: "/demo" }, limit: 5, window: "1m", over: "wait", wait_max: "5s" } };
  write({
    "limiter/wrangler.json": JSON.stringify({ ...limiter, vars: { RULES } }),
    "index.ts": `import { rateLimit } from "onecount/hono";
import { connectLimiter } from "onecount/service";
const limiter = connectLimiter();
export default app.use(rateLimit(limiter, "dem"));`,
  });
  const { stdout } = check();
  expect(stdout).toMatch(/index\.ts:4.*no such rule.*Did you mean "demo"/s);
  expect(stdout).toContain("no middleware applies this rule");
  expect(stdout).toContain("is served at /demo before the Worker runs");
  expect(stdout).toContain("to compatibility_flags in wrangler.json");
});

it("check follows the binding, and compares the calls with the rules", async () => {
  writeWorker();
  await init("--service");
  write({ "index.ts": MAIN });
  expect(check().stdout).toContain("no code uses the binding LIMITER");
  writeCall("demo");
  expect(check()).toMatchObject({ status: 0, stdout: expect.stringContaining("limiter/wrangler.json") });
  writeCall("dem");
  expect(check().stdout).toMatch(/index\.ts:2.*has no such rule/s);
});

it("check reports each Worker that drops an error code which the call reads", async () => {
  writeWorker();
  await init("--service");
  const legacy = { compatibility_date: "2026-04-20" };
  const listReported = (settings: object, onError: string): string[] => {
    writeWorker({ ...bind("shop-limiter"), ...settings });
    write({
      "index.ts": `export default { fetch: (request, env) => env.LIMITER.limit({ rule: "demo", key: "a" }).catch(${onError}) };`,
    });
    const { warnings }: { warnings: { text: string; file: string }[] } = JSON.parse(check("--json").stdout);
    return warnings
      .filter(({ text }) => text.includes("enhanced_error_serialization"))
      .map(({ file }) => file);
  };
  const readsCode = '(error) => error.code === "bad-request"';
  expect(listReported({}, readsCode)).toEqual([]);
  expect(listReported(legacy, readsCode)).toEqual(["wrangler.json"]);
  expect(listReported(legacy, "() => true")).toEqual([]);

  const limiter = readConfigFile("limiter/wrangler.json").config;
  write({
    "limiter/wrangler.json": JSON.stringify({
      ...limiter,
      compatibility_flags: ["legacy_error_serialization"],
    }),
  });
  expect(listReported({}, readsCode)).toEqual(["limiter/wrangler.json"]);
});

it("check finds a binding that cannot work", async () => {
  writeWorker();
  await init("--service");
  writeWorker({ ...bind("shop-limiter"), env: { staging: {}, test: bind("shop-limiter-test") } });
  write({ "limiter/index.js": 'export { KeyOwner } from "onecount";' });
  const { stdout } = check();
  for (const text of [
    "does not export RateLimiter",
    "has no binding LIMITER",
    'does not deploy "shop-limiter-test"',
  ]) {
    expect(stdout).toContain(text);
  }
  rmSync("limiter", { recursive: true });
  expect(check().stderr).toContain('are in the Worker "shop-limiter"');
});

it("check points to connectLimiter if the application has pasted a sample with createLimiter", async () => {
  writeWorker();
  await init("--service");
  write({
    "index.ts":
      'import { createLimiter } from "onecount";\nexport default createLimiter().protect({ fetch() {} });',
  });
  const { status, stderr } = check();
  expect([status, stderr]).toEqual([1, expect.stringContaining("call connectLimiter")]);
  expect(stderr).not.toContain("Add this");
});

it("--dashboard says how to start both Workers, also without the demo rule", async () => {
  writeWorker();
  await init("--service");
  write({
    "limiter/wrangler.json": read("limiter/wrangler.json")
      .replace("/onecount-demo", "/api")
      .replace('"demo"', '"api"'),
  });
  expect((await init("--dashboard")).stdout).toMatch(/--port 8788\n.*\n {2}npx wrangler dev\n/s);
});

it("check prints the guard for a limiter in a folder that init does not manage", async () => {
  writeWorker();
  await init("--service");
  write({ "limiter/wrangler.json": { ...JSON.parse(read("limiter/wrangler.json")), build: undefined } });
  renameSync("limiter", "limits");
  const { stdout } = check();
  expect(stdout).toContain("build.command: node -e");
  expect(stdout).not.toContain("onecount init");
});
