/** The tables of clients, bans and overrides, in a dashboard that opens after the requests. */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { RateLimiterClient } from "../../client/index.ts";
import { buildOnce } from "../../loadtest/cluster/build-cache.ts";
import { buildPage, createPageFilesPlugin } from "../../scripts/page.ts";
import { runWorkers, type Workers } from "../cluster/workers.ts";
import {
  closePages,
  describeInBrowser,
  expectUsable,
  type MonitoredPage,
  openPage,
  PHONE,
  screenshot,
  setAppearance,
  useBrowser,
  WIDE,
} from "./browser.ts";
import { getCell, getClientRows, goTo, waitForText } from "./dashboard.ts";

const TOKEN = "correct horse battery staple";
const quotePath = (path: string): string => JSON.stringify(join(import.meta.dirname, "../..", path));
const CODE = `
import { createLimiter } from ${quotePath("presets/library.ts")};
import { dashboard } from ${quotePath("plugins/dashboard/index.ts")};
export { KeyOwner, RegionHub } from ${quotePath("presets/library.ts")};
const rules = { api: { match: false, limit: 50, window: "1h", deadline: "10s" } };
const limiter = createLimiter({ rules, plugins: [dashboard] });
export default limiter.protect(async ({ url }) =>
  Response.json(url.endsWith("/call") && (await limiter.limit("api", "ann", { cost: 27, limit: 30 }))),
);`;

let workers: Workers;
let opened: MonitoredPage;
useBrowser();
beforeAll(async () => {
  const folder = await mkdtemp(join(tmpdir(), "onecount-page-"));
  await buildOnce(folder, "page", () => buildPage(folder));
  const variables = {
    ADMIN_TOKEN: TOKEN,
    KEY_SECRET: "the key secret of this test, which is long",
    KEY_DISPLAY: "plain",
  };
  workers = await runWorkers(
    { app: { code: CODE, variables } },
    { plugins: [createPageFilesPlugin(folder)] },
  );
  await rm(folder, { recursive: true });
  const client = new RateLimiterClient({
    url: `${workers.urls.app}/_onecount`,
    token: TOKEN,
    timeoutMs: 60_000,
  });
  // The second call is rejected while some quota remains, so the owner announces no block.
  for (let sent = 0; sent < 2; sent += 1) {
    await client.limit({ rule: "api", key: "bob", cost: 30 });
  }
  expect(await client.block("api", "eve", 7 * 86_400)).toMatchObject({ kind: "done" });
  await client.override("api", "acme", 50_000, 7 * 86_400);
  opened = await openPage(`${workers.urls.app}/_onecount/live/`);
  await opened.page.fill("#token", TOKEN);
  await opened.page.keyboard.press("Enter");
});
afterAll(closePages);
afterAll(() => workers?.stop());

describeInBrowser("the dashboard's tables", () => {
  it("show the limit that a call passed, and the wait after a rejection", async () => {
    const { page } = opened;
    await setAppearance(page, WIDE);
    await goTo(page, "Clients");
    await (await fetch(`${workers.urls.app}/call`)).text();
    await waitForText(getCell(getClientRows(page).filter({ hasText: "key=ann" }), "Usage"), "27 / 30");
    await waitForText(getCell(getClientRows(page).filter({ hasText: "key=bob" }), "Retry in"), /\d/);
    await goTo(page, "Overview");
    await screenshot(page, "tables-overview");
  });

  it.each([
    ["clients", "Overview"],
    ["bans", "Bans and overrides"],
    ["overrides", "Bans and overrides"],
  ] as const)("align the headings of the %s with their values on a phone", async (id, view) => {
    const { page } = opened;
    await goTo(page, view);
    await page.locator(`#${id} tbody tr`).first().waitFor();
    await expectUsable(opened, PHONE, `tables-${id}`);
    const [headings, ...rows] = await page
      .locator(`#${id} tr`)
      .evaluateAll((all) =>
        all.map((row) =>
          Array.from(row.children, (cell) =>
            Math.round(cell.getBoundingClientRect()[cell.matches(".number") ? "right" : "left"]),
          ),
        ),
      );
    expect(rows).toEqual(rows.map(() => headings));
  });
});
