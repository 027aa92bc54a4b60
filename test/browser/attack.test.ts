/**
 * The dashboard during an attack: it shows the attack's size, separates customers from bots, and lists the actions
 * taken.
 */

import type { Page } from "playwright-core";
import { afterAll, beforeAll, expect, it, type SuiteOptions } from "vitest";
import { type Cluster, startCluster } from "../../loadtest/cluster/cluster.ts";
import { getStatus } from "../cluster/wire.ts";
import { isFull } from "../length.ts";
import {
  closePages,
  describeInBrowser,
  expectUsable,
  itIsUsable,
  newContext,
  openPage,
  PHONE,
  screenshot,
  setAppearance,
  useBrowser,
  WIDE,
  WIDE_DARK,
  waitUntil,
} from "./browser.ts";
import { act, filterByRule, getCell, getLimitedRows, goTo, search, waitForText } from "./dashboard.ts";

const VIEW_TOKEN = "the read-only token of this test";
const base = { window: "1h", threshold: 1, deadline: "10s", owners: 64 };
const RULES = {
  search: { ...base, match: { path: "/search" }, key: ["ip"], limit: 1 },
  api: { ...base, match: { path: "/api" }, key: ["header:x-api-key"], limit: 10 },
  site: { ...base, match: { path: "/**" }, key: ["ip"], limit: 10_000, threshold: 100 },
};
/** A hub lists 100 clients of its region, and half of the bots are in one region. The full run exceeds that number. */
const BOTS = { plain: 2_000, hash: isFull ? 450 : 40 };
/** More concurrent requests would only queue up, and delay the reports. */
const CONCURRENCY = 16;
const SHOWN = { plain: /^header:x-api-key=acme-prod$/, hash: /^[0-9a-f]{32}$/ } as const;

/** The tests form one scenario: each continues from the state that the previous one left. */
const IN_ORDER: SuiteOptions = { shuffle: false };

useBrowser();

/** Sends one request to the POP with this index, and returns the status. */
const send = (
  { pops }: Cluster,
  pop: number,
  path: string,
  headers: Record<string, string>,
): Promise<number> =>
  getStatus(`${pops[pop % pops.length]?.url}${path}`, { "User-Agent": "node", ...headers });

/** Each bot is allowed once and rejected once. Legitimate visitors arrive in between. */
async function attack(cluster: Cluster, bots: number): Promise<void> {
  let next = 0;
  let denied = 0;
  const runBots = async (): Promise<void> => {
    while (next < bots) {
      const bot = next++;
      const headers = { "CF-Connecting-IP": `198.18.${bot & 255}.${bot >> 8}`, "User-Agent": "botnet/1" };
      await send(cluster, bot, "/search", headers);
      if ((await send(cluster, bot, "/search", headers)) === 429) {
        denied += 1;
      }
      const visitor = { "CF-Connecting-IP": `192.0.2.${bot % 200}` };
      if (bot % 20 === 0) {
        expect(await send(cluster, bot, "/", visitor)).toBe(200);
      }
    }
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, runBots));
  expect(denied).toBe(bots);
}

const sendAsCustomer = (cluster: Cluster, pop: number): Promise<number> =>
  send(cluster, pop, "/api", { "CF-Connecting-IP": "192.0.2.250", "x-api-key": "acme-prod" });

const getHeadline = (page: Page): Promise<string | null> => page.textContent("#headline");

/** Records every headline that the page shows from now on. */
async function watchHeadlines(page: Page): Promise<() => Promise<readonly string[]>> {
  await page.evaluate(() => {
    const seen: string[] = [];
    Object.assign(window, { seen });
    const heading = document.querySelector("#headline");
    const record = (): void => void seen.push(heading?.textContent ?? "");
    record();
    if (heading) {
      new MutationObserver(record).observe(heading, { subtree: true, childList: true, characterData: true });
    }
  });
  return () => page.evaluate(() => (window as unknown as { seen: string[] }).seen);
}

