/** What the live page shows of a rule's switches, and of what they do to a client. */

import type { Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, expect, it } from "vitest";
import { type Cluster, startCluster } from "../../loadtest/cluster/cluster.ts";
import {
  closePages,
  describeInBrowser,
  expectUsable,
  itIsUsable,
  openWhole,
  PHONE,
  until,
  useBrowser,
  WIDE_DARK,
} from "./browser.ts";

const RULE = { lease: 0, grace: 0, window: "30d", algorithm: "fixed-window" };
const RULES = [
  {
    ...{ ...RULE, name: "api", match: { path: "/api" }, limit: 1_000 },
    ...{ threshold: "auto", excess_max: 0.02, lease: "auto", grace: "auto", spread: "auto" },
  },
  { ...RULE, name: "exact", match: { path: "/exact" }, limit: 20, threshold: 4, strict: 3 },
  { ...RULE, name: "plain", match: { path: "/plain" }, limit: 20, threshold: 4 },
  {
    ...{ ...RULE, name: "plans", match: { path: "/plans" }, limit: 20, threshold: 1 },
    limits: { by: "header:x-plan", pro: 100, team: 50 },
  },
];

let cluster: Cluster;
useBrowser();
beforeAll(async () => {
  cluster = await startCluster({ rules: RULES });
});
afterEach(closePages);
afterAll(() => cluster?.stop());

async function send(
  many: number,
  path: string,
  ip: string,
  more: Record<string, string> = {},
): Promise<void> {
  const headers = { "CF-Connecting-IP": ip, ...more };
  for (let sent = 0; sent < many; sent += 1)
    await (await fetch(`${cluster.pops[0]?.url}${path}`, { headers })).text();
}

/** The texts of the facts that are to be seen, by their names. */
const facts = (page: Page): Promise<Record<string, string>> =>
  page
    .locator(".facts > div:not([hidden])")
    .evaluateAll((all) =>
      Object.fromEntries(
        all.map((fact) => [fact.children[0]?.textContent ?? "", fact.children[1]?.textContent ?? ""]),
      ),
    );

async function choose(page: Page, ip: string): Promise<void> {
  // Under a rule with plans it stands there once for each.
  const client = page.getByRole("button", { name: `ip=${ip}` }).first();
  await client.focus();
  await page.keyboard.press("Enter");
  await until(page, () => document.querySelector("#fact-count")?.textContent?.includes(" of "));
}

describeInBrowser("the switches of a rule", () => {
  it("are shown beside it, and what they do where they are on", async () => {
    await send(24, "/api", "203.0.113.1");
    await send(5, "/exact", "203.0.113.2");
    await send(5, "/plain", "203.0.113.3");
    const { page, wrongs } = await openWhole(cluster.url, WIDE_DARK);
    await choose(page, "203.0.113.1");
    expect(await page.textContent("#story-switches")).toBe(
      "excess_max 0.02 · lease auto · grace 3 · spread auto",
    );
    await until(page, () => document.querySelector("#fact-threshold")?.textContent === "4");
    expect(await facts(page)).toMatchObject({ "Lent ahead": expect.stringMatching(/^\d+/), Threshold: "4" });
    await choose(page, "203.0.113.2");
    await until(page, () => document.querySelector("#story-switches")?.textContent === "strict 3");
    expect(Object.keys(await facts(page))).toEqual(["Count", "Owner", "Epoch", "Blocked", "Skew"]);
    await choose(page, "203.0.113.3");
    await until(page, () => document.querySelector("#story-switches")?.textContent === "");
    expect(Object.keys(await facts(page))).toEqual(["Count", "Owner", "Epoch", "Blocked", "Skew"]);
    const shown = await page
      .locator("#rules tr")
      .evaluateAll((rows) => rows.map((row) => [0, 2].map((cell) => row.children[cell]?.textContent)));
    expect(shown).toEqual([
      ["apilease auto · grace 3 · spread auto", "auto ≤ 4"],
      ["exactstrict 3", "1"],
      ["plain", "4"],
      ["plans", "1"],
    ]);
    expect(wrongs).toEqual([]);
  });

  it("are followed by the count under the plan that a client uses most", async () => {
    await send(1, "/plans", "203.0.113.5", { "x-plan": "pro" });
    await send(3, "/plans", "203.0.113.5", { "x-plan": "team" });
    const { page, wrongs } = await openWhole(cluster.url, WIDE_DARK);
    await choose(page, "203.0.113.5");
    await until(page, () => document.querySelector("#fact-count")?.textContent === "3 of 50");
    expect(wrongs).toEqual([]);
  });

  itIsUsable([PHONE, WIDE_DARK], async (look) => {
    await send(30, "/api", "203.0.113.4");
    const { page, wrongs } = await openWhole(cluster.url, WIDE_DARK);
    await choose(page, "203.0.113.4");
    await expectUsable({ page, wrongs }, look, "switches");
  });
});
