/** Runs the manual's recipe for a trap unchanged. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { ROOT } from "../../../scripts/entries.ts";
import { findCodeBlocks } from "../../../scripts/markdown.ts";
import { sumCounts } from "../../../simulation/virtual-platform/meter.ts";
import { deploy, MINUTE, SECOND } from "../support/deployment.ts";
import { getAddress, range } from "../support/trap.ts";

const TRAP = "/xmlrpc.php";
const page = readFileSync(join(ROOT, "docs/guides/recipes.md"), "utf8");
const program = findCodeBlocks(page).find(({ code }) => code.includes(TRAP))?.code;

it.each([
  ["a scanner", "POST", {}, 429],
  ["an image, a link or a crawler", "GET", {}, 200],
  ["another site's form", "POST", { Origin: "https://other.example" }, 200],
  ["a form in a sandboxed frame", "POST", { Origin: "null" }, 200],
  ["a browser that hides its origin", "POST", { "Sec-Fetch-Site": "cross-site" }, 200],
])("bans only scanners: %s", async (_, method, headers, status) => {
  const site = await deploy({ program });
  await site.startIsolate().fetch(TRAP, { method, headers });
  await site.advance(2 * SECOND);
  expect((await site.startIsolate("NRT").fetch("/")).status).toBe(status);
});

it("lets one client use only one of the day's bans", async () => {
  const site = await deploy({ program });
  const pops = site.startIsolates(2);
  await Promise.all(pops.flatMap((pop) => range(0, 20).map(() => pop.fetch(TRAP, { method: "POST" }))));
  expect(site.network.calls({ method: "commandNetworks" })).toHaveLength(1);
});

it("costs what the manual says", async () => {
  const site = await deploy({ program });
  const pop = site.startIsolate();
  for (const bot of range(0, 11)) {
    if (bot === 1) {
      site.platform.takeMeter();
    }
    await pop.fetch(TRAP, { method: "POST", ip: getAddress(bot) });
    await site.advance(MINUTE);
  }
  const { calls, connections, alarmsFired, rowsWritten } = sumCounts(
    Object.values(site.platform.takeMeter()),
  );
  expect((calls + connections + alarmsFired) / 10).toBeLessThanOrEqual(15);
  expect(rowsWritten / 10).toBeLessThanOrEqual(15);
});
