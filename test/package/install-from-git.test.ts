/** Installs the package from a Git URL. npm then builds it from the repository, in a temporary folder. */
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parse } from "smol-toml";
import { afterAll, beforeAll, expect, it } from "vitest";
import { BASIC_EXAMPLES, expectLimits } from "./basic-examples.ts";
import { readRepositoryFile } from "./docs.ts";
import { linkPackages } from "./setup.ts";
import { copyExample, copyRepository, listTargets, run } from "./tools.ts";

let folder = "";
let projects = "";
afterAll(() => rmSync(folder, { recursive: true, force: true }));

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), "onecount-git-"));
  projects = join(folder, "projects");
  const repository = join(folder, "repository");
  copyRepository(repository);
  const git = (...args: string[]) =>
    run(repository, "git", "-c", "user.name=test", "-c", "user.email=test@example.com", ...args);
  await git("init", "--quiet");
  await git("add", "--all");
  expect(await git("commit", "--quiet", "--message", "as it is")).toMatchObject({ code: 0 });
  mkdirSync(projects);
  writeFileSync(join(projects, "package.json"), '{ "private": true }\n');
  const setting = /`(allow-git=\w+)`/.exec(readRepositoryFile("docs/guides/other-setups.md"))?.[1];
  writeFileSync(join(projects, ".npmrc"), `${setting}\n`);
  const installed = await run(projects, "npm", "install", "--prefer-offline", `git+file://${repository}`);
  expect(installed).toMatchObject({ code: 0 });
  linkPackages(projects);
}, 600_000);

// The other test files install the package from a tarball.
it("every export of the package installed from Git points to an existing file", () => {
  const installed = join(projects, "node_modules/onecount");
  const { exports } = JSON.parse(readFileSync(join(installed, "package.json"), "utf8"));
  const targets = listTargets(exports);
  expect(targets.filter((target) => !existsSync(join(installed, target)))).toEqual([]);
});

/** Copies an example, and converts its wrangler.toml to a wrangler.jsonc. */
function copyExampleAsJsonc(name: string): string {
  const project = copyExample(name, name, projects);
  const toml = join(project, "wrangler.toml");
  const text = JSON.stringify(parse(readFileSync(toml, "utf8")), undefined, 2);
  writeFileSync(join(project, "wrangler.jsonc"), `// the example ${name}\n${text.replace(/\n}$/, ",\n}")}\n`);
  rmSync(toml);
  return project;
}

it.each(BASIC_EXAMPLES)(
  "the example %s, with a wrangler.jsonc, passes `npx onecount check` and enforces its limit",
  async (name) => {
    const project = copyExampleAsJsonc(name);
    const checked = await run(project, "npx", "onecount", "check", "--strict");
    expect(checked).toMatchObject({ code: 0, stderr: "" });
    expect(checked.stdout).toMatch(/^wrangler\.jsonc: 1 rule, all right\n/);
    await expectLimits(name, project);
  },
);
