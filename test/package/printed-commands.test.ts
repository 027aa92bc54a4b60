/** Runs every deploy and secret command that `init`, `check` and `secrets` print, against a mock of Cloudflare's API. */
import { mkdirSync, readdirSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { type Account, startAccount } from "./cloudflare-api.ts";
import { readRepositoryFile } from "./docs.ts";
import {
  describeSetup,
  expectPrintedDeployments,
  expectVariableKept,
  listPrintedDeployments,
  type PrintedDeployment,
  readSavedSecret,
  runStep,
} from "./printed-deployment.ts";
import { bash, SHELLS, type Shell } from "./shells.ts";
import { bin, createProject, onecount } from "./tools.ts";

const WORKER = { main: "index.js", env: { staging: {} } };

async function setUp(name: string, settings: object, flags: string, scripts: object = {}) {
  const folder = createProject(`printed commands/${name}`, {
    "package.json": JSON.stringify({ type: "module", scripts }),
    "wrangler.json": JSON.stringify({ name: "shop", compatibility_date: "2026-10-06", ...settings }),
    "index.js": 'export default { fetch: () => new Response("hello") };\n',
    "public/index.html": "hello",
  });
  mkdirSync(join(folder, "node_modules/.bin"), { recursive: true });
  symlinkSync(bin("wrangler"), join(folder, "node_modules/.bin/wrangler"));
  const { code, stdout, stderr } = await onecount(folder, "init", "--no-verify", ...flags.split(" "));
  expect(code, stderr).toBe(0);
  return { folder, output: stdout, account: await startAccount(folder) };
}

/** Runs the commands in the note of `check` about KEY_SECRET, and those that they print in turn. */
async function followCheck(account: Account, folder: string, shell: Shell): Promise<void> {
  const { stdout } = await onecount(folder, "check");
  const [, advice = ""] = /KEY_SECRET is a secret.*\((.+)\)/.exec(stdout) ?? [];
  for (const command of advice.split(", and ")) {
    const [, upload] = /run: (.+)/.exec(await runStep(account, command, { shell })) ?? [];
    if (upload !== undefined) await runStep(account, upload, { shell });
  }
}

/** The setups take turns in the installed shells, because each Wrangler process takes seconds. */
const shells = SHELLS.filter(({ isInstalled }) => isInstalled);
const SETUPS = ["--yes", "--proxy", "--service --dashboard", "--separate-objects"].map((flags, index) => ({
  flags,
  shell: bash,
  ...shells[index % shells.length],
}));

it.each(SETUPS)(
  "after init $flags, each command in $name reaches the right Worker, and keeps its secret",
  async ({ flags, shell }) => {
    const { folder, output, account } = await setUp(flags, WORKER, flags);
    const [production, staging] = [describeSetup("shop", flags), describeSetup("shop", flags, "staging")];
    await expectPrintedDeployments(account, output, [production, staging], shell);

    // Production's secret has been rotated since, and staging has lost its own.
    Object(account.secrets.get(String(production.limiters[0]))).KEY_SECRET = "rotated";
    const expected = structuredClone(account.secrets);
    delete account.secrets.get(String(staging.limiters[0]))?.KEY_SECRET;
    await followCheck(account, folder, shell);
    expect(account.secrets).toEqual(expected);
  },
  600_000,
);

it("a Pages project is deployed after the limiters of all its environments", async () => {
  const pages = { pages_build_output_dir: "public", env: { production: {}, preview: {} } };
  const { output, account } = await setUp("pages", pages, "--service");
  const limiters = ["shop-limiter", "shop-limiter-production", "shop-limiter-preview"];
  await expectPrintedDeployments(account, output, [{ workers: [...limiters, "shop"], limiters }]);
}, 600_000);

it("every deployment has the settings that the project's script passes to Wrangler", async () => {
  const scripts = { deploy: "wrangler deploy --var STAGE:live" };
  const { output, account } = await setUp("script", { main: "index.js" }, "--yes", scripts);
  await expectPrintedDeployments(account, output, [describeSetup("shop", "")]);
  for (const { bindings } of account.uploads)
    expect(bindings).toContainEqual(expect.objectContaining({ name: "STAGE", text: "live" }));
}, 600_000);

it("an upgrade keeps a secret from `secret put`, whatever the saved file has, and adds a new token", async () => {
  const { folder, account } = await setUp("upgrade", WORKER, "--service");
  account.secrets.set("shop-limiter", { KEY_SECRET: "in use" });
  writeFileSync(join(account.getHome(), "shop-limiter.secrets"), "KEY_SECRET=never uploaded");
  const { stdout } = await onecount(folder, "init", "--no-verify", "--dashboard");
  const { first, later } = listPrintedDeployments(stdout)[0] as PrintedDeployment;
  for (const script of [later, first]) await runStep(account, script);
  expect(account.secrets.get("shop-limiter")).toEqual({
    KEY_SECRET: "in use",
    ADMIN_TOKEN: expect.stringMatching(/^\w{64}$/),
  });
});

it("a KEY_SECRET that is a plain variable in Cloudflare's dashboard is not replaced", async () => {
  const { folder, output } = await setUp("variable", { ...WORKER, keep_vars: true }, "--yes");
  await expectVariableKept(folder, output, "shop-staging");
}, 600_000);

it.each([
  ["docs/operations/going-live.md", "hello"],
  ["docs/guides/proxy.md", "proxy"],
  ["examples/README.md", "onecount-example-plain"],
  ["examples/paid-api/README.md", "onecount-example-paid-api"],
])("the commands of %s, pasted into another project, keep its secret", async (page, earlier) => {
  const { account } = await setUp(earlier, WORKER, "--yes");
  account.secrets.set("shop", { KEY_SECRET: "in use" });
  writeFileSync(join(account.getHome(), `${earlier}.new-secrets.json`), '{ "KEY_SECRET": "another" }');
  const [script = ""] = /npx --no-install onecount secrets .* &&\n.*/.exec(readRepositoryFile(page)) ?? [];
  const { stdout } = await account.run(script);
  expect(stdout).toContain("shop already has KEY_SECRET");
  expect(account.secrets.get("shop")).toEqual({ KEY_SECRET: "in use" });
});

it("an empty saved secret is replaced, and a failed run leaves no file to upload", async () => {
  const { output, account } = await setUp("failure", WORKER, "--yes");
  const { first } = listPrintedDeployments(output)[0] as PrintedDeployment;
  const home = account.getHome();
  writeFileSync(join(home, "shop.secrets"), "KEY_SECRET=\n");
  await runStep(account, first);
  expect(account.secrets.get("shop")).toEqual({ KEY_SECRET: readSavedSecret(account, "shop") });
  expect(statSync(join(home, "shop.new-secrets.json")).mode & 0o777).toBe(0o600);

  expect(await account.run(`CLOUDFLARE_API_TOKEN=expired ${first}`)).toMatchObject({
    code: 1,
    stderr: expect.stringContaining("cannot list the secrets of shop"),
  });
  expect(account.uploads).toHaveLength(1);
  expect(readdirSync(home)).not.toContain("shop.new-secrets.json");
});
