/**
 * The dashboard as an on-call engineer uses it: finding limited clients, unblocking or banning them, and viewing
 * history.
 */

import { readFile } from "node:fs/promises";
import type { Locator, Page } from "playwright-core";
import { expect, it } from "vitest";
import {
  type Cluster,
  type ClusterOptions,
  LOCAL_TOKEN,
  startCluster,
} from "../../loadtest/cluster/cluster.ts";
import { callApi } from "../cluster/api-client.ts";
import { isFull } from "../length.ts";
import {
  type Appearance,
  describeInBrowser,
  findAxeViolations,
  findInaccessibleControls,
  type MonitoredPage,
  openPage,
  PHONE,
  screenshot,
  type TestCleanup,
  useBrowser,
  WIDE,
  waitUntil,
} from "./browser.ts";
import { act, getCell, getFact, getLimitedRows, goTo, search, waitForText } from "./dashboard.ts";

const [SCRAPER, ATTACKER] = ["203.0.113.9", "198.51.100.7"];
const ORDINARY = Array.from({ length: 100 }, (_, index) => `192.0.2.${1 + index}`);
/** One limit for logins and one for all pages. Their windows outlast the test. */
const RULES = {
  login: {
    match: { path: "/login", methods: ["POST"] },
    key: ["ip"],
    limit: 5,
    window: "1h",
    threshold: 2,
  },
  site: { match: { path: "/**" }, key: ["ip"], limit: 60, window: "1h", threshold: 10 },
};
const SHOWN: Readonly<Record<string, readonly [scraper: string, attacker: string]>> = {
  plain: [`ip=${SCRAPER}`, `ip=${ATTACKER}`],
  masked: ["ip=203.0.113.*", "ip=198.51.100.*"],
  hash: ["[0-9a-f]{32}", "[0-9a-f]{32}"],
};
const TEN_MINUTES = 600_000;

useBrowser();

/**
 * These tests mostly wait for periodic reports, so they run concurrently, each with its own cluster and pages.
 * On a busy machine, each can take as long as all of them together.
 */
const CONCURRENT = { concurrent: true, timeout: 400_000 };

async function startTestCluster({ onTestFinished }: TestCleanup, options: ClusterOptions): Promise<Cluster> {
  const cluster = await startCluster(options);
  onTestFinished(() => cluster.stop());
  return cluster;
}

const start = (test: TestCleanup, display: string): Promise<Cluster> =>
  startTestCluster(test, { rules: RULES, vars: { KEY_DISPLAY: display, DENIED_DETAILS: "true" } });

const openDashboard = (
  test: TestCleanup,
  { url }: Cluster,
  appearance: Appearance,
  view = "clients",
): Promise<MonitoredPage> => openPage(`${url}/#view=${view}`, appearance, test);

/** Sends one request to each of these POPs, and returns the statuses. */
const send = ({ pops }: Cluster, popNames: readonly string[], path: string, ip: string): Promise<number[]> =>
  Promise.all(
    popNames.map(async (name) => {
      const url = `${pops.find((pop) => pop.name === name)?.url}${path}`;
      const headers = { "CF-Connecting-IP": ip, "User-Agent": "<b>scraper</b>/1.0" };
      return (await fetch(url, { method: path === "/login" ? "POST" : "GET", headers })).status;
    }),
  );

const EVERYWHERE = ["LHR", "CDG", "CHI", "TYO"];

/**
 * Sends the traffic of a scraper at three POPs, a brute-force attacker at one, and 100 legitimate clients. Returns
 * the rejection counts.
 */
async function sendTraffic(
  cluster: Cluster,
): Promise<{ readonly scraper: number; readonly attacker: number }> {
  let [scraper, attacker] = [0, 0];
  const countRejected = (statuses: readonly number[]): number =>
    statuses.filter((status) => status === 429).length;
  for (let round = 0; round < 50; round += 1) {
    scraper += countRejected(await send(cluster, EVERYWHERE.slice(0, 3), "/search", SCRAPER));
    if (round % 3 === 0) {
      attacker += countRejected(await send(cluster, ["TYO"], "/login", ATTACKER));
    }
    const ordinary = [0, 1].map((one) =>
      send(cluster, [EVERYWHERE[round % 4] ?? ""], "/", ORDINARY[2 * round + one] ?? ""),
    );
    expect((await Promise.all(ordinary)).flat()).toEqual([200, 200]);
  }
  return { scraper, attacker };
}

