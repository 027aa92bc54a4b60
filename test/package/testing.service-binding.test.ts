/** Runs the testing guide's setups for the service binding, and a setup that does not declare `KeyOwner`. */
import { expect, it } from "vitest";
import { ADD_LIMITS, extractFiles, findSectionBlocks, readRepositoryFile } from "./docs.ts";
import { bin, createProject, run } from "./tools.ts";

const GUIDE = readRepositoryFile("docs/guides/testing.md");
const readBlocks = (heading: string): string[] => findSectionBlocks(GUIDE, heading).map(({ code }) => code);
const [nodeEnv = "", testWorker = "", options = ""] = readBlocks("Test through the service binding");
const { "rules.mjs": testRules = "", "test/limits.test.ts": guideTest = "" } = extractFiles(GUIDE);
const limitsTest = guideTest.replace('"2m"', '"2h"').replace("ip: string", 'ip = "203.0.113.1"');
const nodeTest = `${nodeEnv}\n${limitsTest.replace("fetch(request)", "fetch(request, env)")}`;
const workerdTest = `import { exports } from "cloudflare:workers";\n${limitsTest.replace("worker.fetch", "exports.default.fetch")}`;
const config = `${options}\n${readBlocks("Run in the Workers runtime")[0]?.replace(/cloudflareTest\(.*\)/, "cloudflareTest(options)")}`;

const COMMON = { main: "src/index.ts", compatibility_date: "2026-12-01" };
const APPLICATION = {
  "rules.mjs": testRules.replace("Config({})", 'Config({ config: "limiter/wrangler.jsonc" })'),
  "wrangler.jsonc": JSON.stringify({
    ...COMMON,
    name: "app",
    services: [{ binding: "LIMITER", service: "app-limiter", entrypoint: "RateLimiter" }],
  }),
  // With a long window and a long deadline, a slow machine neither ends the window nor looks like an outage.
  "limiter/wrangler.jsonc": JSON.stringify({
    ...COMMON,
    name: "app-limiter",
    vars: {
      RULES: {
        demo: {
          match: { path: "/onecount-demo" },
          limit: 5,
          window: "1h",
          deadline: "10s",
          on_failure: "closed",
          // "Going live" promises that tests still pass in shadow mode.
          mode: "shadow",
        },
      },
    },
  }),
  "src/index.ts": `import { connectLimiter } from "onecount/service";
    export default connectLimiter().protect({ fetch: () => new Response() });`,
};

const FURTHER_TEST = `
import { endOutage, startOutage } from "onecount/testing";
it("starts with new counters, and has outages", async () => {
  await startOutage();
  expect(await getStatus()).toBe(503);
  await endOutage();
  expect(await getStatus()).toBe(200);
  await resetLimiters();
  for (let i = 0; i < 5; i++) expect(await getStatus()).toBe(200);
});`;

const runTests = (name: string, files: Readonly<Record<string, string>>) =>
  run(
    createProject(name, { "package.json": '{ "type": "module" }', ...files }),
    bin("vitest"),
    ..."run --maxWorkers 1 --reporter=default --testTimeout 60000 --hookTimeout 60000".split(" "),
  );

it.each([
  ["Node", nodeTest, {}],
  ["workerd", workerdTest, { "test/worker.ts": testWorker, "vitest.config.ts": config }],
])(
  "an application tests its limits through the binding in %s",
  async (runtime, test, files) => {
    const tests = { "test/limits.test.ts": test + FURTHER_TEST };
    const { code, stdout, stderr } = await runTests(`binding-${runtime}`, {
      ...APPLICATION,
      ...files,
      ...tests,
    });
    expect(stdout + stderr).toContain("2 passed (2)");
    expect(stdout + stderr).not.toMatch(
      /limiter-fault|service-unreachable|bad-config|this is not Cloudflare/i,
    );
    expect(code).toBe(0);
  },
  300_000,
);

it('the tests of "Add your limits" pass in Node with connectLimiter', async () => {
  const { "src/index.ts": main = "", ...tests } = extractFiles(ADD_LIMITS);
  const [creation = "", rules = ""] = /createLimiter\(\{\n {2}rules: (.*?\n {2}\}),.*?\}\)/s.exec(main) ?? [];
  const { code, stdout, stderr } = await runTests("add-limits-client", {
    ...APPLICATION,
    ...tests,
    "vitest.config.ts": `export default { test: { env: { RULES: JSON.stringify(${rules}), HEADERS: "legacy" } } };`,
    "src/index.ts": main
      .replace(/^export \{ KeyOwner.*/m, "")
      .replace("onecount/core", "onecount/service")
      .replace(creation, "connectLimiter()")
      .replace("createLimiter", "connectLimiter"),
  });
  expect(stdout + stderr).toContain("2 passed (2)");
  expect(code).toBe(0);
}, 300_000);

it("a Vitest setup without KeyOwner is a configuration error, with and without onecount/testing", async () => {
  const test = `import { createLimiter } from "onecount/core";
    import { expect, it } from "vitest";
    const limiter = createLimiter({ rules: { login: { match: false, limit: 5, window: "1m" } } });
    it("throws", () => expect(limiter.peek("login", "ann")).rejects.toThrow(/KeyOwner is not declared.*configPath/s));`;
  const { stdout, stderr } = await runTests("undeclared-in-vitest", {
    "vitest.config.ts": `import { cloudflareTest } from "@cloudflare/vitest-plugin";
      export default { plugins: [cloudflareTest({ main: "./index.ts", miniflare: { compatibilityDate: "2026-12-01" } })] };`,
    "index.ts": 'export { KeyOwner } from "onecount/core"; export default {};',
    "plain.test.ts": test,
    "hooks.test.ts": `import "onecount/testing";\n${test}`,
  });
  expect(stdout + stderr).toContain("2 passed (2)");
}, 300_000);
