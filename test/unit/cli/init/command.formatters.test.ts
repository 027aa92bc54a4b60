/** A project that passes the real Biome or Prettier still passes after `init`. */
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, it } from "vitest";
import { enterProject, type Files, write } from "../../temp-project.ts";
import { createCachingInit, init } from "./run-init.ts";

const PACKAGES = fileURLToPath(new URL("../../../../node_modules", import.meta.url));

const SETTINGS = { name: "shop", compatibility_date: "2026-10-06" };
const HELLO = 'export default { fetch: () => new Response("hello") };';
const HONO = 'import { Hono } from "hono";\n';
const VITE = { "@cloudflare/vite-plugin": "1.60.0" };

interface Project {
  readonly files: Files;
  readonly packages?: object;
  /** The flags of each run. Every setup starts from a new copy of the project. */
  readonly setups: readonly (readonly string[])[];
}

const OWN_WORKER = [["--yes"], ["--dashboard --path /api/*"], ["--yes", "--dashboard"]];
const ALL_SETUPS = [
  ...OWN_WORKER,
  ...["--service", "--proxy", "--separate-objects"].flatMap((flag) => [[flag], [flag, "--dashboard"]]),
];

const withConfig = (settings: object, file = "wrangler.jsonc"): Files => ({
  [file]: JSON.stringify({ ...SETTINGS, ...settings }, undefined, 1),
});

const withMain = (code: string, setups = [["--yes"], ["--dashboard"], ["--service"]]): Project => ({
  files: { ...withConfig({ main: "src/index.ts" }), "src/index.ts": code },
  setups,
});

const withFramework = (name: string, main: string, files: Files = {}): Project => ({
  files: { ...withConfig({ main }), ...files },
  packages: { [name]: "*" },
  setups: [...OWN_WORKER, ["--separate-objects"]],
});

