/** When the views with data of their own ask for it. */
import { afterEach, expect, it, onTestFinished } from "vitest";
import { closePages, describeInBrowser, openPage, useBrowser } from "./browser.ts";
import { waitForText } from "./dashboard.ts";
import { startDeployedWorker } from "./deployed-worker.ts";

const TOKEN = "correct horse battery staple";
const RULES = { api: { match: { path: "/api" }, limit: 3, window: "1h", usage: true, deadline: "10s" } };

useBrowser();
afterEach(closePages);

describeInBrowser("an open view", () => {
  it("follows another operator's import, shows the age of its data, and loads for Refresh", async () => {
    const worker = await startDeployedWorker(TOKEN, { RULES });
    onTestFinished(() => worker.stop());
    const { page, problems } = await openPage(`${worker.url}/_onecount/live/#view=bans`);
    await page.fill("#token", TOKEN);
    await page.keyboard.press("Enter");
    await page.waitForSelector('#status[data-kind="live"]');
    await page.getByText("No bans").waitFor();

    const response = await fetch(`${worker.url}/_onecount/v1/import`, {
      method: "POST",
      headers: { authorization: `Bearer ${TOKEN}` },
      body: JSON.stringify({
        blocks: [{ rule: "api", key: "203.0.113.9", until: "forever", reason: "Botnet" }],
      }),
    });
    expect(await response.json()).toMatchObject({ imported: 1 });
    await waitForText(page.locator("#bans tbody tr"), /Botnet/);

    for (const [view, route] of Object.entries({ bans: "blocks", usage: "usage" })) {
      await page.evaluate((hash) => location.assign(hash), `#view=${view}`);
      const button = page.getByRole("button", { name: `Refresh ${view}` });
      await waitForText(button.locator(".."), /Loaded just now/);
      await Promise.all([page.waitForResponse(new RegExp(`/v1/${route}\\?`)), button.click()]);
    }
    expect(problems).toEqual([]);
  });
});
