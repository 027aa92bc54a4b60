/** Follows the README's installation, the pages for newcomers and the proxy guide, starting in a clone. */
import { copyFileSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { afterAll, beforeAll, expect, inject, it, onTestFinished } from "vitest";
import { isFull } from "../length.ts";
import {
  extractFiles,
  findSectionBlocks,
  QUICK_START,
  README,
  readReadmeSamples,
  readRepositoryFile,
} from "./docs.ts";
import { addLimits, code, goLive, lines, runInit, runScript, tryWorker, writeFiles } from "./manual-steps.ts";
import { bash, SHELLS, type Shell } from "./shells.ts";
import { bin, copyRepository, ROOT, replaceInFile, run } from "./tools.ts";

const parent = mkdtempSync(join(tmpdir(), "onecount-quick-start-"));
const [pack, addPackage] = findSectionBlocks(README, "Install");
const [createProject] = findSectionBlocks(QUICK_START, "1. Install");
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

/** Stands in for `npm install`. The tools are large, so this repository's copies are linked instead. */
function linkTools(project: string, command = ""): void {
  expect(command).toMatch(/^npm install /);
  for (const name of command.replace(" --save-dev", "").split(" ").slice(2)) {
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

it("the README's installation adds a limiter to a Worker beside the clone", async () => {
  const project = join(parent, "my-worker");
  const { main, config } = readReadmeSamples();
  writeFiles(project, {
    "package.json": '{ "type": "module" }',
    "wrangler.toml": config,
    "src/index.ts": main,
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
    await runInit(project, shell);
    await tryWorker(project, findSectionBlocks(QUICK_START, "3. See a 429"), shell);
    await addLimits(project, (command) => linkTools(project, command), shell);
    if (isFull) {
      await goLive(project, shell);
    }

    // With rules in code, a misspelled rule name is a type error.
    replaceInFile(join(project, "src/index.ts"), 'limit("contact"', 'limit("contcat"');
    expect((await run(project, bin("tsc"))).stdout).toContain('"contcat"');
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