const PROJECTS: Readonly<Record<string, Project>> = {
  empty: { files: {}, setups: [...OWN_WORKER, ["--service"]] },
  plain: withMain(HELLO, ALL_SETUPS),
  toml: {
    files: { "wrangler.toml": 'name = "shop"\nmain = "index.js"\n', "index.js": HELLO },
    setups: [["--yes"], ["--service"]],
  },
  "one-line-config": {
    files: { "wrangler.jsonc": { name: "shop", main: "index.js" }, "index.js": HELLO },
    setups: [["--yes"], ["--service"]],
  },
  comments: {
    files: {
      "index.js": HELLO,
      "wrangler.jsonc": `// The shop.
      {
        "name": "shop", "main": "index.js", "compatibility_date": "2026-10-06",
        "vars": { "STAGE": "live" }, // Not for secrets.
        "observability": { "enabled": true } // For the logs.
        /**
         * Smart Placement
         */
        // "placement": { "mode": "smart" }
      }`,
    },
    setups: [["--yes"], ["--service"]],
  },
  "one-line-settings": {
    files: {
      "index.js": HELLO,
      "wrangler.json": `{
        "name": "shop", "main": "index.js", "compatibility_date": "2025-01-01",
        "compatibility_flags": ["nodejs_compat", "global_fetch_strictly_public"],
        "migrations": [{ "tag": "v1", "new_sqlite_classes": ["Room"] }],
        "services": [{ "binding": "A", "service": "a" }],
        "vars": { "STAGE": "live" },
        "env": { "staging": {} }
      }`,
    },
    setups: ALL_SETUPS,
  },
  "typed-object": withMain(`export default {
    async fetch() { return new Response("hello"); } } satisfies ExportedHandler<Env>;`),
  "one-line-typed-object": withMain(`const fetch = () => new Response();
    export default { fetch, scheduled: () => {} } satisfies ExportedHandler<Env>;`),
  imports: withMain(`// The shop.
    import { env } from "cloudflare:workers";
    import { cors } from "@scope/cors";
    ${HONO}import { z } from "zod";
    import { db } from "@/db";
    // The routes.
    import { routes } from "./routes";

    export { Room } from "./room";

    const app = new Hono().use(cors(env, z, db), routes);
    export default app;`),
  "only-later-imports": withMain(`/** The shop. */
    import { z } from "zod";
    import { fetch } from "./fetch";
    export default { fetch, z };`),
  "side-effect-import": withMain(`import "./polyfill";\n${HONO}export default new Hono();`),
  chain: withMain(`${HONO}export default new Hono()
    .get("/items", (c) => c.json([])).get("/orders", (c) => c.json([])).get("/users", (c) => c.json([]));`),
  "long-call": withMain(`${HONO}export default new Hono().get("/api/v1/items", (c) => c.json(["a", "b"]));`),
  "wrapped-handler": withMain(`import { withSentry } from "@sentry/cloudflare";
    export default withSentry((env) => ({ dsn: env.DSN }), {
    fetch: () => new Response("hello") });`),
  "anonymous-class": withMain(`import { WorkerEntrypoint } from "cloudflare:workers";
    export default class extends WorkerEntrypoint { fetch() { return new Response("hello"); } }`),
  "named-class": withMain(`import { WorkerEntrypoint } from "cloudflare:workers";
    export default class Api extends WorkerEntrypoint { fetch() { return new Response("hello"); } }`),
  "export-list": withMain(`${HONO}const app = new Hono();\nexport { app as default, app };`),
  "re-export": {
    files: {
      ...withMain('export { default } from "./app";\nexport { Room } from "./room";').files,
      "src/app.ts": HELLO,
    },
    setups: OWN_WORKER,
  },
  "own-limiter": withMain(
    `import { expressStore } from "onecount/adapters";
    import { createLimiter } from "onecount/core";

    export { Agent } from "agents";
    export { Room } from "./room";

    const limiter = createLimiter({ rules: { a: { limit: 5, window: "1m" } } });
    export default limiter.protect({ fetch: () => Response.json(expressStore) });`,
    [["--yes"], ["--dashboard"]],
  ),
  "imported-by-test": {
    files: { ...withMain(HELLO).files, "test/app.test.ts": 'import app from "../src";\napp.fetch();' },
    setups: OWN_WORKER,
  },
  "static-files": {
    files: { ...withConfig({ assets: { directory: "public" } }), "tsconfig.json": {} },
    setups: [...OWN_WORKER, ["--service"]],
  },
  pages: { files: withConfig({ pages_build_output_dir: "public" }), setups: [["--service"]] },
  vite: {
    files: {
      ...withMain(HELLO).files,
      "vite.config.ts": `import { cloudflare } from "@cloudflare/vite-plugin";
        import { defineConfig } from "vite";
        export default defineConfig({ plugins: [cloudflare()] });`,
    },
    packages: VITE,
    setups: [["--service"]],
  },
  cf: {
    files: {
      "index.js": HELLO,
      "cloudflare.config.ts": `import { defineConfig } from "cf/config";
        export default defineConfig({
        worker: { name: "shop", compatibilityDate: "2026-10-06", entrypoint: "index.js" } });`,
    },
    packages: { cf: "1.0.0", "@cloudflare/vite-plugin": "2.0.0" },
    setups: ALL_SETUPS,
  },
  astro: { files: { "tsconfig.json": {} }, packages: { "@astrojs/cloudflare": "14" }, setups: OWN_WORKER },
  tanstack: withFramework("@tanstack/react-start", "@tanstack/react-start/server-entry"),
  sveltekit: withFramework("@sveltejs/adapter-cloudflare", ".svelte-kit/cloudflare/_worker.js", {
    "tsconfig.json": { compilerOptions: { checkJs: true } },
  }),
  nuxt: withFramework("nuxt", ".output/server/index.mjs"),
  next: withFramework("@opennextjs/cloudflare", ".open-next/worker.js"),
};

const COPIES = Object.entries(PROJECTS).flatMap(([name, { setups, ...project }]) =>
  setups.map((runs) => ({ ...project, runs, folder: [name, ...runs].join("_").replace(/[^\w-]/g, "") })),
);

function install(name: string): void {
  mkdirSync(dirname(join("node_modules", name)), { recursive: true });
  symlinkSync(join(PACKAGES, name), join("node_modules", name), "junction");
}

function runTool(command: string): { status: number | null; output: string } {
  const [program = "", ...args] = command.split(" ");
  const { status, stdout, stderr } = spawnSync(join(PACKAGES, ".bin", program), args, { encoding: "utf8" });
  return { status, output: stdout + stderr };
}

