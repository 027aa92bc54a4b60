/** Runs the commands of the README and of the repository's proxy Worker in a fresh copy of the repository. */

import { appendFileSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import { isFull } from "../length.ts";
import { findFreePorts } from "../ports.ts";
import { type Block, findSectionBlocks, README } from "./docs.ts";
import { bash, SHELLS, type Shell } from "./shells.ts";
import { copyInstalledRepository, getStatuses, ROOT, run, startDevServer, startServer } from "./tools.ts";

const folder = mkdtempSync(join(tmpdir(), "onecount-readme-"));
const repository = join(folder, "clone with spaces");
beforeAll(() => copyInstalledRepository(repository));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const code = (block: Block | undefined): string => block?.code ?? "";
const lines = (block: Block | undefined): readonly string[] => code(block).trim().split("\n");
const languages = (blocks: readonly Block[]): readonly string[] => blocks.map(({ language }) => language);

/** Runs a shell script that must succeed, and returns its output. */
async function runScript(cwd: string, script: string, shell: Shell = bash): Promise<string> {
  const result = await run(cwd, ...shell(script));
  expect(result).toMatchObject({ code: 0 });
  return result.stdout.trim();
}

it.for(SHELLS)("in $name, the README's demo responds as shown", async ({ shell, isInstalled }, { skip }) => {
  skip(!isInstalled, "this shell is not installed");
  const blocks = findSectionBlocks(README, "Run the demo");
  expect(languages(blocks)).toEqual(["sh", "text"]);
  const [loop, expected] = blocks;
  const [opening] = README.split("\n## ");
  expect(opening).toContain("```sh\nnpm ci && npm start\nnpm ci && npm test\n```");

  const port = await findFreePorts(5);
  const cluster = await startServer(repository, ...shell(`npm start -- --port ${port}`));
  onTestFinished(cluster.stop);
  const script = code(loop)
    .replace(":8788/", `:${port + 1}/`)
    .replace(":8791/", `:${port + 4}/`);
  expect((await runScript(folder, script, shell)).replace(" \n", "\n")).toBe(code(expected).trim());
});

it.runIf(isFull)("`npm test` runs in a copy without history or builds", async () => {
  const tested = await run(
    repository,
    "npm",
    "test",
    "--",
    "--project",
    "unit",
    "test/unit/shared/time.test.ts",
  );
  expect(tested).toMatchObject({ code: 0, stdout: expect.stringMatching(/Test Files +1 passed/) });
});

it("the documentation and the CLI's help show no `npx onecount` command that could download a package from the registry", async () => {
  const paths = ["README.md", "docs"];
  const found = await run(ROOT, "grep", "-rnE", "npx (--no |-y |--yes )?onecount", ...paths, "cli/main.ts");
  expect(found).toMatchObject({ code: 1, stdout: "", stderr: "" });
});

it("the repository's proxy Worker applies an added rule, and serves the OpenAPI document", async () => {
  const rule = '[vars.RULES.search]\nmatch = { path = "/search" }\nlimit = 10\nwindow = "10m"\n';
  appendFileSync(join(repository, "wrangler.toml"), `\n${rule}`);
  const token = "a-token-that-is-long-enough-0123456789";
  appendFileSync(join(repository, ".dev.vars"), `\nVIEW_TOKEN=${token}\n`);
  await runScript(repository, "npm run check-rules");
  const { url, stop } = await startDevServer(repository, "npm", "run", "dev", "--");
  onTestFinished(stop);
  expect(await getStatuses(12, `${url}/search`)).toEqual([...Array(10).fill(200), 429, 429]);
  const rejected = await fetch(`${url}/search`);
  expect(rejected.headers.get("RateLimit-Policy")).toBe('"site";q=300;w=60, "search";q=10;w=600');
  // The aliases in wrangler.toml make the Worker read this document from its static assets.
  const headers = { Authorization: `Bearer ${token}` };
  expect(await (await fetch(`${url}/_onecount/v1/openapi.json`, { headers })).json()).toEqual(
    JSON.parse(readFileSync(join(ROOT, "schema/openapi.json"), "utf8")),
  );
});

it("replaying examples/traffic prints the figures that its README shows", async () => {
  const page = readFileSync(join(repository, "examples/traffic/README.md"), "utf8");
  const [replay, expected] = findSectionBlocks(`\n## here\n${page}`, "here");
  const printed = (await runScript(repository, code(replay))).split("\n");
  expect(printed).toEqual(expect.arrayContaining(lines(expected).filter((line) => line !== "")));
});
