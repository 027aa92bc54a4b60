/** `onecount init` with Node scripts, .env files, workspaces, and handlers that a package creates. */
import { existsSync, readFileSync } from "node:fs";
import { beforeEach, describe, expect, it } from "vitest";
import { enterProject, type Files, write } from "../../temp-project.ts";
import { init } from "./run-init.ts";

beforeEach(enterProject);

const SHOP = { name: "shop", main: "src/index.ts", compatibility_date: "2026-01-01" };
const HELLO = 'export default { fetch: () => new Response("hello") };\n';
const PLAIN = { "wrangler.json": SHOP, "src/index.ts": HELLO };

const read = (file: string): string => readFileSync(file, "utf8");
const withScript = (start: string): Files => ({ "package.json": { scripts: { start } } });

describe("a main module", () => {
  it.each<[string, Files]>([
    ["node", withScript("node --env-file=.env src/index.ts")],
    ["tsx, after another command", withScript("wrangler types && NODE_ENV=dev tsx watch ./src/index")],
    ["bun", withScript("bun run --hot src/index.ts")],
    ["its own shebang", { "src/index.ts": `#!/usr/bin/env node\n${HELLO}` }],
    ["import()", { "scripts/seed.mjs": 'const { default: app } = await import("../src/index.ts");' }],
    ["require()", { "scripts/seed.cjs": 'const app = require("../src/index.ts");' }],
    ["a re-export", { "api/node.ts": 'export { default } from "../src/index.js";' }],
    [
      "a script, although it imports types of the platform",
      {
        ...withScript("tsx src/index.ts"),
        "src/index.ts": `import type { env } from "cloudflare:workers";\n${HELLO}`,
      },
    ],
  ])("is not edited if Node loads it through %s", async (_how, files) => {
    write({ ...PLAIN, ...files });
    const before = read("src/index.ts");
    expect(await init()).toMatchObject({ status: 0 });
    expect(read("src/index.ts")).toBe(before);
    expect(read("src/worker.ts")).toContain("export default limiter.protect(handler);");
    expect(JSON.parse(read("wrangler.json")).main).toBe("src/worker.ts");
  });

  it.each([
    "wrangler dev src/index.ts",
    "bun wrangler dev src/index.ts",
    "node seed.js && eslint src/index.ts",
  ])("is edited in place despite the script: %s", async (script) => {
    write({ ...PLAIN, ...withScript(script) });
    await init();
    expect(read("src/index.ts")).toContain("limiter.protect(");
  });
});

describe("a handler in a var", () => {
  const SOURCE = 'var worker = { fetch: () => new Response("hello") };\nexport { worker as default };\n';
  const FILES = { "wrangler.json": { ...SHOP, main: "worker.js" }, "worker.js": SOURCE };

  it("is wrapped like one in a const", async () => {
    write(FILES);
    expect(await init()).toMatchObject({ status: 0 });
    expect(read("worker.js")).toContain("export default limiter.protect(worker);");
  });

  it.each<[string, Files]>([
    ["is assigned again", { "worker.js": `${SOURCE}worker = replace(worker);\n` }],
    ["is in the project's own bundle", withScript("esbuild src/index.js --bundle --outfile=worker.js")],
  ])("is not edited if it %s", async (_, files) => {
    write({ ...FILES, ...files });
    const before = read("worker.js");
    await init();
    expect(read("worker.js")).toBe(before);
  });
});

it.each([
  [{ typegen: "wrangler types --env-interface CloudflareBindings" }, "npm run typegen"],
  [{ typegen: "npx wrangler types ./worker-configuration.d.ts -c ./wrangler.json" }, "npm run typegen"],
  [{ check: "wrangler types --check", typegen: "wrangler types" }, "npm run typegen"],
  [{ check: "wrangler types --check" }, "npx wrangler types"],
  [{ release: "wrangler types && wrangler deploy" }, "npx wrangler types"],
  [{ typegen: "wrangler types", posttypegen: "wrangler deploy" }, "npx wrangler types"],
  [{ typegen: "wrangler types --config=admin/wrangler.json" }, "npx wrangler types"],
  [{ typegen: "wrangler types --cwd admin" }, "npx wrangler types"],
  [{ typegen: "wrangler types other.d.ts" }, "npx wrangler types"],
  [{ typegen: "echo wrangler types" }, "npx wrangler types"],
])("with the scripts %j, the types are updated by: %s", async (scripts, command) => {
  write({ ...PLAIN, "package.json": { scripts }, "worker-configuration.d.ts": "" });
  expect((await init()).stderr).toContain(`To update worker-configuration.d.ts, run: ${command}\n`);
});

it.each([".env.staging", ".env.staging.local", ".env.example"])(
  "writes no .dev.vars, which would make Wrangler ignore all .env files, next to %s",
  async (file) => {
    write({ ...PLAIN, "wrangler.json": { ...SHOP, env: { staging: {} } }, [file]: "TOKEN=abc\n" });
    expect(await init("--dashboard")).toMatchObject({ status: 0 });
    expect(existsSync(".dev.vars")).toBe(false);
    expect(read(".env.local")).toMatch(/^ADMIN_TOKEN=/);
    expect(read(".gitignore")).toBe("node_modules\n.wrangler\n.env.local\n");
    expect((await init("--dashboard")).stdout).toMatch(/^Nothing to change/);
  },
);

