/** From `onecount init` to the first real limits, with the packed package. */
import { appendFileSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "smol-toml";
import { expect, it, onTestFinished } from "vitest";
import { runWorkers } from "../cluster/workers.ts";
import { findSectionBlocks, readRepositoryFile } from "./docs.ts";
import { bin, createProject, getStatuses, onecount, replaceInFile, run, startDevServer } from "./tools.ts";
import { startInWorkerd } from "./workerd.ts";

const CONFIG = 'name = "shop"\nmain = "src/index.js"\ncompatibility_date = "2026-01-01"\n';
const HELLO = 'export default { fetch: () => new Response("hello") };\n';

const createShop = (name: string, files: Record<string, string> = {}): string =>
  createProject(`first-limits/${name}`, { "wrangler.toml": CONFIG, "src/index.js": HELLO, ...files });

const repeat = (status: number, count: number): number[] => Array(count).fill(status);

it("the rule of --path /login, edited to 5 per 15 minutes, allows 5 of 9 attempts over three isolates", async () => {
  const folder = createShop("login");
  const config = join(folder, "wrangler.toml");
  expect(await onecount(folder, "init", "--no-verify", "--path", "/login")).toMatchObject({ code: 0 });
  replaceInFile(config, 'limit = 100\nwindow = "1m"', 'limit = 5\nwindow = "15m"');

  const main = JSON.stringify(join(folder, "src/index.js"));
  const isolate = {
    code: `export { default, KeyOwner } from ${main};`,
    variables: Object(parse(readFileSync(config, "utf8")).vars),
    classes: ["KeyOwner"],
    objects: { KeyOwner: "a" },
  } as const;
  const { urls, stop } = await runWorkers({ a: isolate, b: isolate, c: isolate });
  onTestFinished(stop);
  const attempt = { method: "POST", headers: { "CF-Connecting-IP": "203.0.113.7" } };
  const statuses: number[] = [];
  for (const name of "abcabcabc") {
    statuses.push(...(await getStatuses(1, `${urls[name]}/login`, attempt)));
  }
  expect(statuses).toEqual([...repeat(200, 5), ...repeat(429, 4)]);
});

it("a login limit and the manual's first API limit work when they are appended to the configuration that init wrote", async () => {
  const folder = createShop("guide");
  expect(await onecount(folder, "init", "--no-verify")).toMatchObject({ code: 0, stderr: "" });
  const [api] = findSectionBlocks(`\n## top\n${readRepositoryFile("docs/reference/rules.md")}`, "top");
  const login =
    '[vars.RULES.login]\nmatch = { path = "/login", methods = ["POST"] }\nlimit = 5\nwindow = "15m"\n';
  // The long window keeps the result independent of the machine's speed.
  appendFileSync(join(folder, "wrangler.toml"), `\n${login}\n${api?.code.replace('"1m"', '"1h"')}`);
  const checked = await onecount(folder, "check", "--strict");
  expect(checked).toMatchObject({ code: 0, stderr: "", stdout: expect.stringContaining("3 rules") });
  expect((await onecount(folder, "init")).stdout).toMatch(/^Nothing to change/);

  const worker = await startDevServer(folder, bin("wrangler"), "dev");
  onTestFinished(worker.stop);
  expect(await getStatuses(7, `${worker.url}/login`, { method: "POST" })).toEqual([
    ...repeat(200, 5),
    429,
    429,
  ]);
  expect(await getStatuses(102, `${worker.url}/api/items`)).toEqual([...repeat(200, 100), 429, 429]);
  expect(await getStatuses(7, `${worker.url}/`)).toEqual(repeat(200, 7));
  expect(await getStatuses(1, `${worker.url}/login`)).toEqual([200]);
  await worker.stop();
  expect(worker.printed()).not.toMatch(/warn|error|bad-config|misplaced/i);
});

it("after init, the main module still runs in Node, and Wrangler still reads .env.staging", async () => {
  const folder = createShop("script", {
    "wrangler.toml": `${CONFIG}\n[env.staging]\n`,
    "package.json": '{ "type": "module", "scripts": { "start": "node src/index.js" } }',
    "src/index.js": "export default { fetch: (_request, env) => new Response(env.STAGE) };\n",
    ".env.staging": "STAGE=staging\n",
  });
  expect(await onecount(folder, "init", "--no-verify", "--dashboard")).toMatchObject({ code: 0 });
  expect.soft(await run(folder, process.execPath, "src/index.js")).toMatchObject({ code: 0, stderr: "" });
  const worker = await startDevServer(folder, bin("wrangler"), "dev", "--env", "staging");
  onTestFinished(worker.stop);
  expect(await (await fetch(worker.url)).text()).toBe("staging");
  expect(worker.printed()).toContain("ADMIN_TOKEN");
});

/** `createMcpHandler` returns the first shape in `@modelcontextprotocol/server`, and the second in `agents`. */
it.each([
  ["an object", "({ fetch: serve, notify, bus })"],
  ["a function", "Object.assign((request) => serve(request), { fetch: serve, notify, bus })"],
])(
  "init limits a handler from a third-party factory that returns %s, and keeps its members",
  async (shape, result) => {
    const folder = createShop(shape.replace(" ", "-"), {
      "node_modules/mcp/package.json": '{ "name": "mcp", "type": "module", "main": "index.js" }',
      "node_modules/mcp/index.js": `const [notify, bus] = [() => {}, {}];\nexport const createHandler = (serve) => ${result};`,
      "src/index.js": `import { createHandler } from "mcp";
import self from "./index.js";
export default createHandler(() => new Response(Object.keys(self).sort().join()));
`,
    });
    expect(await onecount(folder, "init", "--no-verify")).toMatchObject({ code: 0 });
    replaceInFile(join(folder, "wrangler.toml"), '"1m"', '"1h"');
    const worker = await startInWorkerd(folder);
    onTestFinished(worker.stop);
    expect(await (await fetch(worker.url)).text()).toBe("bus,fetch,notify");
    const headers = { "CF-Connecting-IP": "203.0.113.7" };
    expect(await getStatuses(6, `${worker.url}/onecount-demo`, { headers })).toEqual([
      ...repeat(200, 5),
      429,
    ]);
  },
);
