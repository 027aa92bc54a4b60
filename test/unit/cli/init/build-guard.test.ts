/** In the application's build, the guard stops uploads of the second Worker, and nothing else. */
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { beforeEach, expect, it } from "vitest";
import { enterProject, write } from "../../temp-project.ts";
import { check } from "../check/run-check.ts";
import { init } from "./run-init.ts";

beforeEach(() => {
  enterProject();
  write({
    "wrangler.json": { name: "shop", main: "index.js", compatibility_date: "2026-10-06" },
    "index.js": 'export default { fetch: () => new Response("") };\n',
  });
});

const read = (file: string): string => readFileSync(file, "utf8");
const readLimiter = () => JSON.parse(read("limiter/wrangler.json"));

const VITE_CONFIG =
  'import { cloudflare } from "@cloudflare/vite-plugin";\nexport default { plugins: [cloudflare()] };\n';

it.each([
  ["types", 0],
  ["dev", 0],
  ["deploy", 1],
  ["versions upload", 1],
  [undefined, 1],
])("for Wrangler's command %s, the guard exits with %i", async (command, status) => {
  await init("--service");
  const env = { ...process.env, WRANGLER_CI_OVERRIDE_NAME: "shop", WRANGLER_COMMAND: command };
  expect(spawnSync(readLimiter().build.command, { shell: true, env }).status).toBe(status);
});

it("init adds a missing guard, and keeps the user's own command", async () => {
  await init("--service");
  const config = readLimiter();
  write({ "limiter/wrangler.json": { ...config, build: { command: "make" } } });
  await init();
  expect(readLimiter().build.command).toBe(`${config.build.command} && make`);
});

it("Vite does not build the limiter, because its output would lack the guard", async () => {
  write({ "vite.config.js": VITE_CONFIG });
  await init("--service");
  expect(check().stdout).not.toContain("devOnly");
  write({ "vite.config.js": read("vite.config.js").replace(", devOnly: true", "") });
  expect(check().stdout).toContain("devOnly: true");
});

it("a Vite plugin without the option devOnly does not get the limiter", async () => {
  write({
    "vite.config.js": VITE_CONFIG,
    "package.json": { devDependencies: { "@cloudflare/vite-plugin": "1.38.0" } },
  });
  expect((await init("--service")).stdout).toContain("Start the limiter");
  expect(read("vite.config.js")).toBe(VITE_CONFIG);
});
