/** How the dashboard shows a rule's settings, and their effects on a client. */

import type { Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, expect, it } from "vitest";
import { type Cluster, startCluster } from "../../loadtest/cluster/cluster.ts";
import {
  closePages,
  describeInBrowser,
  expectUsable,
  itIsUsable,
  openPage,
  PHONE,
  useBrowser,
  WIDE_DARK,
} from "./browser.ts";
import { filterByRule, getFact, goTo, waitForText } from "./dashboard.ts";

const RULE = { lease: 0, grace: 0, window: "30d", algorithm: "fixed-window", deadline: "10s" };
const RULES = {
  api: {
    ...RULE,
    match: { path: "/api" },
    limit: 1_000,
    threshold: "auto",
    excess_max: 0.02,
    lease: "auto",
    grace: "auto",
    spread: "off",
  },
  exact: { ...RULE, match: { path: "/exact" }, limit: 20, exact: true },
  plain: { ...RULE, match: { path: "/plain" }, limit: 20, threshold: 4 },
  plans: {
    ...RULE,
    match: { path: "/plans/*" },
    limit: 20,
    threshold: 1,
    // Plans by path have separate counters.
    limits: { by: "path", "/plans/pro": 100, "/plans/team": 50 },
  },
};

let cluster: Cluster;
useBrowser();
beforeAll(async () => {
  cluster = await startCluster({ rules: RULES });
});
afterEach(closePages);
afterAll(() => cluster?.stop());

async function send(count: number, path: string, ip: string): Promise<void> {
  const headers = { "CF-Connecting-IP": ip };
  for (let sent = 0; sent < count; sent += 1) {
    await (await fetch(`${cluster.pops[0]?.url}${path}`, { headers })).text();
  }
}

const listCounterFacts = (page: Page): Promise<string[]> =>
  page.locator("#panel details dt").allTextContents();
const openClients = () => openPage(`${cluster.url}/#view=clients`, WIDE_DARK);

/** Opens a client with the keyboard. */
async function selectClient(page: Page, ip: string): Promise<void> {
  // Under a rule with plans, the client has a row for each plan.
  await page
    .getByRole("button", { name: `ip=${ip}` })
    .first()
    .press("Enter");
  await waitForText(page.locator("#panel-title"), `ip=${ip}`);
  await waitForText(page.locator("#client-status"), / of /);
  await page.locator("#panel summary").press("Enter");
}

describeInBrowser("the settings of a rule", () => {
  it("are shown for the selected rule, and their effects only for the rules that have them", async () => {
    await send(24, "/api", "203.0.113.1");
    await send(5, "/exact", "203.0.113.2");
    await send(5, "/plain", "203.0.113.3");
    const { page, problems } = await openClients();
    await selectClient(page, "203.0.113.1");
    await waitForText(getFact(page, "Rule settings"), "excess_max 0.02 · lease auto · grace 3 · spread off");
    await waitForText(getFact(page, "Threshold"), "4");
    expect(await getFact(page, "Leased").textContent()).toMatch(/^\d+/);
    const basics = ["Owner", "Epoch", "Blocked", "Block propagation"];
    await selectClient(page, "203.0.113.2");
    expect(await listCounterFacts(page)).toEqual(basics);
    await selectClient(page, "203.0.113.3");
    expect(await listCounterFacts(page)).toEqual(basics);
    await goTo(page, "Overview");
    expect(await page.locator("main").textContent()).not.toMatch(/threshold|lease auto|No measurements/i);
    for (const [name, settings] of [
      ["api", "threshold auto ≤ 4 · excess_max 0.02 · lease auto · grace 3 · spread off"],
      ["exact", "threshold 1"],
      ["plain", "threshold 4"],
    ] as const) {
      await filterByRule(page, name);
      await waitForText(page.locator("#rule-settings"), `Settings: ${settings}`);
    }
    expect(problems).toEqual([]);
  });

  it("include plans, of which the panel shows the one that a client uses most", async () => {
    await send(1, "/plans/pro", "203.0.113.5");
    await send(3, "/plans/team", "203.0.113.5");
    const { page, problems } = await openClients();
    await selectClient(page, "203.0.113.5");
    await waitForText(getFact(page, "Usage"), "3 of 50");
    expect(problems).toEqual([]);
  });

  itIsUsable([PHONE, WIDE_DARK], async (appearance) => {
    await send(30, "/api", "203.0.113.4");
    const { page, problems } = await openClients();
    await selectClient(page, "203.0.113.4");
    await expectUsable({ page, problems }, appearance, "rule-settings");
  });
});
