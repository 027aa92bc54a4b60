/** The dashboard of a Worker with the default settings. */
import type { Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, expect, it } from "vitest";
import { closePages, describeInBrowser, openPage, useBrowser } from "./browser.ts";
import { getClientRows, goTo } from "./dashboard.ts";
import { type DeployedWorker, startDeployedWorker } from "./deployed-worker.ts";

const TOKEN = "correct horse battery staple";
const RULES = { api: { match: { path: "/api" }, limit: 1, window: "1h", deadline: "10s" } };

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
  it("a table of hashes names the setting that shows keys", async () => {
    const { page } = await openPage(`${worker.url}/_onecount/live/`);
    await logIn(page);
    await goTo(page, "Clients");
    for (let sent = 0; sent < 2; sent += 1) await (await fetch(`${worker.url}/api`)).text();
    await getClientRows(page).first().waitFor();
    expect(await page.locator("main").textContent()).toContain("KEY_DISPLAY");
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
    await page.getByRole("button", { name: "Ban a network" }).click();
    await page.getByRole("form").or(page.getByText("Waiting for the rules")).waitFor();
    openStream();
    await page.waitForSelector('#status[data-kind="live"]');
    await page.getByLabel("IP range").fill("198.51.100.0/24");
    const response = page.waitForResponse(
      (sent) => sent.request().postData()?.includes("198.51.100.0") === true,
    );
    await page.getByRole("button", { name: "Ban network" }).click();
    expect((await response).status()).toBe(200);
  });
});
