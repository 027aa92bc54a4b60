/** Runs the Workers that the README and the task guides show, and checks what the text says about them. */
import { expect, it, onTestFinished } from "vitest";
import { findSectionBlocks, README, readRepositoryFile } from "./docs.ts";
import { buildConfig, createProject, getStatuses } from "./tools.ts";
import { startInWorkerd } from "./workerd.ts";

/** Starts a project, and returns its URL. */
async function start(name: string, files: Readonly<Record<string, string>>): Promise<string> {
  const worker = await startInWorkerd(createProject(`guides/${name}`, files));
  onTestFinished(worker.stop);
  return worker.url;
}

/**
 * Starts the first sample of a guide's section.
 * @param edit changes the sample, for example to fill in a placeholder
 */
function startSample(guide: string, heading: string, edit = (code: string) => code): Promise<string> {
  const [sample] = findSectionBlocks(readRepositoryFile(`docs/guides/${guide}.md`), heading);
  // No window ends during a test, however slow the machine is.
  const code = edit(sample?.code ?? "").replaceAll(/window: "(?:1m|day|month)"/g, 'window: "1d"');
  const name = heading.toLowerCase().replaceAll(/\W+/g, "-");
  return start(name, { "src/index.ts": code, "wrangler.jsonc": buildConfig(name, {}) });
}

const repeat = (count: number, status: number): number[] => Array(count).fill(status);

it("the README's Worker allows 100 requests to the API, and does not limit other paths", async () => {
  const [code, config] = findSectionBlocks(`\n## top\n${README}`, "top").slice(-2);
  const url = await start("readme", {
    "src/index.ts": code?.code ?? "",
    "wrangler.toml": config?.code.replace('"1m"', '"1h"') ?? "",
  });
  expect(await getStatuses(102, `${url}/api/items`)).toEqual([...repeat(100, 200), 429, 429]);
  expect(await getStatuses(1, url)).toEqual([200]);
});

it.each([
  ["Hono", "/api/items"],
  ["itty-router", "/api/items"],
  ["Class Workers", "/"],
])("the sample for %s enforces its limit", async (heading, path) => {
  const url = await startSample("frameworks", heading, (code) => code.replace("limit: 100", "limit: 3"));
  expect(await getStatuses(5, url + path)).toEqual([200, 200, 200, 429, 429]);
});
