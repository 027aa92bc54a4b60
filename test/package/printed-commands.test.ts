/** Runs every deploy and secret command that `init` and `secrets` print, against a mock of Cloudflare's API. */
import { chmodSync, mkdirSync, readdirSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { getBindings, ID, SECOND_ID, startAccount } from "./cloudflare-api.ts";
import { readRepositoryFile } from "./docs.ts";
import {
  describeSetup,
  expectPrintedDeployments,
  expectSafeUpload,
  joinFirstSteps,
  listPrintedSteps,
  readSavedSecret,
  runStep,
} from "./printed-deployment.ts";
import { bash, SHELLS } from "./shells.ts";
import { bin, createProject, onecount } from "./tools.ts";

const WORKER = { main: "index.js", env: { staging: {} } };

function linkWrangler(folder: string): void {
  mkdirSync(join(folder, "node_modules/.bin"), { recursive: true });
  symlinkSync(bin("wrangler"), join(folder, "node_modules/.bin/wrangler"));
}

function createShop(name: string, settings: object, files: Record<string, string> = {}): string {
  const folder = createProject(`printed commands/${name}`, {
    "package.json": '{ "type": "module" }',
    "wrangler.json": JSON.stringify({ name: "shop", compatibility_date: "2026-10-06", ...settings }),
    "index.js": 'export default { fetch: () => new Response("hello") };\n',
    "public/index.html": "hello",
    ...files,
  });
  linkWrangler(folder);
  return folder;
}

async function runInit(folder: string, flags = "--yes"): Promise<string> {
  const { code, stdout, stderr } = await onecount(folder, "init", "--no-verify", ...flags.split(" "));
  expect(code, stderr).toBe(0);
  return stdout;
}

async function setUp(name: string, settings: object, flags: string) {
  const folder = createShop(name, settings);
  return { folder, output: await runInit(folder, flags), account: await startAccount(folder) };
}

/** The setups take turns in the installed shells, because each Wrangler process takes seconds. */
const shells = SHELLS.filter(({ isInstalled }) => isInstalled);
const SETUPS = ["--dashboard", "--proxy --dashboard", "--service --dashboard", "--separate-objects"].map(
  (flags, index) => ({
    flags,
    shell: bash,
    ...shells[index % shells.length],
  }),
);

it.each(SETUPS)(
  "after init $flags, each command in $name reaches the right Worker, and keeps its secret",
  async ({ flags, shell }) => {
    const { output, account } = await setUp(flags, WORKER, flags);
    const [production, staging] = [describeSetup("shop", flags), describeSetup("shop", flags, "staging")];
    await expectPrintedDeployments(account, output, [production, staging], { shell });
  },
  600_000,
);

it("a Pages project is deployed after the limiters of all its environments", async () => {
  const pages = { pages_build_output_dir: "public", env: { production: {}, preview: {} } };
  const { output, account } = await setUp("pages", pages, "--service --dashboard");
  const limiters = ["shop-limiter", "shop-limiter-production", "shop-limiter-preview"];
  await runStep(account, joinFirstSteps(output, "npx wrangler pages deploy"));
  expect(account.uploads).toMatchObject([...limiters, "shop"].map((name) => ({ name, missingWorkers: [] })));
  expect(getBindings(account, "shop")).toHaveProperty("LIMITER");
  for (const name of limiters) {
    expect(account.secrets.get(name)).toEqual({ ADMIN_TOKEN: readSavedSecret(account, name) });
  }
}, 600_000);

describe("a live Worker gains only Onecount's bindings", { timeout: 600_000 }, () => {
  const OWN_DEPLOY = "npm run deploy";
  const withScripts = (scripts: object, dependencies: object = {}) => ({
    "package.json": JSON.stringify({ scripts, dependencies }),
  });

  /** Deploys the project with its own script, and then runs `init`. */
  async function adopt(folder: string, variables: Record<string, string> = {}) {
    const account = await startAccount(folder);
    await runStep(account, OWN_DEPLOY);
    account.secrets.set("shop", { PAYMENTS_KEY: "in use" });
    account.variables.set("shop", variables);
    const before = getBindings(account, "shop");
    return {
      account,
      steps: joinFirstSteps(await runInit(folder, "--dashboard"), OWN_DEPLOY),
      expectBindings: (): void =>
        expect(getBindings(account, "shop")).toEqual({
          ...before,
          RULES: expect.anything(),
          ADMIN_TOKEN: readSavedSecret(account, "shop"),
        }),
    };
  }

  /** Like OpenNext 1.20, this stand-in passes its arguments to Wrangler through a shell, without quotes. */
  const OPEN_NEXT = `#!/bin/sh
[ "$1" = deploy ] || exit 0
OPEN_NEXT_DEPLOY=true exec wrangler $(echo "$*" | sed 's/ -- / /')
`;

  it("under OpenNext, with --keep-vars and a space in the home folder", async () => {
    const program = "node_modules/.bin/opennextjs-cloudflare";
    const deploy = "opennextjs-cloudflare build && opennextjs-cloudflare deploy -- --keep-vars";
    const folder = createShop(
      "next",
      { main: ".open-next/worker.js" },
      {
        ...withScripts({ deploy }, { next: "*", "@opennextjs/cloudflare": "*" }),
        [program]: OPEN_NEXT,
        "node_modules/@opennextjs/cloudflare/package.json":
          '{ "name": "@opennextjs/cloudflare", "version": "1.20.18" }',
        "node_modules/@opennextjs/cloudflare/index.js": "",
        "next.config.mjs": "export default {};",
        "open-next.config.ts": "export default {};",
        ".open-next/worker.js": 'export default { fetch: () => new Response("hello") };',
      },
    );
    chmodSync(join(folder, program), 0o755);
    const { account, steps, expectBindings } = await adopt(folder, { PAYMENTS_URL: "https://pay.example" });
    await runStep(account, steps);
    expectBindings();
  });

  it("if the top level has its name and a development database", async () => {
    const bind = (id: string) => ({ d1_databases: [{ binding: "DB", database_name: id, database_id: id }] });
    const config = {
      main: "index.js",
      ...bind("development"),
      env: { production: { name: "shop", ...bind("production") } },
    };
    const folder = createShop(
      "same name",
      config,
      withScripts({ deploy: "wrangler deploy --env production" }),
    );
    const { account, steps, expectBindings } = await adopt(folder);
    await runStep(account, steps);
    expect(JSON.stringify(account.uploads.map(({ bindings }) => bindings))).not.toContain("development");
    expectBindings();
  });

  it("and the steps before `wrangler deploy` still run", async () => {
    const scripts = { predeploy: "echo migrated", deploy: "echo built && wrangler deploy" };
    const { account, steps, expectBindings } = await adopt(
      createShop("steps", { main: "index.js" }, withScripts(scripts)),
    );
    expect(await runStep(account, steps)).toMatch(/^migrated$.*^built$/ms);
    expectBindings();
  });

  it("after the advice for a latest version that is not deployed", async () => {
    const folder = createShop(
      "rollback",
      { main: "index.js" },
      withScripts({ deploy: "wrangler deploy --var STAGE:live" }),
    );
    const { account, steps, expectBindings } = await adopt(folder);
    account.undeployed.add("shop");
    expect(await account.run(steps)).toMatchObject({
      code: 1,
      stderr: expect.stringContaining("deploy as usual first"),
    });
    await runStep(account, steps.split(" &&\n").reverse().join(" && "));
    expectBindings();
  });

  it("in the account that its script chooses, although the default account has the same name", async () => {
    const folder = createShop(
      "account",
      { main: "index.js" },
      {
        ...withScripts({ deploy: "wrangler deploy --env-file .env.live" }),
        ".env": `CLOUDFLARE_ACCOUNT_ID=${SECOND_ID}\n`,
        ".env.live": `CLOUDFLARE_ACCOUNT_ID=${ID}\n`,
      },
    );
    const { account, steps, expectBindings } = await adopt(folder);
    account.second.secrets.set("shop", {});
    const stopped = await account.run(`unset CLOUDFLARE_ACCOUNT_ID; ${steps}`);
    await runStep(account, `export CLOUDFLARE_ACCOUNT_ID=${ID}; ${steps}`);
    expect(getBindings(account.second, "shop")).toEqual({});
    expect(stopped).toMatchObject({ code: 1, stderr: expect.stringContaining("Set CLOUDFLARE_ACCOUNT_ID") });
    expectBindings();
  });
});

it("the secret goes to the Worker that the command names, even if `.env` selects another", async () => {
  const account = await startAccount(createShop("dotenv", WORKER, { ".env": "CLOUDFLARE_ENV=staging\n" }));
  for (const name of ["shop", "shop-staging"]) {
    account.secrets.set(name, {});
  }
  await runStep(account, "npx --no-install onecount secrets ADMIN_TOKEN --upload");
  expect(Object.fromEntries(account.secrets)).toEqual({
    shop: { ADMIN_TOKEN: readSavedSecret(account, "shop") },
    "shop-staging": {},
  });
});

it("an upgrade keeps a secret from `secret put`, whatever the saved file has, and adds a new token", async () => {
  const { folder, account } = await setUp("upgrade", WORKER, "--service");
  account.secrets.set("shop-limiter", { KEY_SECRET: "in use" });
  writeFileSync(join(account.getHome(), "shop-limiter.secrets"), "KEY_SECRET=never uploaded");
  const { stdout } = await onecount(folder, "init", "--no-verify", "--dashboard");
  const step = listPrintedSteps(stdout, "").find(({ title }) => title.startsWith("Otherwise"));
  await runStep(account, String(step?.script));
  expect(account.secrets.get("shop-limiter")).toEqual({
    KEY_SECRET: "in use",
    ADMIN_TOKEN: expect.stringMatching(/^\w{64}$/),
  });
});

it("the step for the secret stops at a missing Worker, a plain variable and an undeployed version", async () => {
  const { folder, output } = await setUp("variable", { ...WORKER, keep_vars: true }, "--dashboard");
  await expectSafeUpload(folder, output, "shop-staging");
}, 600_000);

it.each([
  ["docs/operations/going-live.md", "hello"],
  ["docs/guides/proxy.md", "proxy"],
])("the commands of %s, pasted into another project, keep its secret", async (page, earlier) => {
  const { account } = await setUp(earlier, WORKER, "--yes");
  account.secrets.set("shop", { ADMIN_TOKEN: "in use" });
  writeFileSync(join(account.getHome(), `${earlier}.new-secrets.json`), '{ "ADMIN_TOKEN": "another" }');
  const [script = ""] = /npx --no-install onecount secrets .* &&\n.*/.exec(readRepositoryFile(page)) ?? [];
  const { stdout } = await account.run(script);
  expect(stdout).toContain("shop already has ADMIN_TOKEN");
  expect(account.secrets.get("shop")).toEqual({ ADMIN_TOKEN: "in use" });
});

it("a new Worker that gets the dashboard before its first deployment is deployed with its token", async () => {
  const folder = createProject("printed commands/new dashboard", { "package.json": '{ "name": "shop" }' });
  linkWrangler(folder);
  await runInit(folder);
  const [first] = listPrintedSteps(await runInit(folder, "--dashboard"), "");
  const account = await startAccount(folder);
  await runStep(account, String(first?.script));
  expect(account.uploads).toHaveLength(1);
  expect(Object.keys(account.secrets.get("shop") ?? {})).toEqual(["ADMIN_TOKEN"]);
}, 600_000);

it("for a new Worker, an empty saved secret is replaced, and a failed run leaves no file to upload", async () => {
  const folder = createProject("printed commands/new", { "package.json": '{ "name": "shop" }' });
  linkWrangler(folder);
  const first = joinFirstSteps(await runInit(folder, "--dashboard"), "");
  const account = await startAccount(folder);
  const home = account.getHome();
  writeFileSync(join(home, "shop.secrets"), "ADMIN_TOKEN=\n");
  await runStep(account, first);
  expect(account.secrets.get("shop")).toEqual({ ADMIN_TOKEN: readSavedSecret(account, "shop") });
  expect(statSync(join(home, "shop.new-secrets.json")).mode & 0o777).toBe(0o600);

  expect(await account.run(`CLOUDFLARE_API_TOKEN=expired ${first}`)).toMatchObject({
    code: 1,
    stderr: expect.stringContaining("cannot list the secrets of shop"),
  });
  expect(account.uploads).toHaveLength(1);
  expect(readdirSync(home)).not.toContain("shop.new-secrets.json");
});
