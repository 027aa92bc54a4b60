/** Wrangler in a project of SvelteKit or Nuxt after `init`. The tests write the files that the framework's build would. */
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { expect, it, onTestFailed, onTestFinished } from "vitest";
import { readRepositoryFile } from "./docs.ts";
import { runShell } from "./init-output.ts";
import { bin, createProject, onecount, replaceInFile, run, startDevServer } from "./tools.ts";

const SVELTEKIT_OUTPUT = ".svelte-kit/cloudflare/_worker.js";
const NUXT_OUTPUT = ".output/server/index.mjs";
const SETTINGS = { name: "site", compatibility_date: "2026-12-01" };

const renderSite = (text: string): string => `export default { fetch: () => new Response("${text}") };`;

async function createSite(name: string, framework: string, main: string, build: string): Promise<string> {
  const folder = createProject(name, {
    "package.json": JSON.stringify({
      type: "module",
      scripts: { build },
      dependencies: { [framework]: "*" },
    }),
    "wrangler.json": JSON.stringify({ ...SETTINGS, main }),
  });
  expect(await onecount(folder, "init")).toMatchObject({ code: 0 });
  return folder;
}

const createSvelteKit = (name: string): Promise<string> =>
  createSite(name, "@sveltejs/adapter-cloudflare", SVELTEKIT_OUTPUT, "wrangler types --check && vite build");

it("the generated types are up to date without the files that git ignores", async () => {
  const folder = await createSvelteKit("full-stack/types");
  await onecount(folder, "init", "--dashboard");
  await runShell(folder, `${bin("wrangler")} types --include-runtime=false`);
  rmSync(join(folder, ".dev.vars"), { force: true });
  expect(await run(folder, bin("wrangler"), "types", "--check")).toMatchObject({ code: 0 });
});

const NUXT = { framework: "nuxt", main: NUXT_OUTPUT, deleted: ".output", modules: "server/utils" };
const SVELTEKIT = {
  framework: "@sveltejs/adapter-cloudflare",
  main: SVELTEKIT_OUTPUT,
  deleted: ".svelte-kit/cloudflare",
  modules: "src/lib/server",
};

it.each([
  { title: "SvelteKit", ...SVELTEKIT, copiesConfig: false },
  { title: "Nuxt", ...NUXT, copiesConfig: false },
  { title: "Nuxt with deployConfig", ...NUXT, copiesConfig: true },
])(
  "wrangler dev reloads after each build of $title, and after an edit of the limiter's module",
  async ({ title, framework, main, deleted, modules, copiesConfig }) => {
    const name = `full-stack/${title}`;
    const folder = await createSite(name, framework, main, "build-site");
    const config = JSON.parse(readFileSync(join(folder, "wrangler.json"), "utf8"));
    const build = (text: string): string =>
      createProject(name, {
        [main]: renderSite(text),
        ".output/nitro.json": "{}",
        ...(copiesConfig && {
          ".output/server/wrangler.json": JSON.stringify({ ...config, main: "index.mjs" }),
          ".wrangler/deploy/config.json": '{ "configPath": "../../.output/server/wrangler.json" }',
        }),
      });
    build("first");
    const { url, stop, printed } = await startDevServer(folder, bin("wrangler"), "dev");
    onTestFinished(stop);
    onTestFailed(() => console.log(printed()));
    const waitFor = (read: () => unknown, text: string): Promise<void> =>
      expect.poll(read, { timeout: 60_000, interval: 250 }).toContain(text);
    const readPage = async (): Promise<string> =>
      (await fetch(url, { signal: AbortSignal.timeout(5_000) })).text();

    await waitFor(readPage, "first");
    for (const text of ["second", "third"]) {
      const start = printed().length;
      rmSync(join(folder, deleted), { recursive: true });
      if (!copiesConfig) {
        await waitFor(() => printed().slice(start), "Waiting for a build");
      }
      build(text);
      await waitFor(readPage, text);
    }
    const rules = '{ rules: { all: { match: { path: "/" }, limit: 1, window: "1h" } } }';
    replaceInFile(join(folder, modules, "limiter.js"), "createLimiter()", `createLimiter(${rules})`);
    await waitFor(readPage, "Rate limit exceeded");
  },
);

it("a site deploys from a subfolder, and again after the steps of Remove Onecount", async () => {
  const name = "full-stack/removal";
  const folder = await createSvelteKit(name);
  const build = (): string => createProject(name, { [SVELTEKIT_OUTPUT]: renderSite("site") });
  const deploy = async (): Promise<string> => {
    await runShell(join(folder, "src"), `${bin("wrangler")} deploy --dry-run --outdir ${folder}/out`);
    return readFileSync(join(folder, "out/_worker.js"), "utf8");
  };
  build();
  expect(await deploy()).toContain("KeyOwner");

  for (const file of ["worker.js", "wrap-worker.mjs", "src/lib/server/limiter.js"]) {
    rmSync(join(folder, file));
  }
  const exports = { KeyOwner: { type: "durable-object", state: "deleted" } };
  createProject(name, { "wrangler.json": JSON.stringify({ ...SETTINGS, main: SVELTEKIT_OUTPUT, exports }) });
  expect(readRepositoryFile("docs/operations/removing.md")).toMatch(
    /has a build, run it.*npx wrangler deploy/s,
  );
  build();
  expect(await deploy()).not.toContain("KeyOwner");
});
