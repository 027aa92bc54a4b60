/** The steps of the three introductory pages, as a reader takes them. */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { parse } from "jsonc-parser";
import { expect, onTestFinished } from "vitest";
import { startAccount } from "./cloudflare-api.ts";
import {
  ADD_LIMITS,
  type Block,
  extractFiles,
  findSectionBlocks,
  QUICK_START,
  readRepositoryFile,
} from "./docs.ts";
import { runStep } from "./printed-deployment.ts";
import { bash, type Shell } from "./shells.ts";
import { run, startServer } from "./tools.ts";

export const code = (block: Block | undefined): string => block?.code ?? "";
export const lines = (block: Block | undefined): string[] => code(block).trim().split("\n");

/** Runs a shell script that must succeed, and returns its output. */
export async function runScript(cwd: string, script: string, shell: Shell = bash): Promise<string> {
  const result = await run(cwd, ...shell(script));
  expect(result, `${script}\n${result.stdout}${result.stderr}`).toMatchObject({ code: 0 });
  return result.stdout.trim();
}

export function writeFiles(folder: string, files: Readonly<Record<string, string>>): void {
  for (const [file, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, file)), { recursive: true });
    writeFileSync(join(folder, file), text);
  }
}

/** Runs `init` in a new project, and compares its files with those that the quick start shows. */
export async function runInit(project: string, shell: Shell = bash): Promise<void> {
  const { "tsconfig.json": tsconfig = "", ...shown } = extractFiles(QUICK_START);
  writeFiles(project, { "tsconfig.json": tsconfig });
  await runScript(project, code(findSectionBlocks(QUICK_START, "2. Run `init`")[0]), shell);
  expect(Object.keys(shown)).toEqual(["src/index.ts", "wrangler.jsonc"]);
  for (const [file, text] of Object.entries(shown)) {
    expect(readFileSync(join(project, file), "utf8")).toBe(text);
  }
}

type Rules = Record<string, { mode?: string }>;

function editRules(project: string, edit: (rules: Rules) => void): void {
  const config = parse(readFileSync(join(project, "wrangler.jsonc"), "utf8"));
  edit(config.vars.RULES);
  writeFiles(project, { "wrangler.jsonc": JSON.stringify(config, null, 2) });
}

/** Makes the edits of "Add your limits" inside the wrapper of `init`, and runs its tests and checks. */
export async function addLimits(
  project: string,
  install: (command: string) => unknown,
  shell: Shell = bash,
): Promise<void> {
  editRules(project, (rules) => delete rules.demo);
  const files = extractFiles(ADD_LIMITS);
  const wrapped = files["src/index.ts"]?.replace("export default app", "export default limiter.protect(app)");
  writeFiles(project, { ...files, "src/index.ts": wrapped ?? "" });
  await install(/`(npm install hono)`/.exec(ADD_LIMITS)?.[1] ?? "");

  const [installTools = "", ...commands] = lines(findSectionBlocks(ADD_LIMITS, "3. Test the limits").at(-1));
  await install(installTools);
  expect(await runScript(project, commands.join("\n"), shell)).toMatch(/Tests +2 passed/);
  await runScript(project, "npx wrangler types && npx tsc", shell);
}

/** Runs a section's first block, whose last line starts a Worker, and compares the output of its second with its third. */
export async function tryWorker(
  project: string,
  [start, loop, expected]: readonly Block[],
  shell: Shell = bash,
): Promise<string> {
  const commands = lines(start);
  const command = `${commands.pop()} --port 0 --inspector-port 0 --ip 127.0.0.1`;
  for (const line of commands) {
    await runScript(project, line, shell);
  }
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

/** Follows "Going live" up to the deployment, against the mock of Cloudflare's API. */
export async function goLive(project: string, shell: Shell = bash): Promise<void> {
  const goingLive = readRepositoryFile("docs/operations/going-live.md");
  const prepare = findSectionBlocks(goingLive, "1. Prepare");
  expect(await runScript(project, code(prepare.at(-1)), shell)).toContain("/_onecount/live/");
  editRules(project, (rules) => {
    for (const name of ["contact", "burst", "daily"]) {
      rules[name] = { mode: "shadow" };
    }
  });
  await runScript(project, "npx --no-install onecount check --strict");
  const [upload, deploy] = findSectionBlocks(goingLive, "2. Deploy");
  const account = await startAccount(project);
  await runStep(account, code(deploy).replace("WORKER", "hello"), { shell });
  expect(await runStep(account, code(upload), { shell })).toContain("hello already has ADMIN_TOKEN");
  expect(Object.keys(account.secrets.get("hello") ?? {})).toEqual(["ADMIN_TOKEN"]);
  await runScript(project, "npx vitest run");
}