function defineAttackTests(display: keyof typeof BOTS): void {
  const clients = BOTS[display] + 1;
  const total = `${clients.toLocaleString("en")} clients limited`;
  let cluster: Cluster;
  let page: Page;
  let problems: readonly string[];
  /** The customer's label on the dashboard. */
  let acme = "";
  beforeAll(async () => {
    cluster = await startCluster({
      rules: RULES,
      vars: { KEY_DISPLAY: display, DENIED_DETAILS: "true", VIEW_TOKEN },
    });
    ({ page, problems } = await openPage(`${cluster.url}/#view=clients`));
    await page.getByText("No clients are limited.").waitFor();
  });
  afterAll(async () => {
    await closePages();
    await cluster?.stop();
  });

  const bots = BOTS[display].toLocaleString("en");
  const getRejected = () => getCell(getLimitedRows(page), "Rejected");

  it("shows the attack as one row, next to the customer who is rejected meanwhile", async () => {
    for (let sent = 0; sent < 10; sent += 1) {
      expect(await sendAsCustomer(cluster, sent)).toBe(200);
    }
    await attack(cluster, BOTS[display]);
    for (let sent = 0; sent < 12; sent += 1) {
      expect(await sendAsCustomer(cluster, sent)).toBe(429);
    }
    await waitUntil(
      page,
      (text) => document.querySelector("#headline")?.textContent?.startsWith(text),
      total,
    );
    const listHeadlines = await watchHeadlines(page);
    expect(await getHeadline(page)).toMatch(/ clients limited · [\d.]+ rejected\/s · nearly all by search$/);

    expect(await getLimitedRows(page).count()).toBe(2);
    const [first, second] = [getLimitedRows(page).nth(0), getLimitedRows(page).nth(1)];
    await waitForText(getCell(first, "Rejected"), "12");
    await waitForText(first.locator(".who"), SHOWN[display]);
    acme = (await first.locator(".who").textContent()) ?? "";
    expect(await getCell(first, "Rule").textContent()).toBe("api");
    expect(await getCell(first, "Since").textContent()).toMatch(/^\d\d:\d\d$/);
    expect(await getCell(first, "Usage").textContent()).toBe("Limit 10");
    expect(await second.locator(".who").textContent()).toBe(
      `${bots} similar clients · GET /search · “botnet/1”`,
    );

    // The bots were told to retry in an hour, so they stay limited through two minutes without requests.
    await cluster.fault({ skewMs: 120_000 });
    await send(cluster, 0, "/", { "CF-Connecting-IP": "192.0.2.1" });
    await waitForText(page.locator("#headline"), /· 0 rejected\/s/);
    for (const text of await listHeadlines()) {
      expect(text.startsWith(total), text).toBe(true);
    }
    expect(problems).toEqual([]);
  });

  it("counts every request and every limited client in the overview, in total and by rule", async () => {
    await goTo(page, "Overview");
    const format = (count: number): string => count.toLocaleString("en");
    const visitors = Math.ceil(BOTS[display] / 20) + 1;
    const getStat = (name: string) => page.locator(`[data-stat="${name}"] b`);
    await waitForText(getStat("Requests"), format(2 * BOTS[display] + 22 + visitors));
    await waitForText(getStat("Rejected"), format(BOTS[display] + 12));
    await waitForText(getStat("Limited clients now"), format(clients));
    await waitForText(getStat("Health"), "Healthy");
    const listColumn = (name: string) => getCell(page.locator("#rules tbody tr"), name).allTextContents();
    await expect.poll(() => listColumn("Rejected"), { timeout: 60_000 }).toEqual(["50 %", "55 %", "0 %"]);
    expect(await listColumn("Limited")).toEqual([bots, "1", "0"]);
    await goTo(page, "Clients");
  });

  it("keeps rows in place while the pointer is over them", async () => {
    const headers = { "CF-Connecting-IP": "192.0.2.251", "x-api-key": "other" };
    // A pointer that has not moved for a while no longer holds the rows.
    const point = () => getLimitedRows(page).nth(1).hover();
    for (let sent = 0; sent < 50; sent += 1) {
      if (sent % 10 === 0) {
        await point();
      }
      await send(cluster, sent, "/api", headers);
    }
    await expect
      .poll(() => point().then(() => getRejected().allTextContents()), { timeout: 60_000 })
      .toContain("40");
    expect(await getRejected().first().textContent()).toBe("12");
    await page.mouse.move(0, 0);
    await waitForText(getRejected().first(), "40");
  });

  it("sorts by a column in both directions", async () => {
    const header = page.getByRole("columnheader", { name: "Rejected" });
    for (const [direction, order] of [
      ["descending", ["40", "12", "–"]],
      ["ascending", ["12", "40", "–"]],
    ] as const) {
      await header.getByRole("button").click();
      await header.and(page.locator(`[aria-sort="${direction}"]`)).waitFor();
      expect(await getRejected().allTextContents()).toEqual(order);
    }
  });

  it("filters by a rule", async () => {
    await filterByRule(page, "api");
    await waitForText(page.locator("#headline"), /^2 clients limited .* · by api$/);
    expect(await getLimitedRows(page).count()).toBe(2);
    expect(page.url()).toContain("only=api");
    await filterByRule(page, "All rules");
    await page.locator("#clients .is-group").waitFor();
  });

  it("finds a client by the value of its key, and reports an unknown key as unknown", async () => {
    await search(page, "acme-prod", /^acme-prod: rejected by api 12 times since \d\d:\d\d/);
    await waitForText(page.locator("#client-status"), /^Rejected by api/);
    expect(await page.textContent("#panel-title")).toBe("header:x-api-key=acme-prod");
    await search(page, "acme-prdo", /^acme-prdo: no recent requests\. Check the spelling/);
  });

  it("predicts how long an unblock helps, and offers a limit that is high enough", async () => {
    let isSending = true;
    const requests = (async () => {
      for (let sent = 0; isSending; sent += 1) {
        await sendAsCustomer(cluster, sent);
        // This is a customer's request rate.
        await new Promise((resolve) => setTimeout(resolve, 200));
      }
    })();
    await getLimitedRows(page).filter({ hasText: acme }).locator(".who").click();
    await waitForText(page.locator('[data-fact="Request rate"]'), /^about [\d,]+ per hour$/);
    await page.getByRole("button", { name: "Reset counter", exact: true }).click();
    expect(await page.textContent("#forecast")).toMatch(
      /^This client sends about [\d,]+ per hour, and its limit is 10\. At this rate it is over the limit again after about \d/,
    );
    await page.getByRole("button", { name: /^Raise the limit to [\d,]+ instead$/ }).click();
    expect(Number(await page.getByLabel("New limit").inputValue())).toBeGreaterThan(10);
    await page.getByLabel("New limit").fill("40000");
    await page.getByLabel("Your name").fill("Anna");
    await page.getByRole("button", { name: "Set limit" }).click();
    await waitForText(page.locator("#notice"), /^Set the limit of .* to 40,000 under api\.$/);
    await expect.poll(() => sendAsCustomer(cluster, 0), { timeout: 60_000 }).toBe(200);
    isSending = false;
    await requests;
  });

  it("shows what was changed, by whom and until when, and whether a limit is too strict", async () => {
    await search(page, "acme-prod", /^acme-prod: allowed, \d+ of 40,000 this hour\.$/);
    await page.locator("#timeline").getByText("Limit set to 40,000 for 1 h under api by Anna").waitFor();
    await waitForText(
      page.locator("#override p"),
      /^Limit of 40,000 per hour until \d\d:\d\d, set by Anna\.$/,
    );
    await screenshot(page, `attack-${display}`, false);

    await goTo(page, "Overview");
    await filterByRule(page, "api");
    await waitForText(page.locator("#what-quota"), "10 per hour (current)");
    await waitForText(page.locator("#what-answer"), /^1 client is limited now\./);
    await filterByRule(page, "All rules");

    await goTo(page, "Bans and overrides");
    const row = page.locator("#overrides tbody tr");
    await waitForText(row, /apiAllowed40,000 per hourAnna\d\d:\d\d\d\d:\d\dRemove$/);
    await row.getByRole("button", { name: /^Remove/ }).click();
    await row.getByRole("button", { name: /^Confirm/ }).click();
    await page.getByText("No overrides").waitFor();
    await expect.poll(() => sendAsCustomer(cluster, 0), { timeout: 60_000 }).toBe(429);
    await goTo(page, "Clients");
  });

  // These tests do not depend on how keys are shown.
  it.runIf(display === "hash")(
    "shows a read-only token everything but actions, and is never stale at the start",
    async () => {
      const context = await newContext();
      await context.route("**/cluster.json", (route) => route.fulfill({ json: null }));
      await context.addInitScript(() => {
        const statuses: string[] = [];
        Object.assign(window, { statuses });
        const record = (): void => void statuses.push(document.querySelector("#status")?.textContent ?? "");
        new MutationObserver(record).observe(document, {
          subtree: true,
          childList: true,
          characterData: true,
        });
      });
      const guest = await context.newPage();
      await guest.goto(cluster.url);
      await guest.fill("#token", VIEW_TOKEN);
      await guest.keyboard.press("Enter");
      await waitForText(guest.locator("#status"), /^Live.*read-only/);
      const statuses = await guest.evaluate(() => (window as unknown as { statuses: string[] }).statuses);
      expect(statuses.filter((text) => text.startsWith("Stale"))).toEqual([]);
      const actions = guest.getByRole("button", {
        name: /^(Lift ban|Reset counter|Ban|Override|Remove|Revert|Change a rule)/,
      });
      await guest.locator("#clients tr:not(.is-group) .who").first().click();
      await waitForText(guest.locator("#client-status"), /^Rejected/);
      expect(await actions.count()).toBe(0);
      await guest.locator("#clients .is-group .who").click();
      await waitForText(guest.locator("#panel-title"), /similar clients/);
      expect(await actions.count()).toBe(0);
      await context.close();
    },
  );

  it.runIf(display === "hash")(
    "shows an earlier minute, and returns to the present with a click",
    async () => {
      await goTo(page, "Overview");
      await page.getByRole("slider", { name: "Requests per minute" }).press("ArrowLeft");
      await page.getByText(/^Showing \d\d:\d\d to \d\d:\d\d\.$/).waitFor();
      await page.waitForSelector('#status[data-kind="past"]');
      await page.getByRole("button", { name: "Back to live" }).click();
      await page.waitForSelector('#status[data-kind="live"]');
      expect(page.url()).not.toContain("at=");
    },
  );

  itIsUsable([WIDE_DARK, PHONE], async (appearance) => {
    for (const view of ["Overview", "Clients"] as const) {
      await goTo(page, view);
      await expectUsable({ page, problems }, appearance, `attack-${display}-${view}`);
    }
  });

  it.runIf(display === "hash")(
    "bans a group after stating its size, shows that at once, lifts the bans, and resets the counters",
    async () => {
      await setAppearance(page, WIDE);
      await goTo(page, "Clients");
      const group = page.locator("#clients .is-group");
      await group.locator(".who").click();
      await page.getByText("All of these clients are new, which suggests an attack.").waitFor();
      await act(page, "Ban all", async (form) => {
        expect(await form.getByRole("heading").textContent()).toBe(`Ban ${bots} clients`);
        await form.getByLabel("Your name").fill("Anna");
      });
      await waitForText(page.locator("#notice"), `Banned ${bots} of ${bots} clients under search.`);
      expect(await getCell(group, "Status").textContent()).toMatch(/banned$/i);
      await waitForText(getCell(group, "Status"), "Banned");

      // A shorter ban changes nothing.
      await act(page, "Ban all", (form) => form.getByLabel("Duration").selectOption({ index: 0 }));
      await waitForText(
        page.locator("#notice"),
        new RegExp(
          `^Banned 0 of ${bots} clients under search. A longer ban stays in force for ${bots} clients`,
        ),
      );

      await goTo(page, "Bans and overrides");
      const rows = page.locator("#bans tbody tr");
      await waitForText(rows, new RegExp(`^${bots} similar clients · GET /search · “botnet/1”searchAnna`));
      expect(await rows.count()).toBe(1);
      await expectUsable({ page, problems }, PHONE, "attack-bans");
      await setAppearance(page, WIDE);
      await rows.getByRole("button", { name: /^Remove/ }).click();
      await rows.getByRole("button", { name: /^Confirm/ }).click();
      await waitForText(
        page.locator("#notice"),
        `Lifted the ban of ${bots} of ${bots} clients under search.`,
      );
      await page.getByText("No bans").waitFor();
      await goTo(page, "Clients");
      // The bots keep their counters, so they are still over the limit.
      await waitForText(getCell(group, "Status"), /^Over/);
      await group.locator(".who").click();
      await act(page, "Ban all");
      await act(page, "Reset counters");
      await waitForText(
        page.locator("#notice"),
        `Reset the counter of ${bots} of ${bots} clients under search.`,
      );

      // The bans have outlasted the reset.
      await goTo(page, "Bans and overrides");
      await waitForText(rows, new RegExp(`^${bots} similar clients`));
      await goTo(page, "Clients");
      await group.locator(".who").click();
      await act(page, "Lift bans");
      await group.waitFor({ state: "detached" });
    },
  );
}

describeInBrowser("an attack, with keys shown as hashes", IN_ORDER, () => defineAttackTests("hash"));
describeInBrowser("an attack, with keys shown in plain text", { ...IN_ORDER, skip: !isFull }, () =>
  defineAttackTests("plain"),
);
