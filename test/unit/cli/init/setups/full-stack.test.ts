/** `onecount init` and `onecount check` in projects of Next.js, SvelteKit and Nuxt. */
import { execFileSync, execSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { beforeEach, describe, expect, it } from "vitest";
import { enterProject, type Files, write } from "../../../temp-project.ts";
import { check } from "../../check/run-check.ts";
import { init } from "../run-init.ts";

beforeEach(enterProject);

const SVELTEKIT = {
  package: "@sveltejs/adapter-cloudflare",
  main: ".svelte-kit/cloudflare/_worker.js",
  limiter: "src/lib/server/limiter.js",
  alias: "$lib/server/limiter",
  build: "npm run build",
};
const NUXT = {
  package: "nuxt",
  main: "./.output/server/index.mjs",
  limiter: "server/utils/limiter.js",
  alias: "~~/server/utils/limiter",
  build: "npm run build",
};
const NEXT = {
  package: "@opennextjs/cloudflare",
  main: ".open-next/worker.js",
  limiter: "lib/limiter.js",
  alias: "@/lib/limiter",
  build: "npx --no-install opennextjs-cloudflare build",
};

const WITH_RULE = `import { createLimiter } from "onecount/core";
export const limiter = createLimiter({ rules: { reports: { match: false, limit: 5, window: "1h" } } });`;
const ROUTE = 'export const POST = () => limiter.limit("reports", "ann");';

const read = (file: string): string => readFileSync(file, "utf8");
const readConfig = (): Record<string, unknown> => JSON.parse(read("wrangler.json"));

function createSite(framework: typeof NEXT, settings: object = {}, files: Files = {}): void {
  write({
    "package.json": { scripts: { build: "build-site" }, dependencies: { [framework.package]: "*" } },
    "wrangler.json": { name: "site", main: framework.main, compatibility_date: "2026-12-01", ...settings },
    ...files,
  });
}

describe.each([SVELTEKIT, NUXT, NEXT])("with $package", (framework) => {
  beforeEach(() => createSite(framework));

  it("init sets up one Worker, and a second run changes nothing", async () => {
    const outputs = [(await init()).stdout, (await init()).stdout];
    expect(existsSync("limiter")).toBe(false);
    expect(read("worker.js")).toContain(`import { limiter } from "./${framework.limiter}";`);
    expect(outputs[1]).toContain("Nothing to change.");
    for (const output of outputs) {
      expect(output).toContain(`run \`${framework.build} && npx wrangler dev\``);
      expect(output).toContain("Deploy your application as usual.");
    }
    expect(check({}, "--strict")).toMatchObject({ status: 0 });
  });

  it("check finds the route that uses the shared limiter, and ignores an old build", async () => {
    await init();
    write({
      [framework.main]: WITH_RULE.replace("reports", "outdated"),
      [framework.limiter]: WITH_RULE,
      "routes/report.js": `import { limiter } from "${framework.alias}";\n${ROUTE}`,
    });
    const result = check({}, "--strict");
    expect(result).toMatchObject({ status: 0, stdout: expect.stringContaining("routes/report.js") });
    expect(result.stdout).not.toContain("outdated");
  });

  it("--dashboard adds the plug-in to the new limiter", async () => {
    await init("--dashboard");
    expect(read(framework.limiter)).toContain("plugins: [metrics, usage, accuracy, dashboard]");
    expect(read("worker.js")).toContain('export { KeyOwner } from "onecount";');
    expect(read(framework.limiter).match(/"onecount.*"/g)).toEqual(['"onecount/site"']);
    expect((await init("--dashboard")).stdout).toContain("Nothing to change.");
    write({
      "wrangler.json": { ...readConfig(), vars: { ...Object(readConfig().vars), API_PREFIX: "/admin" } },
    });
    expect(check({}, "--strict")).toMatchObject({ status: 0 });
  });

  it("a route's own limiter causes no warning, and does not stop --dashboard", async () => {
    await init("--path", "/api/*");
    write({ "routes/report.js": `${WITH_RULE}\n${ROUTE}` });
    expect(check({}, "--strict")).toMatchObject({ status: 0 });
    await init("--dashboard");
    expect(read(framework.limiter)).toContain("plugins: [metrics, usage, accuracy, dashboard]");
  });

  it.each(["--proxy", "--service"])("%s creates a second Worker, which later runs keep", async (flag) => {
    await init(flag);
    await init("--path", "/search");
    expect(read("limiter/wrangler.json")).toContain("/search");
    expect(existsSync("worker.js")).toBe(false);
  });

  it("--separate-objects leaves the class out of the wrapper", async () => {
    await init("--separate-objects");
    expect(read("worker.js")).not.toContain("KeyOwner");
    expect(check({}, "--strict")).toMatchObject({ status: 0 });
  });

  it("init keeps the project's own limiter module", async () => {
    write({ [framework.limiter]: "// mine" });
    await init();
    expect(read(framework.limiter)).toBe("// mine");
    expect(read("worker.js")).toContain('/onecount.js";');
  });
});

describe.each([SVELTEKIT, { ...NEXT, package: "@react-router/dev", main: "app.js" }])(
  "a variable that only a route of $package reads",
  (framework) => {
    const createReader = (name: string, settings: object = {}): void =>
      createSite(framework, settings, {
        "app.js": 'export default { fetch: () => new Response("") };',
        "routes/admin.js": `export const GET = ({ platform }) => platform.env.${name};`,
      });

    it("stops init if Onecount reads the same name", async () => {
      createReader("HEADERS");
      expect(await init()).toMatchObject({
        status: 1,
        stderr: expect.stringContaining("own variable HEADERS"),
      });
    });

    it("is not generated as the dashboard's token", async () => {
      createReader("ADMIN_TOKEN");
      expect((await init("--dashboard")).stderr).toContain("your Worker already reads ADMIN_TOKEN");
      expect(existsSync(".dev.vars")).toBe(false);
    });

    it("is not taken for Onecount's dataset", async () => {
      createReader("ANALYTICS", { analytics_engine_datasets: [{ binding: "ANALYTICS" }] });
      await init();
      expect(check({}, "--strict")).toMatchObject({ status: 0 });
      await init("--dashboard");
      const { stdout, stderr } = check();
      expect((stdout + stderr).replace(/\s+/g, " ")).toContain("your code uses that binding too");
    });
  },
);

describe("the advice for a login", () => {
  const expectAdvice = ({ stdout }: { stdout: string }): void => {
    expect(stdout).toContain("A path does not protect a login action.");
    expect(stdout).not.toContain("--path /login");
  };

  it.each(["@react-router/dev", "@tanstack/react-start", "@astrojs/cloudflare", "vinext"])(
    "names the password check in a project with %s",
    async (name) => {
      const files = { "app.js": 'export default { fetch: () => new Response("") };' };
      createSite({ ...NEXT, package: name, main: "app.js" }, {}, files);
      expectAdvice(await init());
    },
  );

  it.each(["--proxy", "--service"])("names the password check with %s", async (flag) => {
    createSite(SVELTEKIT);
    expectAdvice(await init(flag));
  });
});

it("check does not warn about a limiter that Nuxt imports automatically", async () => {
  createSite(NUXT);
  await init();
  write({ [NUXT.limiter]: WITH_RULE, "server/api/report.js": ROUTE });
  const result = check({}, "--strict");
  expect(result).toMatchObject({ status: 0 });
  expect(result.stdout).not.toContain("not applied");
});

it("init and check find the main module that Nuxt's preset supplies", async () => {
  const files = { "nuxt.config.ts": 'export default { nitro: { preset: "cloudflare_module" } };' };
  createSite(NUXT, { main: undefined }, files);
  await init();
  expect(readConfig().main).toBe(".output/server/index.mjs");
  write({ [NUXT.limiter]: WITH_RULE, "wrangler.json": { ...readConfig(), main: undefined } });
  expect(check().stdout).toContain("reports");
});

describe("Nuxt's own settings", () => {
  const createNuxt = (nitro: string, files: Files = {}): void =>
    createSite(
      NUXT,
      { main: undefined },
      { "nuxt.config.ts": `export default { nitro: {\n${nitro}\n} };`, ...files },
    );

  it.each([
    ['preset: "cloudflare-pages"', "this is a Pages project"],
    ['// preset: "cloudflare_module",\npreset: "cloudflare_pages"', "this is a Pages project"],
    ["preset: process.env.PRESET", "whether this site is a Worker or a Pages project"],
    [
      'preset: "cloudflare_module", cloudflare: { wrangler: { migrations: [{ new_classes: ["Room"] }] } }',
      "sets Wrangler's migrations",
    ],
  ])("stop init with %j", async (nitro, reason) => {
    createNuxt(nitro);
    expect(await init()).toMatchObject({ status: 1, stderr: expect.stringContaining(reason) });
    expect(readdirSync(".").sort()).toEqual(["nuxt.config.ts", "package.json", "wrangler.json"]);
  });

  it("yield to the preset in the build script, and the advice for Pages works", async () => {
    const manifest = {
      scripts: { build: "NITRO_PRESET=cloudflare_pages nuxt build" },
      dependencies: { nuxt: "*" },
    };
    createNuxt('preset: "cloudflare_module"', { "package.json": manifest });
    expect((await init("--service")).stderr).toContain('Set "pages_build_output_dir" to "dist"');
    write({ "wrangler.json": { ...readConfig(), pages_build_output_dir: "dist" } });
    expect(await init("--service")).toMatchObject({ status: 0 });
  });

  it("need a Wrangler file beside them, and init says so", async () => {
    createNuxt('preset: "cloudflare_module", cloudflare: { deployConfig: true, wrangler: { name: "site" } }');
    const config = readConfig();
    rmSync("wrangler.json");
    expect((await init()).stderr).toContain("settings are in nuxt.config");
    write({ "wrangler.jsonc": config });
    expect((await init()).stderr).toContain('Nuxt may warn that "main" is overridden.');
    expect(existsSync("worker.js")).toBe(true);
  });
});

it.each([
  [{ "tsconfig.json": {} }, /^import /],
  [
    { "tsconfig.json": { compilerOptions: { checkJs: true } } },
    /^\/\/ eslint-disable-next-line\n\/\/ @ts-nocheck/,
  ],
  [{ "jsconfig.json": { extends: "./base.json" } }, /^\/\/ @ts-nocheck/],
])("the wrapper suits the linter and the type check of a project with %j", async (files, start) => {
  createSite(NEXT, {}, files);
  await init();
  expect(read("worker.js")).toMatch(start);
});

it.each([
  [{}, false],
  [{ secrets: { required: [] } }, true],
])(
  "with `wrangler types --check` and the settings %j, init writes local secrets: %s",
  async (settings, isWritten) => {
    const scripts = { build: "wrangler types --check && vite build" };
    createSite(SVELTEKIT, settings, {
      "package.json": { scripts, dependencies: { [SVELTEKIT.package]: "*" } },
    });
    const { stdout, stderr } = await init("--dashboard");
    expect([existsSync(".dev.vars"), /No local ADMIN_TOKEN/.test(stderr)]).toEqual([isWritten, !isWritten]);
    expect(stdout).toContain("onecount secrets ADMIN_TOKEN");
  },
);

it("check names the site's entry for a missing plug-in", async () => {
  createSite(NEXT, { vars: { API_PREFIX: "/admin" } });
  await init();
  const { stdout, stderr } = check();
  expect((stdout + stderr).replace(/\s+/g, " ")).toContain('Import { api } from "onecount/site"');
});

it("init leaves a project that imports onecount/core as it is, and can add the dashboard to it", async () => {
  createSite(SVELTEKIT);
  await init();
  write({
    [SVELTEKIT.limiter]: read(SVELTEKIT.limiter).replace("onecount/site", "onecount/core"),
    "wrangler.json": {
      ...readConfig(),
      build: { command: "node wrap-worker.mjs", watch_dir: SVELTEKIT.main },
    },
  });
  expect((await init()).stdout).toContain("Nothing to change.");
  await init("--dashboard");
  expect(read(SVELTEKIT.limiter)).toContain("plugins: [dashboard]");
  expect(check({}, "--strict")).toMatchObject({ status: 0 });
});

it("init uses the src folder and the language of a Next.js project", async () => {
  createSite(NEXT, {}, { "tsconfig.json": {}, "src/app/page.tsx": "" });
  await init();
  expect(read("src/lib/limiter.ts")).toContain("export const limiter");
  expect(readConfig().main).toBe("worker.js");
});

it.each(["worker.js", "worker.ts", "wrap-worker.mjs"])("init refuses if %s is taken", async (file) => {
  createSite(SVELTEKIT, {}, { [file]: "// mine" });
  expect(await init()).toMatchObject({ status: 1, stderr: expect.stringContaining(file) });
  expect(read(file)).toBe("// mine");
});

describe("Wrangler's build command", () => {
  it("wraps each build once, and adds no server code to the public assets", async () => {
    createSite(SVELTEKIT);
    await init();
    const wrap = (): unknown => execFileSync(process.execPath, ["wrap-worker.mjs"]);
    wrap();
    expect(existsSync(SVELTEKIT.main)).toBe(false);
    for (const build of ["// first", "// second"]) {
      write({ [SVELTEKIT.main]: build });
      wrap();
      wrap();
      expect(read(".svelte-kit/cloudflare-tmp/site.js")).toBe(build);
      expect(read(SVELTEKIT.main)).toContain('export { default } from "../../worker.js"');
    }
    expect(readdirSync(".svelte-kit/cloudflare")).toEqual(["_worker.js"]);
  });

  it.each([".", ".output"])("wraps Nuxt's build if Wrangler runs in %s", async (cwd) => {
    createSite(NUXT);
    await init();
    write({ [NUXT.main]: "// built", ".output/nitro.json": {}, ".output/package.json": {} });
    execSync(Object(readConfig().build).command, { cwd });
    expect(read(".output/server/site.mjs")).toBe("// built");
  });

  it.each([".", "apps/other", "apps/my site", "apps/my site/src/lib"])(
    "wraps a monorepo's site if Wrangler runs in %s",
    async (cwd) => {
      createSite(SVELTEKIT);
      write({
        ".git/HEAD": "",
        "apps/other/wrap-worker.mjs": "",
        "apps/my site/package.json": read("package.json"),
        "apps/my site/wrangler.json": read("wrangler.json"),
        [`apps/my site/${SVELTEKIT.main}`]: "// built",
      });
      await init("--config", "apps/my site/wrangler.json");
      execSync(JSON.parse(read("apps/my site/wrangler.json")).build.command, { cwd });
      expect(read("apps/my site/.svelte-kit/cloudflare-tmp/site.js")).toBe("// built");
    },
  );

  it.each([
    ["npm workspaces without Git", { "package.json": { workspaces: ["apps/*"] } }],
    [
      "a pnpm workspace whose site has its own repository",
      { "pnpm-workspace.yaml": "", "apps/web/.git/HEAD": "" },
    ],
    ["a package without workspaces or Git", {}],
  ])("wraps the site from the root of %s", async (_layout, files) => {
    createSite(SVELTEKIT);
    write({
      "apps/web/package.json": read("package.json"),
      "apps/web/wrangler.json": read("wrangler.json"),
      [`apps/web/${SVELTEKIT.main}`]: "// built",
      ...files,
    });
    process.chdir("apps/web");
    await init();
    execSync(Object(readConfig().build).command, { cwd: "../.." });
    expect(read(".svelte-kit/cloudflare-tmp/site.js")).toBe("// built");
  });

  it("needs the site's folder as the working folder, and init says so, if a shell would misread its name", async () => {
    createSite(SVELTEKIT);
    write({ "$web/package.json": read("package.json"), "$web/wrangler.json": read("wrangler.json") });
    const { stdout, stderr } = await init("--config", "$web/wrangler.json");
    expect(stdout).not.toMatch(/node -e.*\$web/);
    expect(stderr).toContain("Run Wrangler in the site's folder");
  });

  it("fails if the script is missing", async () => {
    createSite(SVELTEKIT);
    await init();
    rmSync("wrap-worker.mjs");
    expect(() => execSync(Object(readConfig().build).command, { stdio: "pipe" })).toThrow(
      "Cannot find module",
    );
  });

  it("is also followed by check in the configuration that Nuxt generates", async () => {
    createSite(NUXT);
    await init();
    const generated = ".output/server/wrangler.json";
    write({ [NUXT.main]: "export default {};", [generated]: { ...readConfig(), main: "index.mjs" } });
    expect(check({}, generated, "--strict")).toMatchObject({
      status: 0,
      stdout: expect.stringContaining("applied by protect"),
    });
  });

  it("is not extended if it runs in another folder", async () => {
    createSite(SVELTEKIT, { build: { command: "turbo build", cwd: "../.." } });
    expect(await init()).toMatchObject({ status: 1, stderr: expect.stringContaining("build.cwd") });
  });

  it("follows an environment's own command", async () => {
    createSite(SVELTEKIT, { env: { staging: { build: { command: "vite build" } }, production: {} } });
    await init();
    expect(readConfig()).toMatchObject({
      build: { command: expect.stringMatching(/^node .*wrap-worker/) },
      env: {
        staging: {
          build: {
            command: expect.stringMatching(/^vite build && node .*wrap-worker/),
            watch_dir: ["src", "worker.js", "src/lib/server"],
          },
        },
      },
    });
  });

  it("is reported by check if it was removed, and init restores it", async () => {
    createSite(SVELTEKIT);
    await init();
    write({ "wrangler.json": { ...readConfig(), build: undefined } });
    const { status, stdout, stderr } = check({}, "--strict");
    expect(status).toBe(1);
    expect((stdout + stderr).replace(/\s+/g, " ")).toContain("does not run wrap-worker.mjs");
    await init();
    expect(check({}, "--strict")).toMatchObject({ status: 0 });
  });
});