describe("a workspace that lists the Vite plugin only at its root", () => {
  const PLUGIN = 'import { cloudflare } from "@cloudflare/vite-plugin";\n';
  const WORKSPACE = {
    "package.json": { workspaces: ["apps/*"], devDependencies: { "@cloudflare/vite-plugin": "*" } },
    "apps/web/wrangler.json": SHOP,
    "apps/web/src/index.ts": HELLO,
  };

  it.each<[string, number, Files]>([
    ["npx vite dev", 5173, { "apps/web/vite.config.ts": PLUGIN }],
    [
      "npm run start",
      3000,
      {
        "apps/web/vite.config.ts": PLUGIN,
        "apps/web/package.json": { scripts: { start: "vite --port 3000" } },
      },
    ],
    [
      "npx vite dev ../..",
      5173,
      { "vite.config.ts": `${PLUGIN}cloudflare({ configPath: "./apps/web/wrangler.json" });` },
    ],
    ["npx wrangler dev", 8787, { "apps/other/vite.config.ts": PLUGIN }],
  ])("is told to run %s", async (command, port, files) => {
    write({ ...WORKSPACE, ...files });
    const { stdout } = await init("--config", "apps/web/wrangler.json");
    expect(stdout).toContain(`run \`${command}\``);
    expect(stdout).toContain(`localhost:${port}/`);
  });
});

describe("a handler that a package creates", () => {
  const MCP =
    'import { createMcpHandler } from "agents/mcp";\nexport default createMcpHandler(createServer);\n';

  it.each([
    MCP,
    'import * as mcp from "@modelcontextprotocol/server";\nconst handler = mcp.createMcpHandler(create);\nexport default handler;\n',
    'import { Elysia } from "elysia";\nexport default new Elysia().get("/", () => "hello").compile();\n',
  ])("is wrapped: %s", async (code) => {
    write({ ...PLAIN, "src/index.ts": code });
    expect(await init()).toMatchObject({ status: 0 });
    expect(read("src/index.ts")).toMatch(/export default limiter\.protect\(.+\);\n$/);
    expect((await init()).stdout).toMatch(/^Nothing to change/);
  });

  it("is refused if its argument has no fetch handler", async () => {
    write({
      ...PLAIN,
      "src/index.ts": 'import { trace } from "tracer";\nexport default trace({ queue() {} });\n',
    });
    expect(await init()).toMatchObject({ status: 1, stderr: expect.stringContaining("does not recognize") });
  });

  it("is refused if the package may already apply the project's rules", async () => {
    const vars = { RULES: { all: { match: { path: "/**" }, limit: 100, window: "1m" } } };
    write({ "wrangler.json": { ...SHOP, vars }, "src/index.ts": MCP });
    expect(await init()).toMatchObject({ status: 1, stderr: expect.stringContaining("cannot tell whether") });
  });
});

describe("a script that imports the main module through an alias", () => {
  const paths = { "@app/*": ["./src/*"], server: ["./src/index.ts"] };

  it.each([
    ["#app", { "package.json": { imports: { "#app": "./src/index.ts" } } }],
    ["#lib/index", { "package.json": { imports: { "#lib/*": { types: null, default: "./src/*.js" } } } }],
    ["@app/index", { "tsconfig.json": `// A comment\n${JSON.stringify({ compilerOptions: { paths } })}` }],
    [
      "server",
      {
        "tsconfig.json": { extends: "./config/base" },
        "config/base.json": { extends: "../tsconfig.json", compilerOptions: { baseUrl: "..", paths } },
      },
    ],
  ])("keeps its import of %s unchanged", async (specifier, files) => {
    const main = 'import { Hono } from "hono";\nexport default new Hono();\n';
    write({
      ...files,
      "wrangler.json": { name: "app", main: "src/index.ts", compatibility_date: "2026-12-01" },
      "src/index.ts": main,
      "scripts/smoke.ts": `import app from "${specifier}";\n`,
    });
    expect((await init()).status).toBe(0);
    expect(read("src/index.ts")).toBe(main);
  });
});

it("prints OpenNext's build command for a proxy, and the secret before the first deploy", async () => {
  write({
    "package.json": { scripts: { build: "next build" }, dependencies: { "@opennextjs/cloudflare": "*" } },
    "wrangler.json": { name: "app", main: ".open-next/worker.js", compatibility_date: "2026-12-01" },
  });
  const { stdout } = await init("--proxy");
  expect(stdout).toContain(
    "run `npx --no-install opennextjs-cloudflare build && npx wrangler dev -c limiter/",
  );
  expect(stdout).toMatch(/npx wrangler deploy -c limiter\S+\n/);
});