it.each([
  {
    tool: "@biomejs/biome",
    fix: "biome check --write",
    check: "biome check --error-on-warnings --max-diagnostics=none",
  },
  { tool: "prettier", fix: "prettier --write .", check: "prettier --check ." },
])(
  "every setup passes $tool with its defaults",
  async ({ tool, fix, check }) => {
    enterProject();
    install(tool);
    const init = createCachingInit();
    const root = process.cwd();
    for (const { folder, files, packages } of COPIES) {
      const scripts = { dev: "vite" };
      const manifest = { name: "shop", scripts, devDependencies: { [tool]: "*", ...packages } };
      for (const [name, content] of Object.entries({ ...files, "package.json": manifest })) {
        write({ [join(folder, name)]: content });
      }
    }
    runTool(fix);
    const before = runTool(check);
    expect(before.status, before.output).toBe(0);

    for (const { folder, runs } of COPIES) {
      process.chdir(join(root, folder));
      for (const flags of runs) {
        const { status, stderr } = await init("--no-verify", ...flags.split(" "));
        expect(status, `${folder}: ${stderr}`).toBe(0);
      }
      expect((await init("--no-verify")).stdout, folder).toMatch(/^Nothing to change/);
    }

    process.chdir(root);
    const after = runTool(check);
    expect(after.status, after.output).toBe(0);
  },
  300_000,
);

const [BIOME, PRETTIER] = ["@biomejs/biome", "prettier"];
const LIMITER = "limiter/index.js";
const read = (file: string): string => readFileSync(file, "utf8");

function enterWorker(tools: readonly string[], files: Files = {}): void {
  enterProject();
  const devDependencies = Object.fromEntries(tools.map((tool) => [tool, "*"]));
  write({ ...withMain(HELLO).files, "package.json": { name: "shop", devDependencies }, ...files });
}

it("follows the project's settings, also if it uses Biome only as a linter", async () => {
  enterWorker([BIOME, PRETTIER], {
    "biome.json": { formatter: { enabled: false } },
    ".prettierrc": { printWidth: 140, useTabs: true, bracketSpacing: false },
  });
  install(BIOME);
  install(PRETTIER);
  runTool("prettier --write .");

  const { stderr } = await init("--no-verify", "--service", "--dashboard");
  expect(stderr).not.toContain("could not format");
  expect(read(LIMITER)).toContain("{status: 404})}, []);");
  expect(runTool("prettier --check .")).toMatchObject({ status: 0 });
});

it.each([
  { tool: BIOME, files: { "biome.json": { javascript: { formatter: { quoteStyle: "single" } } } } },
  { tool: PRETTIER, files: { ".prettierrc": { singleQuote: true } } },
])(
  "$tool formats the preview without writing, and leaves an unformatted file's lines alone",
  async ({ tool, files }) => {
    enterWorker([tool], files);
    install(tool);

    expect((await init("--service", "--dry-run")).stdout).toContain("from 'onecount';");
    expect([existsSync("limiter"), read("src/index.ts")]).toEqual([false, HELLO]);

    await init("--no-verify", "--service");
    expect(read("src/index.ts")).toContain('new Response("hello")');
  },
);

it("Prettier does not format a file that the project ignores", async () => {
  enterWorker([PRETTIER], { ".prettierrc": { singleQuote: true }, ".prettierignore": "limiter" });
  install(PRETTIER);

  expect((await init("--no-verify", "--service")).stderr).not.toContain("could not format");
  expect(read(LIMITER)).toContain('from "onecount";');
});

const FAKE_BIOME = "node_modules/@biomejs/biome/bin/biome";

it.each<[string, string, Files]>([
  ["exits with an error", "Biome could not format", { [FAKE_BIOME]: "process.exit(1);" }],
  ["prints half of a file", "it changed more than the layout", { [FAKE_BIOME]: 'console.log("import");' }],
  ["is not installed", "Cannot find module", {}],
])("if the formatter %s, init writes the unformatted changes and says so", async (_how, note, files) => {
  enterWorker([]);
  await init("--no-verify", "--service");
  const unformatted = [LIMITER, "src/index.ts", "wrangler.jsonc"].map(read);

  enterWorker([BIOME], files);
  const { status, stderr } = await init("--no-verify", "--service");
  expect([status, stderr]).toEqual([0, expect.stringContaining(note)]);
  expect([LIMITER, "src/index.ts", "wrangler.jsonc"].map(read)).toEqual(unformatted);
});
