/** `onecount init` in projects as people have them. */
import { spawnSync } from "node:child_process";
import { chmodSync, existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { beforeEach, describe, expect, it } from "vitest";
import { writeChanges } from "../../../cli/init/files.ts";
import { enterProject, write } from "../project.ts";
import { init } from "./run.ts";

const COMMAND = fileURLToPath(new URL("../../../cli/main.ts", import.meta.url));

beforeEach(enterProject);

const read = (name: string): string => readFileSync(name, "utf8");
const all = () => {
  const files = readdirSync(".", { recursive: true, withFileTypes: true }).filter((one) => one.isFile());
  return Object.fromEntries(
    files.map((one) => [one.name, readFileSync(join(one.parentPath, one.name), "latin1")]),
  );
};

const CONFIG = `{
	// The shop.
	"name": "shop",
	"main": "src/index.ts",
	"compatibility_date": "2026-10-06", // today
}
`;
const CODE = `export default {
	async fetch() {
		return new Response('hello');
	},
} satisfies ExportedHandler<Env>;
`;
const PLAIN = { "wrangler.jsonc": CONFIG, "src/index.ts": CODE };

describe("a Worker", () => {
  it("whose configuration is a program gets its limiter in the module that this names", async () => {
    const program = 'import * as entrypoint from "./src/index.ts" with { type: "cf-worker" };\n';
    write({ "cloudflare.config.ts": program, "src/index.ts": CODE });
    await init();
    expect(read("src/index.ts")).toContain("export default withRateLimit({");
  });

  it("gets a class, a rule, a limiter and a secret, and nothing more the second time", async () => {
    write(PLAIN);
    const { status, stdout, stderr } = await init();
    expect({ status, stderr }).toEqual({ status: 0, stderr: "" });
    expect(read("wrangler.jsonc")).toBe(`{
	// The shop.
	"name": "shop",
	"main": "src/index.ts",
	"compatibility_date": "2026-10-06", // today
	"exports": { "KeyOwner": { "type": "durable-object", "storage": "sqlite" } },
	"vars": {
		"RULES": [
			{
				"name": "home",
				"match": { "path": "/" },
				"limit": 5,
				"window": "1m",
				"threshold": 1
			}
		],
		"HEADERS": "near",
		"RULE_IDS": {}
	},
}
`);
    expect(read("src/index.ts")).toBe(`import { withRateLimit } from 'onecount';
export { KeyOwner } from 'onecount';

export default withRateLimit({
	async fetch() {
		return new Response('hello');
	},
} satisfies ExportedHandler<Env>);
`);
    const [, secret = ""] = /^KEY_SECRET=([0-9a-f]{64})\n$/.exec(read(".dev.vars")) ?? [];
    expect(secret).not.toBe("");
    expect(stdout).not.toContain(secret);
    expect(read(".gitignore")).toBe(".dev.vars*\n");
    expect(stdout.trim().split("\n").slice(-3)).toEqual([
      "The Worker has a limiter now, and its rules are in wrangler.jsonc.",
      expect.stringMatching(/^To see a 429, run `npx wrangler dev`, .*seq 7.*'http:\/\/localhost:8787\/'/),
      "Before you deploy, give it a secret of its own: npx wrangler secret put KEY_SECRET",
    ]);

    const before = all();
    expect(await init()).toMatchObject({ status: 0, stdout: expect.stringMatching(/^Nothing to change/) });
    expect(all()).toEqual(before);
  });

  it("keeps its line ends, byte-order mark, missing last line end and permissions", async () => {
    const asOnWindows = (text: string) => `\ufeff${text.trimEnd().replaceAll("\n", "\r\n")}`;
    write({ "wrangler.jsonc": asOnWindows(CONFIG), "src/index.ts": asOnWindows(CODE) });
    chmodSync("src/index.ts", 0o664);
    expect(await init()).toMatchObject({ status: 0 });
    for (const name of ["wrangler.jsonc", "src/index.ts"]) {
      expect(read(name)).toMatch(/^\ufeff[^\ufeff]*[^\r\n]$/);
      expect(read(name)).not.toMatch(/(?<!\r)\n/);
      expect(read(name)).toContain("KeyOwner");
    }
    expect(statSync("src/index.ts").mode & 0o777).toBe(0o664);
  });

  it("is shown what would change, and stays as it is, with --dry-run", async () => {
    write(PLAIN);
    const before = all();
    const { status, stdout } = await init("--dry-run");
    expect(status).toBe(0);
    expect(stdout).toContain("\n+export default withRateLimit({\n");
    expect(stdout).toContain("\n+KEY_SECRET=…\n");
    expect(all()).toEqual(before);
  });

  it.runIf(process.platform === "linux").each([
    ["n\n", "nothing is changed", false],
    // Ctrl-D
    ["\u0004", "nothing is changed", false],
    ["\n", "The Worker has a limiter now", true],
  ])("asks on a terminal, and takes %j for an answer", (answer, said, isWritten) => {
    write(PLAIN);
    const command = `${process.execPath} ${COMMAND} init`;
    const env = { ...process.env, CI: "" };
    const { stdout } = spawnSync("script", ["-qec", command, "/dev/null"], {
      input: answer,
      encoding: "utf8",
      env,
    });
    expect(stdout).toContain("Write these changes? [Y/n]");
    expect(stdout).toContain(said);
    expect(existsSync(".dev.vars")).toBe(isWritten);
  });

  it("stays as it is where tests import it in Node, and gets another main file around it", async () => {
    const code = 'import { Hono } from "hono";\nexport default new Hono();\n';
    write({ ...PLAIN, "src/index.ts": code, "package.json": '{ "devDependencies": { "vitest": "5" } }' });
    expect(await init()).toMatchObject({
      status: 0,
      stderr: expect.stringMatching(/^.*: npx wrangler types\n$/),
    });
    expect(read("src/index.ts")).toBe(code);
    expect(read("wrangler.jsonc")).toContain('"main": "src/worker.ts"');
    expect(read("src/worker.ts")).toContain('import site from "./index";\n');
    expect(await init()).toMatchObject({ stdout: expect.stringMatching(/^Nothing to change/) });
  });

  it("keeps the rules that its code has, and gets no others", async () => {
    const code = `import { withRateLimit } from "onecount";
import { rules } from "../rules.json";
export default withRateLimit({}, { rules });
`;
    const rules = '{ "rules": [{ "name": "a", "limit": 5, "window": "1m" }] }';
    write({ ...PLAIN, "src/index.ts": code, "rules.json": rules });
    expect(await init()).toMatchObject({ status: 0, stderr: "" });
    expect(read("wrangler.jsonc")).toContain("KeyOwner");
    expect(read("wrangler.jsonc")).not.toContain("RULES");
  });

  it("is told what only a person can put right", async () => {
    const old = '"migrations": [{ "tag": "v1", "new_classes": ["KeyOwner"] }],';
    write({ ...PLAIN, "wrangler.jsonc": CONFIG.replace("// today", old) });
    expect(await init()).toMatchObject({ stderr: expect.stringContaining("KeyOwner needs SQLite storage") });
  });

  it("declares its class as an old Wrangler can read it", async () => {
    write({ ...PLAIN, "node_modules/wrangler/package.json": '{ "version": "4.86.0" }' });
    expect(await init()).toMatchObject({ status: 0, stderr: "" });
    expect(read("wrangler.jsonc")).toContain('{ "tag": "v1", "new_sqlite_classes": ["KeyOwner"] }');
  });

  it("begins with a path that it answers", async () => {
    const code = `import { Hono } from "hono";
const app = new Hono().basePath("/api");
app.get("/orders/:id", (c) => c.text(c.req.param("id")));
export default app;
`;
    write({ ...PLAIN, "src/index.ts": code, "public/index.html": "<h1>Shop</h1>" });
    write({ "wrangler.jsonc": CONFIG.replace("// today", '"assets": { "directory": "public" },') });
    const { stdout } = await init();
    expect(read("wrangler.jsonc")).toContain('"match": { "path": "/api/orders/:id" }');
    expect(read("wrangler.jsonc")).toContain(
      '{ "directory": "public", "run_worker_first": ["/api/orders/*"] }',
    );
    expect(stdout).toContain("'http://localhost:8787/api/orders/1'");
  });

  it("keeps the paths that it answers beside pages that answer all unknown ones", async () => {
    const assets = '"assets": { "not_found_handling": "single-page-application" },';
    const code =
      'import { app } from "./app";\napp.get("/api/orders", list);\napp.get("/api/users", list);\nexport default app;\n';
    write({ "index.html": "hi", "src/index.ts": code, "wrangler.jsonc": CONFIG.replace("// today", assets) });
    expect(await init()).toMatchObject({ status: 0, stderr: "" });
    expect(read("wrangler.jsonc")).toContain('"match": { "path": "/api/orders" }');
    // A first list would keep /api/users from the code.
    expect(read("wrangler.jsonc")).not.toContain("run_worker_first");
  });

  it("is not told to answer where a file does, which its code may not have", async () => {
    const rules =
      '"vars": { "RULES": [{ "name": "a", "match": { "path": "/" }, "limit": 5, "window": "1m" }] },';
    const assets = '"assets": { "directory": "public" },';
    write({
      ...PLAIN,
      "wrangler.jsonc": CONFIG.replace("// today", assets + rules),
      "public/index.html": "hi",
    });
    const { stderr, stdout } = await init();
    expect(stderr).toContain(
      'the rule "a": public/index.html answers / before the Worker does, and is not limited',
    );
    expect(stdout).not.toContain("To see a 429");
    expect(read("wrangler.jsonc")).not.toContain("run_worker_first");
    write({ "src/index.ts": "export default { fetch: (request, env) => env.FILES.fetch(request) };" });
    write({ "wrangler.jsonc": read("wrangler.jsonc").replace('"public"', '"public", "binding": "FILES"') });
    expect(await init()).toMatchObject({ stderr: "", stdout: expect.stringContaining("To see a 429") });
    expect(read("wrangler.jsonc")).toContain('"run_worker_first": ["/"]');
  });
});

describe("what nobody should change by itself", () => {
  it("is left alone, with the lines to add", async () => {
    const code = 'addEventListener("fetch", (event) => event.respondWith(new Response("hello")));\n';
    write({ ...PLAIN, "src/index.ts": code });
    const { status, stderr } = await init();
    expect(status).toBe(1);
    expect(stderr).toContain("src/index.ts is left as it is: it has no `export default`");
    expect(stderr).toContain(
      '\nimport { withRateLimit } from "onecount";\nexport { KeyOwner } from "onecount";\n',
    );
    expect(read("src/index.ts")).toBe(code);
    expect(read("wrangler.jsonc")).toContain("KeyOwner");
  });

  it.each([
    [
      "migrations beside exports",
      { exports: { A: { type: "durable-object" } }, migrations: [{ tag: "v1" }] },
    ],
    ["a Pages project", { pages_build_output_dir: "dist" }],
    ["neither a main file nor assets", { main: undefined }],
    ["src/none.ts is not there", { main: "src/none.ts" }],
  ])("is refused in one line: %s", async (problem, more) => {
    write({ ...PLAIN, "wrangler.json": { name: "shop", main: "src/index.ts", ...more } });
    const before = all();
    const { status, stdout, stderr } = await init();
    expect({ status, stdout }).toEqual({ status: 1, stdout: "" });
    expect(stderr).toMatch(/^onecount: wrangler\.json: [^\n]+\n$/);
    expect(stderr).toContain(problem);
    expect(all()).toEqual(before);
  });

  it("is all written or nothing", () => {
    write(PLAIN);
    const before = all();
    const changes = [
      { file: "new/file", before: undefined, after: "new" },
      { file: "wrangler.jsonc", before: CONFIG, after: "{}" },
      { file: "src/index.ts", before: "what it was when it was read", after: "" },
    ];
    expect(() => writeChanges(changes)).toThrow("it was changed meanwhile; nothing is changed");
    expect(all()).toEqual(before);
    expect(existsSync("new")).toBe(false);
  });
});

describe("the secret", () => {
  const git = (...args: string[]) => spawnSync("git", args, { encoding: "utf8" });

  it("stands with the others of the project, and is not committed", async () => {
    git("init");
    write({ ...PLAIN, ".env": "TOKEN=abc", ".gitignore": "node_modules\r\n.env\r\n" });
    const { stdout } = await init();
    expect(read(".env")).toMatch(/^TOKEN=abc\nKEY_SECRET=[0-9a-f]{64}$/);
    expect(stdout).not.toContain("abc");
    expect(read(".gitignore")).toBe("node_modules\r\n.env\r\n");
    expect(existsSync(".dev.vars")).toBe(false);
    expect(await init()).toMatchObject({ stdout: expect.stringMatching(/^Nothing to change/) });
  });

  it("stands beside an .env that is in git, in a file that git leaves out", async () => {
    git("init");
    write({ ...PLAIN, ".env": "STAGE=dev\n" });
    git("add", ".env");
    expect(await init()).toMatchObject({ status: 0 });
    expect(read(".env")).toBe("STAGE=dev\n");
    expect(read(".env.local")).toMatch(/^KEY_SECRET=/);
    expect(git("check-ignore", ".env.local").status).toBe(0);
  });
});

describe("a project without a Worker's code", () => {
  it("of static files gets a Worker that gives them out", async () => {
    write({
      "wrangler.toml": 'name = "site"\nassets = { directory = "public" }\n',
      "public/index.html": "hi",
    });
    expect(await init()).toMatchObject({ status: 0, stderr: "" });
    expect(read("wrangler.toml")).toContain(
      'assets = { directory = "public", binding = "ASSETS", run_worker_first = ["/"] }\nmain = "worker.js"\n',
    );
    expect(read("worker.js")).toContain("env.ASSETS.fetch(request)");
  });

  it("that begins with nothing gets one that says hello", async () => {
    write({ "package.json": '{ "name": "@me/First_Try" }' });
    expect(await init()).toMatchObject({ status: 0, stderr: "" });
    expect(read("wrangler.jsonc")).toContain('"name": "first-try"');
    expect(read("src/index.js")).toContain("withRateLimit");
    expect(await init()).toMatchObject({ stdout: expect.stringMatching(/^Nothing to change/) });
  });

  it("of Astro gets the configuration that the adapter would make, with a main file of its own", async () => {
    const manifest = {
      name: "blog",
      scripts: { dev: "astro dev", build: "astro build" },
      dependencies: { astro: "7", "@astrojs/cloudflare": "14" },
    };
    write({ "package.json": JSON.stringify(manifest), "src/pages/index.astro": "<h1>Blog</h1>" });
    write({ "tsconfig.json": "{}" });
    const { stdout } = await init();
    expect(read("wrangler.jsonc")).toContain('"main": "src/worker.ts"');
    expect(read("src/worker.ts")).toContain('import site from "@astrojs/cloudflare/entrypoints/server";\n');
    expect(stdout).toMatch(/`npm run dev`.*'http:\/\/localhost:4321\/'/);
    expect(await init()).toMatchObject({ stdout: expect.stringMatching(/^Nothing to change/) });
  });

  it("whose main module a package brings gets one around it", async () => {
    const manifest = {
      scripts: { dev: "vite dev --port 3000" },
      dependencies: { "@tanstack/react-start": "1" },
      devDependencies: { "@cloudflare/vite-plugin": "1" },
    };
    const config = {
      name: "x",
      main: "@tanstack/react-start/server-entry",
      compatibility_date: "2026-10-06",
    };
    write({ "wrangler.json": JSON.stringify(config), "package.json": JSON.stringify(manifest) });
    write({ "src/router.tsx": "", "tsconfig.json": "{}" });
    const { stdout, stderr } = await init();
    expect(stderr).toMatch(/^onecount: before you run tsc, .*: npx wrangler types\n$/);
    expect(stdout).toMatch(/`npm run dev`.*'http:\/\/localhost:3000\/'/);
    expect(read("wrangler.json")).toContain('"main":"src/worker.ts"');
    expect(read("src/worker.ts")).toContain('import site from "@tanstack/react-start/server-entry";\n');
    expect(await init()).toMatchObject({ stdout: expect.stringMatching(/^Nothing to change/) });
  });

  it("whose main file a build writes gets a Worker in front", async () => {
    const config = 'name = "kit"\nmain = ".svelte-kit/cloudflare/_worker.js"\n\n[env.staging]\n';
    write({ "wrangler.toml": config });
    const { stdout, stderr } = await init();
    expect(read("wrangler.toml")).toBe(config);
    expect(read("limiter/wrangler.toml")).toContain('service = "kit-staging"');
    expect(read("limiter/index.js")).toContain("onecount/worker");
    expect(stdout).toContain("npx wrangler dev -c limiter/wrangler.toml -c wrangler.toml");
    expect(stderr).toContain("move the routes to limiter/wrangler.toml");
    expect(stderr).toContain("set workers_dev to false in wrangler.toml");
  });
});
