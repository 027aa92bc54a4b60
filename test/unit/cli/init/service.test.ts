import { existsSync, readFileSync, rmSync } from "node:fs";
import { runInNewContext } from "node:vm";
import { Hono } from "hono";
import { beforeEach, expect, it } from "vitest";
import { checkRules } from "../../../../cli/check/command.ts";
import { readSource } from "../../../../cli/check/source.ts";
import { readManifest } from "../../../../cli/terminal/manifest.ts";
import { CommandOutput, enterProject, write } from "../../temp-project.ts";
import { init } from "./run-init.ts";

beforeEach(enterProject);

const MAIN = 'export default { fetch: () => new Response("") };\n';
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

it("binds each environment under a free name, and leaves the code and the previews alone", async () => {
  writeWorker({
    compatibility_date: "2023-01-01",
    ratelimits: [{ name: "LIMITER" }],
    env: { staging: {} },
    previews: {},
  });
  expect((await init("--service")).stderr).toContain("Previews got no binding");
  expect(readSource("wrangler.json").config).toMatchObject({
    compatibility_flags: ["rpc"],
    ...bind("shop-limiter", "ONECOUNT"),
    env: { staging: bind("shop-limiter-staging", "ONECOUNT") },
  });
  expect((await init()).stdout).toContain("Nothing to change");
  expect((await init("--path", "/login")).stderr).toContain("Add a rule to limiter/wrangler.json");
  expect(readFileSync("index.ts", "utf8")).toBe(MAIN);
});

it.each([
  ["a handler", MAIN],
  ["Hono", 'import { Hono } from "hono";\nexport default new Hono();\n'],
])("prints a call for %s that fails open, unless an argument is invalid", async (_, main) => {
  writeWorker();
  write({ "index.ts": main });
  const [, call] = /Add this call.*\n((?: {2}.*\n)+)/.exec((await init("--service")).stdout) ?? [];
  const errors: unknown[] = [];
  const send = async (env: object): Promise<number> => {
    const handle = runInNewContext(
      `async (request, env, app) => { ${call} return app.get("*", (c) => c.text("ok")).fetch(request, env); }`,
      { URL, Response, console: { error: (error: unknown) => errors.push(error) } },
    );
    return (await handle(new Request("http://localhost/onecount-demo"), env, new Hono())).status;
  };
  expect(await send({ LIMITER: { limit: async () => ({ success: false, retryAfter: 1 }) } })).toBe(429);
  expect(await send({ LIMITER: { limit: () => Promise.reject(new Error("down")) } })).toBe(200);
  // A preview has no binding.
  expect(await send({})).toBe(200);
  const failWith = (code: string) => send({ LIMITER: { limit: () => Promise.reject({ code }) } });
  expect([await failWith("invalid-config"), await failWith("bad-request")]).toEqual([200, 400]);
  expect(errors).toHaveLength(4);
});

it.each([
  [{ compatibility_date: "2026-04-20" }, true],
  [{ compatibility_date: "2026-04-21" }, false],
  [{ compatibility_date: "2026-04-20", compatibility_flags: ["enhanced_error_serialization"] }, false],
  [{ compatibility_flags: ["legacy_error_serialization"] }, true],
])("with %j, warns that errors lose their code: %s", async (settings, warns) => {
  writeWorker(settings);
  expect((await init("--service")).stderr.includes("enhanced_error_serialization")).toBe(warns);
});

it("passes both configurations in the scripts that generate types, once", async () => {
  writeWorker({}, { scripts: { types: "wrangler types env.d.ts && tsc" } });
  write({ "tsconfig.json": "{}" });
  await init("--service");
  await init("--service");
  expect(readManifest(".").scripts.types).toBe(
    "wrangler types env.d.ts -c wrangler.json -c limiter/wrangler.json && tsc",
  );
});

it.each(["--proxy", "--separate-objects", "--path=/login"])(
  "refuses --service with and after %s",
  async (flag) => {
    writeWorker();
    expect((await init("--service", flag)).stderr).toContain("cannot be combined");
    expect(existsSync("limiter")).toBe(false);
    await init(flag);
    expect((await init("--service")).stderr).toContain("already has a limiter");
  },
);

it("check follows the binding, and compares the calls with the rules", async () => {
  writeWorker();
  await init("--service");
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

  const limiter = readSource("limiter/wrangler.json").config;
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
  ])
    expect(stdout).toContain(text);
  rmSync("limiter", { recursive: true });
  expect(check().stderr).toContain('are in the Worker "shop-limiter"');
});
