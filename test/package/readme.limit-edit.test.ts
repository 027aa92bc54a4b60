/** The README's Worker has the rule that new users copy, so an edit of its limit must not reset its counters. */
import { expect, it } from "vitest";
import { readReadmeSamples } from "./docs.ts";
import { createProject, getStatuses } from "./tools.ts";
import { startInWorkerd } from "./workerd.ts";

const { main, config } = readReadmeSamples();

/** Deploys the sample with this limit and the stored data of earlier deployments. Returns how many requests it allows. */
async function countAllowed(limit: number, requests: number): Promise<number> {
  // No request leaves the window, and no call to the Durable Object times out, however slow the machine is.
  const edited = main.replace("limit: 100", `limit: ${limit}`).replace('"1m"', '"1h", deadline: "10s"');
  const worker = await startInWorkerd(
    createProject("readme-edit", { "src/index.ts": edited, "wrangler.toml": config }),
  );
  try {
    const statuses = await getStatuses(requests, `${worker.url}/api/items`);
    return statuses.filter((status) => status === 200).length;
  } finally {
    await worker.stop();
  }
}

it("the README's Worker keeps its counters after an edit of its limit", async () => {
  expect(await countAllowed(100, 101)).toBe(100);
  expect(await countAllowed(110, 30)).toBe(10);
});
