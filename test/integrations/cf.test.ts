/** Follows the output of `onecount init` in projects that the real `cf init` and `cf migrate` have written. */
import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, describe, expect, inject, it } from "vitest";
import { startAccount } from "../package/cloudflare-api.ts";
import { ADD_LIMITS, extractFiles } from "../package/docs.ts";
import { followInit } from "../package/init-flags.ts";
import { runShell } from "../package/init-output.ts";
import {
  describeSetup,
  expectPrintedDeployments,
  expectSafeDeployment,
  expectSafeUpload,
} from "../package/printed-deployment.ts";
import { createProject, onecount } from "../package/tools.ts";

/** docs/guides/other-setups.md names these versions. All but Wrangler are dependencies of the template of `cf init`. */
const TOOLS = {
  // The template of 1.6.0 has a compatibility date that the latest Vitest plugin cannot run, so its own test fails.
  cf: "1.2.0",
  "@cloudflare/oxlint-config": "0.3.0",
  "@cloudflare/vite-plugin": "2.2.3",
  "@cloudflare/vitest-plugin": "1.11.3",
  vite: "npm:@voidzero-dev/vite-plus-core@8.4.2000",
  "vite-plus": "1.10.0",
  vitest: "5.1.2",
  wrangler: "4.180.0",
};

const deploy = (mode?: string): string => `npx cf deploy${mode ? ` --mode ${mode}` : ""}`;

const root = join(inject("projects"), "cf");

async function createWithInit(name: string): Promise<string> {
  await runShell(root, `npx cf init ${name} --no-install --package-manager npm`);
  symlinkSync(join(root, "node_modules"), join(root, name, "node_modules"));
  return join(root, name);
}

async function createWithMigrate(name: string): Promise<string> {
  const folder = createProject(`cf/${name}`, {
    "package.json": JSON.stringify({
      type: "module",
      devDependencies: { cf: TOOLS.cf, wrangler: TOOLS.wrangler },
    }),
    "wrangler.jsonc": JSON.stringify({
      name,
      main: "src/index.js",
      compatibility_date: "2026-10-06",
      dev: { port: 8799 },
      env: { staging: { vars: { GREETING: "hi" } } },
    }),
    "src/index.js": "export default { fetch: (_request, env) => new Response(env.OWN_SECRET.trim()) };\n",
    ".dev.vars": "OWN_SECRET=undeclared\n",
  });
  symlinkSync(join(root, "node_modules"), join(folder, "node_modules"));
  await runShell(folder, "npx cf migrate --force");
  return folder;
}

describe.runIf(inject("isInstalled"))("cf", { timeout: 600_000 }, () => {
  beforeAll(async () => {
    const manifest = { private: true, devDependencies: TOOLS, overrides: { vite: TOOLS.vite } };
    createProject("cf", { "package.json": JSON.stringify(manifest) });
    await runShell(root, "npm install --ignore-scripts --no-audit --no-fund --prefer-offline");
  }, 300_000);

  it.each([
    ["init", "--yes"],
    ["init", "--dashboard"],
    ["init", "--service --dashboard"],
    ["init", "--proxy"],
    ["init", "--separate-objects"],
    ["migrate", "--dashboard"],
    ["migrate", "--service"],
  ])("%s, and then onecount init %s, lead to a 429 and to a deployment", async (command, flags) => {
    const name = `${command}${flags.replace(/ ?--/g, "-")}`;
    const folder = await (command === "init" ? createWithInit(name) : createWithMigrate(name));
    const output = await followInit(folder, ...flags.split(" "));
    expect(output).toContain("Rate limiting is set up");
    expect(output).not.toContain("npx wrangler");
    const modes = command === "init" ? [undefined] : [undefined, "staging"];
    await expectPrintedDeployments(
      await startAccount(folder),
      output,
      modes.map((mode) => describeSetup(name, flags, mode)),
      { deploy },
    );
    await expectSafeDeployment(folder, output, name, deploy);
    if (command === "init") {
      await runShell(folder, "npm run check");
    }
    expect((await onecount(folder, "init", ...flags.split(" "))).stdout).toContain("Nothing to change");
  });

  it("the step for the secret stops at a missing Worker, a plain variable and an undeployed version", async () => {
    const folder = await createWithInit("variable");
    const { stdout } = await onecount(folder, "init", "--dashboard");
    await expectSafeUpload(folder, stdout, "variable");
  });

  it('the tests of the template and of "Add your limits" pass', async () => {
    const folder = await createWithInit("add-limits");
    expect(await onecount(folder, "init", "--yes")).toMatchObject({ code: 0 });
    expect(await runShell(folder, "npm test -- --testTimeout=60000")).toMatch(/1 passed/);

    createProject("cf/add-limits", extractFiles(ADD_LIMITS));
    const config = join(folder, "cloudflare.config.ts");
    writeFileSync(
      config,
      readFileSync(config, "utf8").replace(/bindings\.json\([^)]+\)/, "bindings.json({})"),
    );

    expect(await runShell(folder, "npm test -- --testTimeout=60000 limits.test")).toMatch(/2 passed/);
    expect(await onecount(folder, "check", "--strict")).toMatchObject({
      code: 0,
      stdout: expect.stringContaining("3 rules"),
    });
    await runShell(folder, "npm run typecheck");
  });
});
