/** The dashboard of a Worker with the default settings. */
import type { Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, expect, it, onTestFinished } from "vitest";
import { closePages, describeInBrowser, openPage, useBrowser } from "./browser.ts";
import { act, getClientRows, getFact, goTo, waitForText } from "./dashboard.ts";
import { type DeployedWorker, startDeployedWorker, toSpecifier } from "./deployed-worker.ts";

const TOKEN = "correct horse battery staple";
const RULES = {
  api: { match: { path: "/api" }, limit: 1, window: "1h", deadline: "10s" },
  site: { match: { path: "/site" }, limit: 100, window: "1m" },
};

/** An invalid rule stops a Worker at startup, unless a handler creates its limiter. */
const LATE_LIMITER = `
import { createLimiter } from ${toSpecifier("presets/library.ts")};
import { dashboard } from ${toSpecifier("plugins/dashboard/index.ts")};
export { KeyOwner, RegionHub } from ${toSpecifier("presets/library.ts")};
let app;
export default {
  fetch: (...args) => (app ??= createLimiter({ plugins: [dashboard] }).protect(() => new Response())).fetch(...args),
};`;

let worker: DeployedWorker;
useBrowser();
beforeAll(async () => {
  worker = await startDeployedWorker(TOKEN, { RULES, KEY_DISPLAY: "hash" });
});
afterEach(closePages);
afterAll(() => worker?.stop());

async function logIn(page: Page): Promise<void> {
  await page.fill("#token", TOKEN);
  await page.keyboard.press("Enter");
}

describeInBrowser("on a first visit", () => {
  it.each([
    ["beside valid ones", RULES],
    ["that is the only one", {}],
  ])("an invalid rule %s is reported with its mistake", async (_, valid) => {
    const rules = { ...valid, login: { match: { path: "/login" }, window: "1m" } };
    const broken = await startDeployedWorker(TOKEN, { RULES: rules }, undefined, false, LATE_LIMITER);
    onTestFinished(() => broken.stop());

    const { page } = await openPage(`${broken.url}/_onecount/live/`);
    await logIn(page);
    await waitForText(page.locator("main .callout"), /rule "login", limit: expected/);
  });

  it("a table of hashes names the setting that shows keys", async () => {
    const { page } = await openPage(`${worker.url}/_onecount/live/`);
    await logIn(page);
    await goTo(page, "Clients");
    for (let sent = 0; sent < 2; sent += 1) {
      await (await fetch(`${worker.url}/api`)).text();
    }
    await getClientRows(page).first().waitFor();
    expect(await page.locator("main").textContent()).toContain("KEY_DISPLAY");
  });

  it("the row of a client below the threshold opens its counter, and bans it", async () => {
    const { page } = await openPage(`${worker.url}/_onecount/live/`);
    const send = async (): Promise<number> => {
      const response = await fetch(`${worker.url}/site`, { headers: { "CF-Connecting-IP": "203.0.113.9" } });
      await response.text();
      return response.status;
    };
    await logIn(page);
    await goTo(page, "Clients");
    await page.waitForSelector('#status[data-kind="live"]');
    expect([await send(), await send()]).toEqual([200, 200]);
    await getClientRows(page)
      .filter({ hasText: /site.*2\s\/\s100/ })
      .getByRole("button")
      .first()
      .click();
    await waitForText(page.locator("#client-status"), /of 100/);
    expect(await getFact(page, "Usage").textContent()).toContain("2 of 100");
    await act(page, "Ban");
    await waitForText(page.locator("#notice"), /^Banned [\da-f]{32} on the whole site\./);
    // The ban reaches the isolate by an announcement. These requests are too few to reach the limit.
    await expect.poll(send, { interval: 500, timeout: 20_000 }).toBe(429);
  });

  it("a ban form that opens before the rules have arrived waits for them", async () => {
    const { page } = await openPage(`${worker.url}/_onecount/live/`);
    let openStream = (): void => {};
    const opened = new Promise<void>((resolve) => {
      openStream = resolve;
    });
    await page.route("**/v1/live*", (route) => opened.then(() => route.continue()));
    await logIn(page);
    await goTo(page, "Bans and overrides");
    await page.getByRole("button", { name: "Ban an address or network" }).click();
    await page.getByRole("form").or(page.getByText("Waiting for the rules")).waitFor();
    openStream();
    await page.waitForSelector('#status[data-kind="live"]');
    await page.getByLabel("IP address or range").fill("198.51.100.0/24");
    const response = page.waitForResponse(
      (sent) => sent.request().postData()?.includes("198.51.100.0") === true,
    );
    await page.getByRole("button", { name: "Ban", exact: true }).click();
    expect((await response).status()).toBe(200);
  });
});
