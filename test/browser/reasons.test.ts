/** An operator gives bans and overrides a reason, and reviews them. */
import { afterEach, expect, it, onTestFinished } from "vitest";
import { closePages, describeInBrowser, openPage, useBrowser } from "./browser.ts";
import { act, getCell, goTo, search, waitForText } from "./dashboard.ts";
import { startDeployedWorker } from "./deployed-worker.ts";

const TOKEN = "correct horse battery staple";
const RULES = { api: { match: { path: "/api" }, limit: 3, window: "1h", exact: true, deadline: "10s" } };
const MARKUP = `<img src=x onerror="alert(1)"> ${"w".repeat(160)}`;

useBrowser();
afterEach(closePages);

describeInBrowser("the reason of an entry", () => {
  it("is entered in the forms, and is shown as text that fits the page", async () => {
    const worker = await startDeployedWorker(TOKEN, { RULES });
    onTestFinished(() => worker.stop());
    await (await fetch(`${worker.url}/api`, { headers: { "CF-Connecting-IP": "203.0.113.9" } })).text();
    const { page, problems } = await openPage(`${worker.url}/_onecount/live/`);
    await page.fill("#token", TOKEN);
    await page.keyboard.press("Enter");
    await page.waitForSelector('#status[data-kind="live"]');

    await search(page, "203.0.113.9", /allowed/);
    await act(page, "Override limit", (form) => form.getByLabel("Reason").fill("Ticket 4711"));
    await act(page, "Ban", (form) => form.getByLabel("Reason").fill(MARKUP));
    await goTo(page, "Bans and overrides");
    await page.getByRole("button", { name: "Ban an address or network" }).click();
    await page.getByLabel("IP address or range").fill("198.51.100.0/24");
    await page.getByLabel("Reason (optional)").fill("Botnet");
    await page.getByRole("button", { name: "Ban", exact: true }).click();

    const bans = page.locator("#bans tbody tr");
    await waitForText(getCell(bans, "Reason"), "Botnet");
    await waitForText(getCell(bans, "Reason"), MARKUP);
    await waitForText(getCell(page.locator("#overrides tbody tr"), "Reason"), "Ticket 4711");

    for (const width of [1_280, 700, 375]) {
      await page.setViewportSize({ width, height: 800 });
      expect(
        await page.locator("#bans").evaluate((table) => table.getBoundingClientRect().right),
      ).toBeLessThan(width);
    }
    expect(problems).toEqual([]);
  });
});
