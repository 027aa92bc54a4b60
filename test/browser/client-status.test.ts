/**
 * The table, the search and the side panel agree with each other and with the client's next request, with hashed keys.
 * `test/virtual/monitoring/client-status.test.ts` has more cases, without a browser.
 */
import type { Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, expect, it } from "vitest";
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
const rules = {
  api: quota,
  plans: quota,
  overrides: quota,
  billed: { ...quota, usage: true },
  web: { limit: 30, window: "1h", allow: ["${OFFICE}"] },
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
  await waitForText(getRowStatus(page), label);
  await waitForText(page.locator("#panel .subtitle .pill"), label);
  await waitForText(page.locator("#client-status"), new RegExp(`^${sentence.source}`, "i"));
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

  it("follows a top-up, a ban, its lift and a reset in the search result", async () => {
    const { page, problems } = await openClients("api");
    await send("api", "acme", 13);
    await search(page, "acme", /: (rejected|limited) by api/);
    expect(await page.textContent("#panel")).not.toMatch(/about [\d,]+ per month/);

    await act(page, "Top up", async (form) => {
      await form.getByLabel("Amount").fill("20");
      await screenshot(page, "status-top-up");
    });
    await expectStatus(page, /^Allowed$/, /allowed, 12 of 32 this month/);
    await waitForText(getFact(page, "Top-ups"), "+20 in this period");
    expect(await send("api", "acme")).toBe(200);

    await act(page, "Ban", (form) => form.getByLabel("Reason").fill("<b>chargeback</b>"));
    await expectStatus(page, /^Banned$/, /.*banned by/);
    await waitForText(page.locator(".ban-reason"), "Reason for the ban: <b>chargeback</b>");
    await screenshot(page, "status-banned");
    await act(page, "Lift ban");
    await expectStatus(page, /^Allowed$/, /allowed, 13 of 32/);

    await act(page, "Reset counter");
    await page.getByRole("button", { name: "Close" }).click();
    await waitForText(page.locator("#find-answer"), /^acme: not limited, 0 of/);
    await callApi("override", { rule: "api", key: "acme", limit: 500, seconds: 600 });
    await waitForText(page.locator("#find-answer"), /^acme: not limited, 0 of 5\d\d/);
    expect(problems).toEqual([]);
  });

  it("closes the previous client's panel after a search without a match", async () => {
    const { page } = await openClients("api");
    await send("api", "globex");
    await search(page, "globex", /: allowed/);
    await page.locator("#panel").waitFor();
    await search(page, "globxe", /: no recent requests/);
    expect(await page.locator("#panel").count()).toBe(0);
  });

  it("follows the temporary changes of a plan", async () => {
    const { page, problems } = await openClients("plans");
    const change = (fields: object) => callApi("rules/plans", { plan: "pro", confirm: true, ...fields });
    await send("plans", "initech", 13);
    await search(page, "initech", /: (rejected|limited) by plans/);

    await change({ limit: 20, seconds: 600 });
    await expectStatus(page, /^Allowed$/, /allowed, 12 of 20/);
    await change({ limit: 6, seconds: 600 });
    await expectStatus(page, ...REJECTED);
    await waitForText(getFact(page, "Usage"), "12 of 6");
    expect(await send("plans", "initech")).toBe(429);
    expect(problems).toEqual([]);
  });

  it("does not call a rejected client unblocked after a change of its override", async () => {
    const { page } = await openClients("overrides");
    await callApi("override", { rule: "overrides", key: "umbrella", limit: 14, seconds: 600 });
    await send("overrides", "umbrella", 15);
    await search(page, "umbrella", /: (rejected|limited) by overrides/);

    await page.getByRole("button", { name: "Remove the override" }).click();
    await waitForText(getFact(page, "Usage"), "14 of 12");
    await expectStatus(page, ...REJECTED);
    expect(await send("overrides", "umbrella")).toBe(429);
  });

  it("shows the ban of an active client's network, and its lift after a rejection", async () => {
    const [ip, network] = ["198.51.100.7", "198.51.100.0/24"];
    const { page, problems } = await openClients("web");
    await send("web", ip, 3);
    await waitForText(getRowStatus(page), "Allowed");

    await callApi("block", { rule: "*", key: network, seconds: 600, reason: "scraper" });
    await waitForText(getRowStatus(page), "Banned");
    await page.locator("#clients .who").first().click();
    await waitForText(page.locator("#client-status"), /^Banned on the whole site/);
    await waitForText(page.locator(".ban-reason"), "Reason for the ban: scraper");
    expect(await page.getByRole("button", { name: "Lift ban" }).count()).toBe(0);
    await search(page, ip, /: banned on the whole site/);
    await waitForText(page.locator("#panel .subtitle b"), "web");
    await screenshot(page, "status-network");

    expect(await send("web", ip)).toBe(429);
    await waitForText(page.locator("#headline"), /^1 client limited/);
    await callApi("unban", { rule: "*", key: network });
    await expectStatus(page, /^Allowed$/, /allowed, 3 of 30/);
    expect(await send("web", ip)).toBe(200);
    expect(problems).toEqual([]);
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

  it("is found in the usage by its key, and by the hash that the search has shown", async () => {
    const { page, problems } = await openClients("billed");
    await send("billed", "hooli", 2);
    await send("billed", "stark", 3);
    await search(page, "hooli", /: allowed/);
    const hash = /[\da-f]{32}/.exec(page.url())?.[0] ?? "";

    const rows = page.locator("#usage tbody tr");
    await expect
      .poll(
        async () => {
          await send("billed", "visitor");
          await goTo(page, "Overview");
          await goTo(page, "Usage");
          await page.locator("main .empty", { hasText: "Loading" }).waitFor({ state: "detached" });
          return rows.count();
        },
        { interval: 3_000, timeout: 120_000 },
      )
      .toBe(3);

    for (const [filter, allowed] of [
      ["stark", "3"],
      [hash, "2"],
    ] as const) {
      await page.getByLabel("Filter customers").fill(filter);
      await expect
        .poll(() => getCell(rows, "Allowed").allTextContents(), { timeout: 30_000 })
        .toEqual([allowed]);
    }
    await screenshot(page, "status-usage");
    await page.getByLabel("Filter customers").fill("nobody");
    await page.getByText("No customer matches").waitFor();
    expect(problems).toEqual([]);
  });
});
