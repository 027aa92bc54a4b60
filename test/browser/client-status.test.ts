/**
 * The table, the search and the side panel agree with each other and with the client's next request, with hashed keys.
 * `test/virtual/monitoring/client-status.test.ts` has more cases, without a browser.
 */
import type { Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest";
import { closePages, describeInBrowser, openPage, screenshot, useBrowser } from "./browser.ts";
import { act, getCell, getClientRows, getFact, goTo, search, waitForText } from "./dashboard.ts";
import { type DeployedWorker, startDeployedWorker, toSpecifier } from "./deployed-worker.ts";

const TOKEN = "correct horse battery staple";
const OFFICE = "192.0.2.9";

/** Each test has its own rule, so that it can change the rule and filter the table. */
const SHOP = `
import { createLimiter } from ${toSpecifier("presets/library.ts")};
import { dashboard } from ${toSpecifier("plugins/dashboard/index.ts")};
import { usage } from ${toSpecifier("plugins/usage/index.ts")};
export { KeyOwner, RegionHub } from ${toSpecifier("presets/library.ts")};
const quota = { key: ["header:x-api-key"], limit: 3, limits: { by: "header:x-plan", pro: 12 }, window: "month" };
const hourly = { limit: 30, window: "1h" };
const rules = {
  api: quota,
  topped: quota,
  reasons: quota,
  burst: quota,
  raised: quota,
  lowered: quota,
  overrides: quota,
  reset: quota,
  billed: { ...quota, usage: true },
  web: { ...hourly, allow: ["${OFFICE}"] },
  address: hourly,
  network: hourly,
  imported: hourly,
  searched: hourly,
  lifted: hourly,
  covered: hourly,
  strict: { limit: 5, window: "1h", block_for: "1h" },
  login: { limit: 5, window: "4s", block_for: "8s" },
};
const limiter = createLimiter({
  rules: Object.fromEntries(
    Object.entries(rules).map(([name, rule]) => [name, { ...rule, match: { path: "/" + name }, deadline: "10s" }]),
  ),
  plugins: [dashboard, usage],
});
export default limiter.protect(() => new Response("ok"));`;

let worker: DeployedWorker;

/** Sends requests, and returns the status of the last one. The client is an IP address, or a customer on the plan `pro`. */
async function send(rule: string, client: string, count = 1): Promise<number> {
  const isAddress = /^[\d.]+$/.test(client);
  const headers = isAddress ? { "CF-Connecting-IP": client } : { "x-api-key": client, "x-plan": "pro" };
  let status = 0;
  for (let sent = 0; sent < count; sent += 1) {
    const response = await fetch(`${worker.url}/${rule}`, { headers });
    await response.text();
    status = response.status;
  }
  return status;
}

async function callApi(route: string, body: object): Promise<void> {
  const response = await fetch(`${worker.url}/_onecount/v1/${route}`, {
    method: "POST",
    headers: { Authorization: `Bearer ${TOKEN}` },
    body: JSON.stringify(body),
  });
  expect(response.status, await response.text()).toBe(200);
}

const changePlan = (rule: string, fields: object): Promise<void> =>
  callApi(`rules/${rule}`, { plan: "pro", confirm: true, ...fields });

async function openClients(rule: string) {
  const { page, problems } = await openPage(`${worker.url}/_onecount/live/`);
  await page.fill("#token", TOKEN);
  await page.keyboard.press("Enter");
  await goTo(page, "Clients");
  await page.getByLabel("Filter by rule").selectOption({ label: rule });
  return { page, problems };
}

const getRowStatus = (page: Page) => getCell(getClientRows(page).first(), "Status");

/** Waits until the first row, the panel and the search result all show this status. */
async function expectStatus(page: Page, label: RegExp, sentence: RegExp): Promise<void> {
  await waitForText(page.locator("#client-status"), new RegExp(`^${sentence.source}`, "i"));
  await waitForText(getRowStatus(page), label);
  await waitForText(page.locator("#panel .subtitle .pill"), label);
  await waitForText(page.locator("#find-answer"), new RegExp(`: ${sentence.source}`));
}

const REJECTED = [/^(At|Over) the limit$/, /(limited|rejected) by/] as const;

useBrowser();
afterEach(closePages);

describeInBrowser("the status of a client", { timeout: 180_000 }, () => {
  beforeAll(async () => {
    worker = await startDeployedWorker(TOKEN, { RULES: {}, KEY_DISPLAY: "hash" }, undefined, false, SHOP);
  });
  afterAll(() => worker?.stop());

  it("follows a top-up, a ban, its lift, a reset and an override in the search result", async () => {
    const { page, problems } = await openClients("api");
    await send("api", "acme", 13);
    await search(page, "acme", /: (rejected|limited) by api/);

    await callApi("top-up", { rule: "api", key: "acme", amount: 20 });
    await waitForText(page.locator("#find-answer"), /^acme: allowed, 12 of 32 this month/);
    expect(await send("api", "acme")).toBe(200);

    await act(page, "Ban");
    await expectStatus(page, /^Banned$/, /.*banned by/);
    await act(page, "Lift ban");
    await expectStatus(page, /^Allowed$/, /allowed, 13 of 32/);

    await act(page, "Reset counter");
    await page.getByRole("button", { name: "Close" }).click();
    await waitForText(page.locator("#find-answer"), /^acme: not limited, 0 of/);
    await callApi("override", { rule: "api", key: "acme", limit: 500, seconds: 600 });
    await waitForText(page.locator("#find-answer"), /^acme: not limited, 0 of 5\d\d/);
    expect(problems).toEqual([]);
  });

  it("follows a top-up in the panel", async () => {
    const { page, problems } = await openClients("topped");
    await send("topped", "wayne", 13);
    await search(page, "wayne", /: (rejected|limited) by topped/);

    await act(page, "Top up", async (form) => {
      await form.getByLabel("Amount").fill("20");
      await screenshot(page, "status-top-up");
    });
    await expectStatus(page, /^Allowed$/, /allowed, 12 of 32 this month/);
    await waitForText(getFact(page, "Top-ups"), "+20 in this period");
    expect([await send("topped", "wayne"), problems]).toEqual([200, []]);
  });

  it("includes the reason of a ban", async () => {
    const { page } = await openClients("reasons");
    await send("reasons", "tyrell");
    await search(page, "tyrell", /: allowed/);

    await act(page, "Ban", (form) => form.getByLabel("Reason").fill("<b>chargeback</b>"));
    await waitForText(page.locator("#panel"), /Reason for the ban: <b>chargeback<\/b>/);
    await screenshot(page, "status-banned");
  });

  it("does not project a burst onto a whole month", async () => {
    const { page } = await openClients("burst");
    await send("burst", "cyberdyne", 13);
    await search(page, "cyberdyne", /: (rejected|limited) by burst/);
    await getFact(page, "Rejected at").waitFor();
    expect(await page.textContent("#panel")).not.toMatch(/about [\d,]+ per month/);
  });

  it("closes the previous client's panel after a search without a match", async () => {
    const { page } = await openClients("api");
    await send("api", "globex");
    await search(page, "globex", /: allowed/);
    await page.locator("#panel").waitFor();
    await search(page, "globxe", /: no recent requests/);
    expect(await page.locator("#panel").count()).toBe(0);
  });

  it("follows a plan that is raised for a customer at its limit, and the end of that change", async () => {
    const { page, problems } = await openClients("raised");
    await send("raised", "initech", 13);
    await search(page, "initech", /: (rejected|limited) by raised/);

    await changePlan("raised", { limit: 20, seconds: 600 });
    await expectStatus(page, /^Allowed$/, /allowed, 12 of 20/);
    expect(await send("raised", "initech")).toBe(200);

    await changePlan("raised", { seconds: 0 });
    await expectStatus(page, ...REJECTED);
    expect([await send("raised", "initech"), problems]).toEqual([429, []]);
  });

  it("follows a plan that is lowered below a customer's usage, and the end of that change", async () => {
    const { page, problems } = await openClients("lowered");
    await send("lowered", "soylent", 9);
    await search(page, "soylent", /: allowed/);

    await changePlan("lowered", { limit: 6, seconds: 600 });
    await expectStatus(page, ...REJECTED);
    await waitForText(getFact(page, "Usage"), "9 of 6");
    expect(await send("lowered", "soylent")).toBe(429);

    await changePlan("lowered", { seconds: 0 });
    await expectStatus(page, /^Allowed$/, /allowed, 9 of 12/);
    expect([await send("lowered", "soylent"), problems]).toEqual([200, []]);
  });

  it("does not call a rejected client unblocked after a change of its override", async () => {
    const { page } = await openClients("overrides");
    await callApi("override", { rule: "overrides", key: "umbrella", limit: 14, seconds: 600 });
    await send("overrides", "umbrella", 15);
    await search(page, "umbrella", /: (rejected|limited) by overrides/);

    await page.getByRole("button", { name: "Remove the override" }).click();
    await page.getByRole("button", { name: "Confirm removal" }).click();
    await waitForText(page.locator("#timeline"), /Override removed under overrides by token/);
    await waitForText(getFact(page, "Usage"), "14 of 12");
    expect(await getRowStatus(page).textContent()).toMatch(REJECTED[0]);
    await expectStatus(page, ...REJECTED);
    expect(await send("overrides", "umbrella")).toBe(429);
  });

  it("does not call a client unblocked that has used up its quota again after a reset", async () => {
    const { page } = await openClients("reset");
    await send("reset", "wonka", 13);
    await search(page, "wonka", /: (rejected|limited) by reset/);

    await act(page, "Reset counter");
    await waitForText(getFact(page, "Usage"), "0 of 12");
    expect(await send("reset", "wonka", 12)).toBe(200);
    await waitForText(getFact(page, "Usage"), "12 of 12");
    await waitForText(getRowStatus(page), REJECTED[0]);
    await expectStatus(page, ...REJECTED);
    expect(await send("reset", "wonka")).toBe(429);
  });

  it.each([
    ["its address", "address", "198.51.101.7", "block", { key: "198.51.101.7", seconds: 600 }],
    ["its network", "network", "198.51.102.7", "block", { key: "198.51.102.0/24", seconds: 600 }],
    [
      "its network by an import",
      "imported",
      "198.51.103.7",
      "import",
      { key: "198.51.103.0/24", until: "forever" },
    ],
  ])("shows a site-wide ban of %s before the client's next request", async (_, rule, ip, route, fields) => {
    const { page, problems } = await openClients(rule);
    await send(rule, ip, 3);
    await waitForText(getRowStatus(page), "Allowed");

    const ban = { rule: "*", reason: "scraper", ...fields };
    await callApi(route, route === "import" ? { blocks: [ban] } : ban);
    await waitForText(getRowStatus(page), "Banned");
    await page.locator("#clients .who").first().click();
    await waitForText(page.locator("#client-status"), /^Banned on the whole site/);
    await waitForText(page.locator(".ban-reason"), "Reason for the ban: scraper");
    await screenshot(page, `status-${rule}`);
    expect([await send(rule, ip), problems]).toEqual([429, []]);
  });

  it("names no unused rule in the search for a client with a site-wide ban", async () => {
    const ip = "198.51.104.7";
    const { page } = await openClients("searched");
    await send("searched", ip, 3);
    await callApi("block", { rule: "*", key: ip, seconds: 600 });

    await search(page, ip, /: banned on the whole site/);
    await waitForText(page.locator("#panel .subtitle b"), "searched");
  });

  it("shows the lift of a network's ban after a rejection", async () => {
    const [ip, network] = ["198.51.105.7", "198.51.105.0/24"];
    const { page, problems } = await openClients("lifted");
    await send("lifted", ip, 3);
    await callApi("block", { rule: "*", key: network, seconds: 600 });
    expect(await send("lifted", ip)).toBe(429);
    await waitForText(page.locator("#headline"), /^1 client limited/);
    await page.locator("#clients .who").first().click();
    await waitForText(page.locator("#client-status"), /banned/i);

    await callApi("unban", { rule: "*", key: network });
    await waitForText(page.locator("#client-status"), /^Allowed, 3 of 30/);
    await search(page, ip, /: allowed/);
    await expectStatus(page, /^Allowed$/, /allowed, 3 of 30/);
    expect([await send("lifted", ip), problems]).toEqual([200, []]);
  });

  it("records no lift for an address that only its network's ban covers, and offers none", async () => {
    const client = { rule: "covered", key: "198.51.106.7" };
    const { page } = await openClients("covered");
    await send("covered", client.key, 3);
    await callApi("block", { ...client, key: "198.51.106.0/24", seconds: 600 });
    await callApi("block", { ...client, seconds: 900 });
    await search(page, client.key, /banned/);

    // Another operator lifts the client's own ban while the form is open.
    await act(page, "Lift ban", () => callApi("unban", client));
    await page.getByText(/^Found no ban/).waitFor();
    await callApi("override", { ...client, limit: 40, seconds: 600 });
    await waitForText(page.locator("#timeline"), /Limit set to 40/);
    expect(await page.locator("#timeline li", { hasText: "Ban lifted" }).allTextContents()).toHaveLength(1);

    await expectStatus(page, /^Banned$/, /banned under covered with its network/);
    expect(await page.getByRole("button", { name: "Lift ban" }).count()).toBe(0);
    expect(await send("covered", client.key)).toBe(429);
  });

  it("shows that a higher limit has ended an automatic ban", async () => {
    const { page } = await openClients("strict");
    await send("strict", "203.0.113.5", 7);
    await search(page, "203.0.113.5", /banned/);

    await callApi("rules/strict", { limit: 50, seconds: 600, confirm: true });
    await expectStatus(page, /^Allowed$/, /allowed, 5 of 50/);
    expect(await send("strict", "203.0.113.5")).toBe(200);
  });

  it("shows that an automatic ban has run out", async () => {
    const { page } = await openClients("login");
    await expect.poll(() => send("login", "203.0.113.6", 6), { timeout: 60_000 }).toBe(429);
    await page.locator("#clients .who").first().click();
    await waitForText(page.locator("#timeline"), /Rejected by login/);

    await expect.poll(() => send("login", "203.0.113.6"), { interval: 1_000, timeout: 60_000 }).toBe(200);
    await waitForText(page.locator("#client-status"), /^(Allowed|Not limited), \d of 5/);
    // The hubs list the client for a minute after its last rejection.
    await expect.poll(() => page.locator("#panel .subtitle .pill").textContent()).toBe("Allowed");
    expect(await page.locator("#clients .is-over:not(.is-gone)").count()).toBe(0);
  });

  it("shows in the list of bans that a ban has no effect", async () => {
    const { page } = await openClients("web");
    await callApi("block", { rule: "web", key: OFFICE, seconds: 600 });
    await callApi("block", { rule: "web", key: "192.0.2.10", seconds: 600 });
    await goTo(page, "Bans and overrides");
    const statuses = getCell(page.locator("#bans tbody tr"), "Status");
    await waitForText(statuses, "Exempt");
    await waitForText(statuses, "Banned");
    await screenshot(page, "status-bans");
  });

  /** Opens the Usage view once it has the rule's four customers. */
  async function openUsage(page: Page): Promise<void> {
    const countCustomers = async (): Promise<number> => {
      await send("billed", "visitor");
      await goTo(page, "Overview");
      await goTo(page, "Usage");
      await page.locator("main .empty", { hasText: "Loading" }).waitFor({ state: "detached" });
      return page.locator("#usage tbody tr").count();
    };
    await expect.poll(countCustomers, { interval: 3_000, timeout: 120_000 }).toBe(4);
  }

  async function expectCustomer(page: Page, filter: string, allowed: string): Promise<void> {
    await page.getByLabel("Filter customers").fill(filter);
    await expect
      .poll(() => getCell(page.locator("#usage tbody tr"), "Allowed").allTextContents(), { timeout: 30_000 })
      .toEqual([allowed]);
  }

  describe("in the Usage view", () => {
    beforeAll(async () => {
      await send("billed", "hooli", 2);
      await send("billed", "stark", 7);
      await send("billed", "oscorp", 13);
    });

    it("is found by its key", async () => {
      const { page, problems } = await openClients("billed");
      await openUsage(page);
      await expectCustomer(page, "stark", "7");
      await screenshot(page, "status-usage");

      await page.getByLabel("Filter customers").fill("nobody");
      await page.getByText("No customer matches").waitFor();
      expect(problems).toEqual([]);
    });

    it("is found by the hash that the table of clients shows", async () => {
      const { page, problems } = await openClients("billed");
      await send("billed", "oscorp");
      const getHash = (text: RegExp) =>
        getClientRows(page).filter({ hasText: text }).locator(".who").innerText();
      const [limited, allowed] = [await getHash(/(At|Over) the limit/), await getHash(/Allowed7\D/)];

      await openUsage(page);
      await expectCustomer(page, limited, "12");
      await expectCustomer(page, allowed, "7");
      expect(problems).toEqual([]);
    });
  });
});
