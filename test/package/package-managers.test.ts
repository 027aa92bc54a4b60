/**
 * Installs the package with pnpm, Yarn and Bun, as docs/guides/other-setups.md describes. Each installation
 * from git builds the package and takes minutes, so those run only with `GIT_INSTALLS=yes`.
 */
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, inject, it } from "vitest";
import { type CommandResult, copyRepository, run } from "./tools.ts";

const TOOLS = ["pnpm@12.32.0", "@yarnpkg/cli-dist@4.19.0", "bun@1.5.0"];
const TIMEOUT_MS = 900_000;

const folder = mkdtempSync(join(tmpdir(), "onecount-managers-"));
const repository = join(folder, "onecount.git");
const gitUrl = `git+file://${repository}`;
/** The folders with the tools' binaries. Empty if they could not be installed. */
let binaries: readonly string[] = [];

afterAll(() => rmSync(folder, { recursive: true, force: true }), TIMEOUT_MS);

beforeAll(async () => {
  const tools = join(folder, "tools");
  const { code, stderr } = await run(
    folder,
    "npm",
    "install",
    "--prefix",
    tools,
    "--ignore-scripts",
    "--no-audit",
    ...TOOLS,
  );
  const modules = join(tools, "node_modules");
  // Without its install script, Bun's binary is only in the package for this platform.
  const [bun] =
    code === 0 && readdirSync(modules).includes("@oven") ? readdirSync(join(modules, "@oven")) : [];
  if (bun === undefined) {
    console.log(`SKIPPED: pnpm, Yarn and Bun (they could not be installed)\n${stderr}`);
  } else {
    binaries = [join(modules, "@oven", bun, "bin"), join(modules, ".bin")];
  }
}, TIMEOUT_MS);

/** Creates an empty package, and returns a function that runs a shell command in it. */
function createPackage(name: string): (line: string) => Promise<CommandResult> {
  const project = join(folder, name);
  mkdirSync(project);
  writeFileSync(join(project, "package.json"), '{ "name": "hello" }');
  const variables = [
    `PATH=${[...binaries, process.env.PATH].join(":")}`,
    "YARN_ENABLE_TELEMETRY=0",
    "YARN_ENABLE_IMMUTABLE_INSTALLS=false",
    `YARN_GLOBAL_FOLDER=${join(folder, "yarn")}`,
    `BUN_INSTALL_CACHE_DIR=${join(folder, "bun")}`,
    `XDG_DATA_HOME=${join(folder, "data")}`,
  ];
  return (line) => run(project, "env", ...variables, "sh", "-ec", line);
}

async function expectWorkingCli(shell: (line: string) => Promise<CommandResult>, cli: string): Promise<void> {
  const stdout = expect.stringContaining("wrangler.jsonc: 1 rule, all right");
  expect(await shell(`${cli} init; ${cli} check --strict`)).toMatchObject({ code: 0, stdout });
}

const MANAGERS = {
  pnpm: {
    cli: "pnpm exec onecount",
    fromTarball: (file: string) => `pnpm add ${file}`,
    fromGit: `printf 'allowBuilds:\\n  "onecount@%s#%s": true\\n' ${gitUrl} $(git -C ${repository} rev-parse HEAD) > pnpm-workspace.yaml; pnpm add ${gitUrl}`,
  },
  yarn: {
    cli: "yarn onecount",
    fromTarball: (file: string) => `yarn add onecount@file:${file}`,
    // Yarn rejects file: URLs, so git maps a made-up URL to the folder.
    fromGit: `echo 'approvedGitRepositories: ["**"]' > .yarnrc.yml
      export GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0=url.file://${folder}/.insteadOf GIT_CONFIG_VALUE_0=https://git.invalid/team/
      yarn add onecount@git+https://git.invalid/team/onecount.git`,
  },
  bun: {
    cli: "bun run onecount",
    fromTarball: (file: string) => `bun add ${file}`,
    fromGit: `bun add --trust ${gitUrl}`,
  },
};

it.for(Object.entries(MANAGERS))(
  "%s installs the tarball",
  async ([name, { cli, fromTarball }], { skip }) => {
    skip(binaries.length === 0);
    const shell = createPackage(`${name}-tarball`);
    const installed = await shell(fromTarball(inject("tarball")));
    expect(installed).toMatchObject({ code: 0 });
    expect(installed.stdout + installed.stderr).not.toMatch(/script|untrusted/i);
    await expectWorkingCli(shell, cli);
  },
);

describe.runIf(process.env.GIT_INSTALLS === "yes")("from a git URL", () => {
  beforeAll(async () => {
    copyRepository(repository);
    const commit =
      "git init -q; git add -A; git -c user.name=test -c user.email=test@example.com commit -qm test";
    expect(await run(repository, "sh", "-ec", commit)).toMatchObject({ code: 0 });
  }, TIMEOUT_MS);

  it.for(Object.entries(MANAGERS))(
    "%s builds the package",
    { timeout: TIMEOUT_MS },
    async ([name, { cli, fromGit }], { skip }) => {
      skip(binaries.length === 0);
      const shell = createPackage(`${name}-git`);
      const { code, stdout, stderr } = await shell(fromGit);
      expect(code, stdout + stderr).toBe(0);
      await expectWorkingCli(shell, cli);
    },
  );
});
