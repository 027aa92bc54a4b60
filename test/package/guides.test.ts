/** Runs the Workers that the README and the task guides show, and checks what the text says about them. */
import { expect, it, onTestFinished } from "vitest";
import { ADD_LIMITS, findSectionBlocks, readReadmeSamples, readRepositoryFile } from "./docs.ts";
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
  const { main, config } = readReadmeSamples();
  const url = await start("readme", {
    "src/index.ts": main.replace('"1m"', '"1h"'),
    "wrangler.toml": config,
  });
  expect(await getStatuses(102, `${url}/api/items`)).toEqual([...repeat(100, 200), 429, 429]);
  expect(await getStatuses(1, url)).toEqual([200]);
});

it("the README's call rejects the fourth message with its own response", async () => {
  const { call, config } = readReadmeSamples();
  const main = `${call}\nexport { KeyOwner } from "onecount/core";\nexport default { fetch: contact };`;
  const url = await start("readme-call", { "src/index.ts": main, "wrangler.toml": config });

  expect(await getStatuses(4, url)).toEqual([200, 200, 200, 429]);
  expect(await (await fetch(url)).json()).toEqual({
    error: "Too many messages",
    retryAfter: expect.any(Number),
  });
});

it.each([
  { index: 0, path: "/contact", limit: 3, error: "Too many messages" },
  { index: 1, path: "/api/items", limit: 100, error: "Slow down" },
])(
  '"Add your limits" rejects $path with its own body, and with the headers',
  async ({ index, path, limit, error }) => {
    const [declaration] = findSectionBlocks(ADD_LIMITS, "1. Set up");
    const sample = findSectionBlocks(ADD_LIMITS, "2. Call the limiter")[index];
    const config = { name: "app", main: "src/index.ts", compatibility_date: "2026-12-01" };
    const url = await start(`add-limits-${index}`, {
      "src/index.ts": sample?.code.replace('"1m"', '"1h"') ?? "",
      "wrangler.jsonc": JSON.stringify({ ...config, ...JSON.parse(declaration?.code ?? "") }),
    });
    expect(await getStatuses(limit, url + path, { method: "POST" })).toEqual(repeat(limit, 200));

    const rejected = await fetch(url + path, { method: "POST" });
    expect(rejected.status).toBe(429);
    expect(await rejected.json()).toMatchObject({ error });
    expect(Object.fromEntries(rejected.headers)).toMatchObject({
      "retry-after": expect.stringMatching(/^[1-9]\d*$/),
      "x-ratelimit-limit": String(limit),
      "x-ratelimit-remaining": "0",
    });
  },
);

it.each([
  ["Hono", "/api/items"],
  ["itty-router", "/api/items"],
  ["Class Workers", "/"],
])("the sample for %s enforces its limit", async (heading, path) => {
  const url = await startSample("frameworks", heading, (code) => code.replace("limit: 100", "limit: 3"));
  expect(await getStatuses(5, url + path)).toEqual([200, 200, 200, 429, 429]);
});
