/** Follows the README's installation, the pages for newcomers and the proxy guide, starting in a clone. */
import {
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { parse } from "jsonc-parser";
import { afterAll, beforeAll, expect, inject, it, onTestFinished } from "vitest";
import { isFull } from "../length.ts";
import { startAccount } from "./cloudflare-api.ts";
import {
  ADD_LIMITS,
  type Block,
  extractFiles,
  findSectionBlocks,
  QUICK_START,
  README,
  readRepositoryFile,
} from "./docs.ts";
import { runStep } from "./printed-deployment.ts";
import { bash, SHELLS, type Shell } from "./shells.ts";
import { bin, copyRepository, ROOT, run, startServer } from "./tools.ts";

const code = (block: Block | undefined): string => block?.code ?? "";
const lines = (block: Block | undefined): string[] => code(block).trim().split("\n");

/** Runs a shell script that must succeed, and returns its output. */
async function runScript(cwd: string, script: string, shell: Shell = bash): Promise<string> {
  const result = await run(cwd, ...shell(script));
  expect(result).toMatchObject({ code: 0 });
  return result.stdout.trim();
}

function writeFiles(folder: string, files: Readonly<Record<string, string>>): void {
  for (const [file, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, file)), { recursive: true });
    writeFileSync(join(folder, file), text);
  }
}

const parent = mkdtempSync(join(tmpdir(), "onecount-quick-start-"));
const [pack, createProject] = findSectionBlocks(QUICK_START, "1. Install");
/** The reader's working directory after the commands that build the package. */
let cwd = "";

beforeAll(async () => {
  const clone = join(parent, "onecount");
  copyRepository(clone);
  const commands = lines(pack);
  if (!isFull) {
    // A short run reuses the tarball of the other tests, because this line is slow and needs a registry.
    expect(commands.shift()).toBe("npm ci && npm pack --pack-destination ..");
    copyFileSync(inject("tarball"), join(parent, basename(inject("tarball"))));
  }
  cwd = (await runScript(clone, [...commands, "pwd"].join("\n"))).split("\n").at(-1) ?? "";
}, 600_000);
afterAll(() => rmSync(parent, { recursive: true, force: true }), 600_000);

/** Stands in for `npm install --save-dev`. The tools are large, so this repository's copies are linked instead. */
function linkTools(project: string, command = ""): void {
  expect(command).toMatch(/^npm install --save-dev /);
  for (const name of command.split(" ").slice(3)) {
    const executable = name === "typescript" ? "tsc" : name;
    symlinkSync(join(ROOT, "node_modules", name), join(project, "node_modules", name));
    symlinkSync(bin(executable), join(project, "node_modules/.bin", executable));
  }
}

/** Creates a new project as the quick start does, and returns its folder. */
async function install(shell: Shell = bash): Promise<string> {
  const project = join(cwd, "hello");
  onTestFinished(() => rmSync(project, { recursive: true, force: true }));
  const commands = lines(createProject);
  const installTools = commands.pop();
  await runScript(cwd, commands.join("\n"), (script) => ["env", "npm_config_offline=true", ...shell(script)]);
  linkTools(project, installTools);
  return project;
}

type Rules = Record<string, { mode?: string }>;

function editRules(project: string, edit: (rules: Rules) => void): void {
  const config = parse(readFileSync(join(project, "wrangler.jsonc"), "utf8"));
  edit(config.vars.RULES);
  writeFiles(project, { "wrangler.jsonc": JSON.stringify(config, null, 2) });
}

/** Adds the rules that a section shows for wrangler.jsonc. */
function addRules(project: string, blocks: readonly Block[]): void {
  for (const block of blocks.filter(({ language }) => language === "jsonc"))
    editRules(project, (rules) => Object.assign(rules, parse(block.code).vars.RULES));
}

/** Makes the edits of "Add your limits", and runs its tests and checks. */
async function addLimits(project: string, shell: Shell): Promise<void> {
  for (const heading of ["1. Limit a route", "2. Limit a user"])
    addRules(project, findSectionBlocks(ADD_LIMITS, heading));
  writeFiles(project, extractFiles(ADD_LIMITS));
  const [installTools, ...commands] = lines(findSectionBlocks(ADD_LIMITS, "3. Test the limits").at(-1));
  linkTools(project, installTools);
  expect(await runScript(project, commands.join("\n"), shell)).toMatch(/Tests +2 passed/);
}

