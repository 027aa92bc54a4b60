/** Follows the quick start and the proxy guide from an empty folder that has only the tarball. */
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
import { expect, inject, it, onTestFinished } from "vitest";
import { type Block, extractFiles, findSectionBlocks, QUICK_START, readRepositoryFile } from "./docs.ts";
import { bin, ROOT, run, startDevServer } from "./tools.ts";

const code = (block: Block | undefined): string => block?.code ?? "";
const lines = (block: Block | undefined): string[] => code(block).trim().split("\n");

/** Runs a shell script that must succeed, and returns its output. */
async function runScript(cwd: string, script: string): Promise<string> {
  const result = await run(cwd, "sh", "-ec", script);
  expect(result).toMatchObject({ code: 0 });
  return result.stdout.trim();
}

function writeFiles(folder: string, files: Readonly<Record<string, string>>): void {
  for (const [file, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, file)), { recursive: true });
    writeFileSync(join(folder, file), text);
  }
}

/** Runs the commands of the quick start's first step, and returns the new project's folder. */
async function install(): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), "onecount-quick-start-"));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const tarball = inject("tarball");
  copyFileSync(tarball, join(folder, basename(tarball)));
  const commands = lines(findSectionBlocks(QUICK_START, "1. Install")[0]);
  // These packages are large, so this repository's copies are linked instead.
  expect(commands.pop()).toBe("npm install --save-dev wrangler typescript");
  await runScript(folder, `export npm_config_offline=true\n${commands.join("\n")}`);
  const project = join(folder, "hello");
  symlinkSync(join(ROOT, "node_modules/wrangler"), join(project, "node_modules/wrangler"));
  for (const name of ["wrangler", "tsc"]) symlinkSync(bin(name), join(project, "node_modules/.bin", name));
  return project;
}

/** Runs a section's first block, whose last line starts a Worker, and compares the output of its second with its third. */
async function tryWorker(project: string, [start, loop, expected]: readonly Block[]): Promise<string> {
  const commands = lines(start);
  const [command = "", ...args] = (commands.pop() ?? "").split(" ");
  for (const line of commands) await runScript(project, line);
  // Readers have these features of Wrangler turned on, and no preloaded script.
  const features = [
    "X_LOCAL_EXPLORER=true",
    "X_LOCAL_OBSERVABILITY=true",
    "WRANGLER_HIDE_BANNER=false",
    "NODE_OPTIONS=",
  ];
  const { url, stop } = await startDevServer(project, "env", ...features, command, ...args);
  onTestFinished(stop);
  expect(await runScript(project, code(loop).replace("http://localhost:8787", url))).toBe(
    code(expected).trim(),
  );
  return url;
}

it("the quick start gives the files that it shows, a 429, and a type error for a misspelled rule name", async () => {
  const project = await install();
  const { "tsconfig.json": tsconfig = "", ...shown } = extractFiles(QUICK_START);
  writeFiles(project, { "tsconfig.json": tsconfig });
  await runScript(project, code(findSectionBlocks(QUICK_START, "2. Run `init`")[0]));
  expect(Object.keys(shown)).toEqual(["src/index.ts", "wrangler.jsonc"]);
  for (const [file, text] of Object.entries(shown))
    expect(readFileSync(join(project, file), "utf8")).toBe(text);

  await tryWorker(project, findSectionBlocks(QUICK_START, "3. See a 429"));

  await runScript(project, code(findSectionBlocks(QUICK_START, "4. Add your own rules").at(-1)));
  const [inCode] = findSectionBlocks(QUICK_START, "Count by user instead of by IP address");
  writeFiles(project, { "src/emails.ts": code(inCode).replace('limit("emails"', 'limit("emials"') });
  expect((await run(project, bin("tsc"))).stdout).toContain('"emials"');
}, 600_000);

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