/** The row of the client that a rule has rejected this many times. */
const getRow = (page: Page, rule: string, rejected: number): Locator =>
  getLimitedRows(page)
    .filter({ has: page.locator(`[data-column="Rule"]:text-is("${rule}")`) })
    .filter({ has: page.locator(`[data-column="Rejected"]:text-is("${rejected}")`) });

/** Waits for the result of an action. If a POP could not confirm it, the result states the longest delay. */
async function waitForResult(page: Page, text: RegExp): Promise<void> {
  const notice = page.locator("#notice");
  await waitForText(notice, text);
  const [, seconds = 0] = /the change within (\d+)/.exec((await notice.textContent()) ?? "") ?? [];
  await page.waitForTimeout(1_000 * Number(seconds));
}

describeInBrowser("an on-call engineer", CONCURRENT, () => {
  it("bans a network and lifts the ban, and the headline counts every banned row", async (test) => {
    const cluster = await start(test, "hash");
    const { page, problems } = await openDashboard(test, cluster, WIDE);
    for (let sent = 0; sent < 3; sent += 1) {
      await send(cluster, EVERYWHERE, "/login", SCRAPER);
    }
    await fetch(`${cluster.pops[0]?.url}/_onecount/v1/block`, {
      method: "POST",
      headers: { Authorization: `Bearer ${LOCAL_TOKEN}` },
      body: JSON.stringify({ rule: "site", key: "192.0.2.1", seconds: 3_600 }),
    });
    await waitForText(page.locator("#headline"), /^1 client limited, at least 1 more banned/);
    expect(await getLimitedRows(page).count()).toBe(2);

    await goTo(page, "Bans and overrides");
    await page.getByRole("button", { name: "Ban an address or network" }).click();
    const form = page.getByRole("form", { name: "Ban an address or network" });
    await form.getByLabel("IP address or range").fill("198.50.0.0/15");
    await form.locator("select").first().selectOption({ label: "Only site" });
    expect(await form.locator('[type="checkbox"]:invalid').count()).toBe(1);
    await form.getByLabel("Ban it anyway").check();
    expect(await findAxeViolations(page)).toEqual([]);
    await screenshot(page, "network-form");
    await form.locator('[type="submit"]').click();
    const row = page.locator("#bans tbody tr").filter({ hasText: "198.50.0.0/15" });
    await row.waitFor();
    await screenshot(page, "network-ban");
    expect(await send(cluster, EVERYWHERE, "/", "198.52.0.1")).toEqual([200, 200, 200, 200]);
    await test.expect
      .poll(() => send(cluster, EVERYWHERE, "/", ATTACKER), { timeout: 10_000 })
      .toEqual([429, 429, 429, 429]);
    await goTo(page, "Clients");
    const member = getLimitedRows(page)
      .filter({ hasText: "site" })
      .filter({ hasText: /LHR|CDG|CHI|TYO/ });
    await member.getByText("Banned").click();
    await waitForText(page.locator("#network-ban"), /198\.50\.0\.0\/15 is banned/);
    expect(await page.getByRole("button", { name: "Lift ban", exact: true }).count()).toBe(0);
    await act(page, "Reset counter");
    await waitForText(page.locator("#notice"), /198\.50\.0\.0\/15/);
    expect(await page.locator("#clients").getByText("Unblocked").count()).toBe(0);
    await screenshot(page, "network-clients");
    await goTo(page, "Bans and overrides");
    for (const name of [/^Remove/, /^Confirm/]) {
      await row.getByRole("button", { name }).click();
    }
    await row.waitFor({ state: "detached" });
    expect(await send(cluster, EVERYWHERE, "/", ATTACKER)).toEqual([200, 200, 200, 200]);
    expect(problems).toEqual([]);
  });

  it.for(Object.keys(SHOWN))(
    "sees who is limited and acts on it, with keys shown as %s",
    async (display, test) => {
      test.skip(!isFull && display !== "plain");
      const cluster = await start(test, display);
      const { page, problems } = await openDashboard(test, cluster, WIDE);
      await page.getByText("No clients are limited.").waitFor();
      const { scraper, attacker } = await sendTraffic(cluster);
      const [shownScraper, shownAttacker] = (SHOWN[display] ?? []).map(
        (key) => new RegExp(`^${key.replace("*", "\\*")}$`),
      );

      // Who is limited, how often, since when, and why.
      const [scraperRow, attackerRow] = [getRow(page, "site", scraper), getRow(page, "login", attacker)];
      await Promise.all([scraperRow.waitFor(), attackerRow.waitFor()]);
      expect(await getLimitedRows(page).count()).toBe(2);
      expect(await scraperRow.locator(".who").textContent()).toMatch(shownScraper ?? "");
      expect(await attackerRow.locator(".who").textContent()).toMatch(shownAttacker ?? "");
      expect(await getCell(scraperRow, "Since").textContent()).toMatch(/^\d\d:\d\d$/);
      expect((await getCell(scraperRow, "POPs").textContent())?.split(" ").toSorted()).toEqual([
        "CDG",
        "CHI",
        "LHR",
      ]);
      expect(await getCell(attackerRow, "POPs").textContent()).toBe("TYO");
      await scraperRow.locator(".who").click();
      await page.locator("#client-status").getByText(`${scraper} times`).waitFor();
      expect(await getFact(page, "Limit").textContent()).toBe("60 per hour");
      expect(await getFact(page, "Request").textContent()).toBe("GET /search");
      expect(await getFact(page, "User agent").textContent()).toBe("<b>scraper</b>/1.0");
      await screenshot(page, `on-call-${display}`, false);

      // After a reset, the client's next request is allowed at every POP.
      await act(page, "Reset counter", (form) => form.getByLabel("Your name").fill("Anna"));
      await waitForText(page.locator("#notice"), /^Reset the counter of /);
      expect(await scraperRow.count()).toBe(0);
      await waitForResult(page, /^Reset the counter of .* under site\./);
      expect(await send(cluster, EVERYWHERE, "/search", SCRAPER)).toEqual([200, 200, 200, 200]);

      // Ban the other client under its rule.
      await attackerRow.locator(".who").click();
      await act(page, "Ban", (form) => form.getByLabel("Apply to").selectOption("Only login"));
      await waitForResult(page, /^Banned .* under login\./);
      expect(await getCell(attackerRow, "Status").textContent()).toBe("Banned");
      expect(await send(cluster, EVERYWHERE, "/", ATTACKER)).toEqual([200, 200, 200, 200]);

      await search(page, ORDINARY[6] ?? "", /^192\.0\.2\.7: allowed, 1 of 60 this hour\.$/);
      await search(page, "203.0.113.99", /^203\.0\.113\.99: no recent requests/);

      // The URL is enough to see the same client again, and contains no key.
      await search(page, SCRAPER, /^203\.0\.113\.9: allowed/);
      const timeline = page.locator("#timeline");
      await timeline.getByText(`Rejected by site ${scraper} times`).waitFor();
      await timeline.getByText(/Counter reset under site by Anna \(token [0-9a-f]{8}\)/).waitFor();
      expect(page.url()).toMatch(/#view=clients&rule=site&client=[0-9a-f]{32}$/);
      expect(problems).toEqual([]);
      // The rest does not depend on how keys are shown.
      if (display !== "plain") {
        return;
      }

      // The history survives a restart of the hub that stores it.
      await cluster.fault({ kill: "hub", region: "weur" });
      await page.reload();
      await timeline.getByText(`Rejected by site ${scraper} times`).waitFor();
      await timeline.getByText(/Counter reset under site by Anna/).waitFor();
      await page.locator("#clients .is-banned .who").first().click();
      await waitForText(page.locator("#client-status"), /banned by Anna/i);

      // Ten minutes later, the chart leads back to the incident.
      await cluster.fault({ skewMs: TEN_MINUTES });
      await goTo(page, "Overview");
      await page.reload();
      await page.waitForSelector('.chart path.rejected[d^="M"]');
      const chart = page.getByRole("slider", { name: "Requests per minute" });
      for (let back = 1; back <= 20; back += 1) {
        await chart.press("ArrowLeft");
        if (
          !(await chart.getAttribute("aria-valuetext"))?.endsWith(" 0 rejected") &&
          (await scraperRow.count()) > 0
        ) {
          break;
        }
      }
      await scraperRow.waitFor();
      expect(await page.textContent("#headline")).toMatch(/^\d clients? (was|were) limited/);
      expect(Number(await page.textContent('[data-stat="Rejected"] b'))).toBeGreaterThan(0);
      await waitUntil(page, () => document.querySelector('[data-pop="LHR"] .badge:not(.is-idle)') !== null);
      expect(page.url()).toMatch(/&at=\d{4}-\d\d-\d\dT/);
      await screenshot(page, `on-call-${display}-before`);
      expect(await findAxeViolations(page)).toEqual([]);
      expect(problems).toEqual([]);
    },
  );

  it("sees the limited client on the first screen of a phone, and raises its limit", async (test) => {
    const cluster = await start(test, "plain");
    const { scraper } = await sendTraffic(cluster);
    const { page, problems } = await openDashboard(test, cluster, PHONE);
    const scraperRow = getRow(page, "site", scraper);
    await scraperRow.waitFor();
    expect(await getCell(scraperRow, "Rule").isVisible()).toBe(true);
    for (const part of await getLimitedRows(page).locator("td, button").all()) {
      const box = await part.boundingBox();
      expect(box === null || (box.x >= 0 && box.x + box.width <= 390)).toBe(true);
    }
    const { y = 0, height = 0 } = (await scraperRow.boundingBox()) ?? {};
    expect(y + height).toBeLessThan(844);
    await screenshot(page, "on-call-phone", false);
    await scraperRow.locator(".who").click();
    await waitUntil(page, () => {
      const { top = -1, bottom = Infinity } =
        document.querySelector("#client-status")?.getBoundingClientRect() ?? {};
      return top >= 0 && bottom <= innerHeight;
    });
    await act(page, "Override limit", async (form) => {
      await screenshot(page, "on-call-phone-form", false);
      expect([await findAxeViolations(page), await findInaccessibleControls(page)]).toEqual([[], []]);
      await form.getByLabel("New limit").fill("500");
    });
    await waitForResult(page, /^Set the limit of ip=203\.0\.113\.9 to 500/);
    await test.expect
      .poll(() => send(cluster, EVERYWHERE, "/search", SCRAPER), { timeout: 60_000 })
      .toEqual([200, 200, 200, 200]);
    await page.getByRole("button", { name: "Close" }).click();
    await page.locator("#clients").waitFor();
    expect(problems).toEqual([]);
  });

  it("is warned when a POP cannot reach the owners, and still sees who is rejected there", async (test) => {
    const cluster = await start(test, "plain");
    const { page, problems } = await openDashboard(test, cluster, WIDE, "overview");
    await page.waitForSelector('#status[data-kind="live"]');
    await cluster.fault({ cut: ["TYO", "owner"] });
    let denied = 0;
    const banner = page.locator("#banner");
    const isReported = async (): Promise<boolean> => {
      denied += (await send(cluster, ["TYO"], "/login", ATTACKER)).filter((status) => status === 429).length;
      return denied > 0 && (await banner.isVisible());
    };
    await test.expect.poll(isReported, { interval: 200, timeout: 60_000 }).toBe(true);
    expect(await banner.textContent()).toMatch(
      /^The Durable Objects of the rule login have been unreachable from TYO since .* Each isolate there enforces the limit of 5 per hour locally\./,
    );
    await page.waitForSelector('#status[data-kind="trouble"]');
    expect(await page.textContent('[data-stat="Health"] b')).toBe("Degraded");
    await getRow(page, "login", denied).locator(".who").click();
    await waitForText(page.locator("#client-status"), /^Rejected by login .* since/);
    await screenshot(page, "on-call-unreachable", false);
    expect(await findAxeViolations(page)).toEqual([]);
    await cluster.fault({ heal: true });
    await banner.waitFor({ state: "hidden" });
    expect(problems).toEqual([]);
  });
});

describeInBrowser("credits", CONCURRENT, () => {
  it("are shown in the client's panel, apart from its limit", async (test) => {
    const rule = { match: { path: "/**" }, limit: 5, window: "365d", algorithm: "fixed-window" };
    const cluster = await startTestCluster(test, {
      rules: { api: { ...rule, threshold: 1, deadline: "10s" } },
      vars: { KEY_DISPLAY: "plain" },
    });
    for (const [route, fields] of [
      ["top-up", { amount: 20, carryOver: true }],
      ["limit", { cost: 8 }],
    ] as const) {
      const response = await fetch(`${cluster.url}/v1/${route}`, {
        method: "POST",
        headers: { authorization: `Bearer ${LOCAL_TOKEN}` },
        body: JSON.stringify({ rule: "api", key: SCRAPER, ...fields }),
      });
      expect(response.status).toBe(200);
    }
    const { page, problems } = await openDashboard(test, cluster, WIDE, "bans");
    await search(page, SCRAPER, /: allowed, 8 of 25 /);
    await waitForText(getFact(page, "Credits"), "17 left, 3 spent in this period");
    expect(await getFact(page, "Limit").textContent()).toBe("5 per 365d");
    expect(problems).toEqual([]);
  });
});

describeInBrowser("bans and overrides", CONCURRENT, () => {
  it("are listed with their author and end, can be permanent, and can be removed", async (test) => {
    const cluster = await startTestCluster(test, {
      rules: {
        api: {
          match: { path: "/**" },
          limit: 5,
          window: "365d",
          algorithm: "fixed-window",
          threshold: 1,
          deadline: "10s",
        },
      },
      vars: { KEY_DISPLAY: "plain" },
    });
    await send(cluster, ["LHR"], "/", SCRAPER);
    const topUp = await fetch(`${cluster.url}/v1/top-up`, {
      method: "POST",
      headers: { authorization: `Bearer ${LOCAL_TOKEN}` },
      body: JSON.stringify({ rule: "api", key: `ip=${SCRAPER}`, amount: 20 }),
    });
    expect(topUp.status).toBe(200);
    const { page, problems } = await openDashboard(test, cluster, WIDE, "bans");
    await page.getByText("No bans").waitFor();
    await search(page, SCRAPER, /: allowed, 1 of 25 /);
    await waitForText(getFact(page, "Top-ups"), "+20 in this period");
    expect(await getFact(page, "Limit").textContent()).toBe("5 per 365d");
    await act(page, "Ban", async (form) => {
      await form.getByLabel("Apply to").selectOption("Only api");
      await form.getByLabel("Duration").selectOption("Forever");
      await form.getByLabel("Your name").fill("Dana");
    });
    await waitForText(page.locator("#client-status"), /^Banned by Dana since .*; the ban is permanent\.$/);
    await page.locator("#timeline").getByText("Banned permanently under api by Dana").waitFor();

    // The list comes from the API, so a colleague who opens the dashboard later sees it too.
    await page.goto(`${cluster.url}/#view=bans`);
    await page.reload();
    const row = page.locator("#bans tbody tr");
    await waitForText(row, new RegExp(`^ip=${SCRAPER}apiBannedDana.*NeverRemove$`));
    expect(await findAxeViolations(page)).toEqual([]);
    await test.expect.poll(() => send(cluster, ["TYO"], "/", SCRAPER), { timeout: 60_000 }).toEqual([429]);
    await row.getByRole("button", { name: /^Remove/ }).click();
    await row.getByRole("button", { name: /^Confirm/ }).click();
    await page.getByText("No bans").waitFor();
    await test.expect.poll(() => send(cluster, ["TYO"], "/", SCRAPER), { timeout: 60_000 }).toEqual([200]);

    // An exemption is an override with the limit "unlimited".
    await search(page, SCRAPER, /: allowed/);
    await act(page, "Reset counter", (form) =>
      form.getByLabel("Afterwards").selectOption("No limit for 1 hour"),
    );
    await waitForText(getCell(page.locator("#overrides tbody tr"), "Limit"), "No limit");
    await waitForText(getFact(page, "Limit"), "No limit");
    expect((await callApi(cluster, "GET", "/v1/overrides")).body).toMatchObject({
      overrides: [{ limit: "unlimited" }],
    });
    expect(problems).toEqual([]);
  });
});

describeInBrowser("usage", CONCURRENT, () => {
  it("is listed by customer and can be exported, also on a phone", async (test) => {
    const cluster = await startTestCluster(test, {
      rules: { api: { match: { path: "/**" }, limit: 5, window: "1h", threshold: 1, usage: true } },
      limits: { USAGE_INTERVAL: 1_000 },
    });
    const statuses = await Promise.all(
      [1, 2, 3, 4].map(() => send(cluster, EVERYWHERE.slice(0, 2), "/", SCRAPER)),
    );
    const allowed = statuses.flat().filter((status) => status === 200).length;

    // The page waits a minute before it loads the usage again.
    await test.expect
      .poll(async () => (await callApi(cluster, "GET", "/v1/usage?rule=api")).body, { timeout: 60_000 })
      .toMatchObject({ usage: [{ allowed, rejected: 8 - allowed }] });
    const { page } = await openDashboard(test, cluster, PHONE, "usage");
    await waitForText(page.locator("#usage tbody tr"), `ip=${SCRAPER}100 %${allowed}${8 - allowed}`);
    expect([await findAxeViolations(page), await findInaccessibleControls(page)]).toEqual([[], []]);
    const [download] = await Promise.all([
      page.waitForEvent("download"),
      page.getByRole("button", { name: "Export CSV" }).click(),
    ]);
    expect(download.suggestedFilename()).toMatch(/^usage-api-\d{4}-\d\d\.csv$/);
    expect(await readFile(await download.path(), "utf8")).toMatch(
      new RegExp(`\r\nip=${SCRAPER},[^,]+,${allowed},${8 - allowed}\\b`),
    );
  });
});