/** Runs a section's first block, whose last line starts a Worker, and compares the output of its second with its third. */
async function tryWorker(
  project: string,
  [start, loop, expected]: readonly Block[],
  shell: Shell = bash,
): Promise<string> {
  const commands = lines(start);
  const command = `${commands.pop()} --port 0 --inspector-port 0 --ip 127.0.0.1`;
  for (const line of commands) await runScript(project, line, shell);
  // Readers have these features of Wrangler turned on, and no preloaded script.
  const features = [
    "X_LOCAL_EXPLORER=true",
    "X_LOCAL_OBSERVABILITY=true",
    "WRANGLER_HIDE_BANNER=false",
    "NODE_OPTIONS=",
  ];
  const { url, stop } = await startServer(project, "env", ...features, ...shell(command));
  onTestFinished(stop);
  expect(await runScript(project, code(loop).replace("http://localhost:8787", url), shell)).toBe(
    code(expected).trim(),
  );
  return url;
}

it("the README's installation adds a limiter to a Worker beside the clone", async () => {
  const [packInReadme, addPackage] = findSectionBlocks(README, "Install");
  expect(packInReadme).toEqual(pack);
  const project = join(parent, "my-worker");
  writeFiles(project, {
    "package.json": '{ "type": "module" }',
    "wrangler.toml": 'name = "my-worker"\nmain = "index.js"\ncompatibility_date = "2026-01-01"\n',
    "index.js": 'export default { fetch: () => new Response("Hello") };\n',
  });
  await runScript(cwd, `export npm_config_offline=true\n${code(addPackage)}`);
  expect(await runScript(project, "npx --no-install onecount check --strict")).toContain(
    "applied by protect",
  );
}, 600_000);

it.for(SHELLS)(
  "in $name, the pages for newcomers give the files that they show, a 429 and passing tests",
  { timeout: 600_000 },
  async ({ shell, isInstalled }, { skip }) => {
    skip(!isInstalled, "this shell is not installed");
    const project = await install(shell);
    const { "tsconfig.json": tsconfig = "", ...shown } = extractFiles(QUICK_START);
    writeFiles(project, { "tsconfig.json": tsconfig });
    await runScript(project, code(findSectionBlocks(QUICK_START, "2. Run `init`")[0]), shell);
    expect(Object.keys(shown)).toEqual(["src/index.ts", "wrangler.jsonc"]);
    for (const [file, text] of Object.entries(shown))
      expect(readFileSync(join(project, file), "utf8")).toBe(text);

    await tryWorker(project, findSectionBlocks(QUICK_START, "3. See a 429"), shell);

    await addLimits(project, shell);

    if (isFull) {
      const goingLive = readRepositoryFile("docs/operations/going-live.md");
      const prepare = findSectionBlocks(goingLive, "1. Prepare");
      editRules(project, (rules) => delete rules.demo);
      expect(await runScript(project, code(prepare.at(-1)), shell)).toContain("/_onecount/live/");
      editRules(project, (rules) => {
        for (const rule of Object.values(rules)) rule.mode = "shadow";
      });
      await runScript(project, "npx --no-install onecount check --strict");
      const [upload, deploy] = findSectionBlocks(goingLive, "2. Deploy");
      const account = await startAccount(project);
      await runStep(account, code(deploy).replace("WORKER", "hello"), { shell });
      expect(await runStep(account, code(upload), { shell })).toContain("hello already has ADMIN_TOKEN");
      expect(Object.keys(account.secrets.get("hello") ?? {})).toEqual(["KEY_SECRET", "ADMIN_TOKEN"]);
      await runScript(project, "npx vitest run");
    }

    // With rules in code, a misspelled rule name is a type error.
    const [inCode] = findSectionBlocks(readRepositoryFile("docs/guides/other-setups.md"), "Rules in code");
    writeFiles(project, { "src/emails.ts": code(inCode).replace('limit("emails"', 'limit("emials"') });
    expect((await run(project, bin("tsc"))).stdout).toContain('"emials"');
  },
);

it("the proxy guide's Worker rejects requests as shown, and serves the dashboard", async () => {
  const project = await install();
  const page = readRepositoryFile("docs/guides/proxy.md");
  writeFiles(project, {
    ...extractFiles(page),
    ".dev.vars": `ADMIN_TOKEN=${"0123456789abcdef".repeat(4)}\n`,
  });
  const url = await tryWorker(project, findSectionBlocks(page, "Try it locally").slice(2));
  expect(await (await fetch(`${url}/_onecount/live/`)).text()).toMatch(/^<!doctype html>/i);
}, 600_000);
