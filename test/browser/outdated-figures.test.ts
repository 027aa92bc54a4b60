/** Figures that a slow handler, a charge or an edit of the window could make wrong. */
import { readFile } from "node:fs/promises";
import type { Page } from "playwright-core";
import { afterEach, expect, it, vi } from "vitest";
import { closePages, describeInBrowser, useBrowser } from "./browser.ts";
import { getCell, waitForText } from "./dashboard.ts";
import { useShop } from "./shop.ts";

useBrowser();
afterEach(closePages);

const buildRules = (window: string) => ({ edited: { match: false, limit: 20, window, deadline: "10s" } });

const getAllowed = (page: Page) => getCell(page.locator("#usage tbody tr"), "Allowed");

describeInBrowser("an open dashboard", () => {
  const { callApi, request, redeploy, signIn, bill } = useShop({ RULES: buildRules("month") });

  it("counts a request once if its handler calls the limiter after a report", async () => {
    const { page } = await signIn();
    const getRequests = (rule: string) =>
      getCell(page.locator("#rules tbody tr").filter({ hasText: rule }), "Requests");

    await Promise.all(Array.from({ length: 10 }, (_, index) => request(`/site?slow=customer-${index}`)));
    await waitForText(getRequests("mail"), "10");
    expect(await getRequests("site").textContent()).toBe("0");
  });

  it("says how old its usage is, and shows the figures of an export", async () => {
    await bill({ acme: 5 });
    const { page } = await signIn("#view=usage");
    await waitForText(getAllowed(page), "5");

    // A hidden view does not load again by itself.
    await page.evaluate(() => void Object.defineProperty(document, "hidden", { value: true }));
    await callApi("charge", { rule: "billed", key: "acme", cost: 7 });
    const isRecorded = async () => (await callApi("usage?rule=billed")).usage[0].allowed === 12;
    await vi.waitUntil(isRecorded, { interval: 1_000, timeout: 60_000 });
    await page.evaluate(() => {
      const { now } = Date;
      Date.now = () => now() + 300_000;
    });
    await page.getByText(/^Loaded [5-7] minutes ago$/).waitFor();
    expect(await getAllowed(page).textContent()).toBe("5");

    const [download] = await Promise.all([
      page.waitForEvent("download"),
      page.getByRole("button", { name: "Export CSV" }).click(),
    ]);
    expect(await readFile(await download.path(), "utf8")).toMatch(/,12,0\b/);
    await waitForText(getAllowed(page), "12");
    await page.getByText("Loaded just now").waitFor();
  });

  it("finds a ban by its key after an edit of the window, and keeps the client's timeline", async () => {
    for (const key of ["ann", "bob"]) {
      await callApi("block", {
        rule: "edited",
        key,
        seconds: "forever",
        reason: `Case ${key.charCodeAt(0)}`,
      });
    }
    await vi.waitUntil(async () => (await callApi("blocks")).blocks.length === 2, 60_000);
    await redeploy({ RULES: buildRules("week") });

    const { page } = await signIn("#view=bans");
    const rows = page.locator("#bans tbody tr");
    await rows.nth(1).waitFor();
    // The search moves the entry to its new hash, so a list that is loaded again would have it anyway.
    await page.route(/\/v1\/blocks\?/, () => undefined);
    await page.getByLabel("Filter bans").fill("ann");
    await waitForText(page.locator("#bans tbody"), /^ann.*Case 97[^C]*$/);

    await page.fill("#find", "ann");
    await page.press("#find", "Enter");
    await waitForText(page.locator("#timeline li"), /^Banned permanently under edited/);
  });
});
