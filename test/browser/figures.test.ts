/** The dashboard shows the figures that are enforced or billed, and an operator can find and read them. */
import { readFile } from "node:fs/promises";
import type { Page } from "playwright-core";
import { afterEach, beforeAll, expect, it, vi } from "vitest";
import { describeTooLarge } from "../../plugins/usage/logic/too-large.ts";
import { closePages, describeInBrowser, expectUsable, PHONE, screenshot, useBrowser } from "./browser.ts";
import { getCell, search, waitForText } from "./dashboard.ts";
import { enterToken, useShop, VIEW_TOKEN } from "./shop.ts";

useBrowser();
afterEach(closePages);

/** Returns the text of the file, with its byte order mark. */
async function exportCsv(page: Page): Promise<string> {
  const [download] = await Promise.all([
    page.waitForEvent("download"),
    page.getByRole("button", { name: "Export CSV" }).click(),
  ]);
  return readFile(await download.path(), "utf8");
}

describeInBrowser("with hashed keys", () => {
  const { callApi, open, signIn } = useShop();

  beforeAll(async () => {
    await callApi("block", { rule: "site", key: "203.0.113.9", seconds: "forever" });
    await callApi("block", { rule: "*", key: "203.0.113.9", seconds: 3_600 });
    for (const key of ["acme", "hooli"]) {
      await callApi("block", { rule: "api", key, seconds: 3_600, reason: `${key.length} letters` });
    }
  });

  it("the bans of a rule include the site-wide ones, under a readable name", async () => {
    const { page } = await signIn("#view=bans&only=mail");
    await waitForText(page.locator("#bans tbody"), /^IP address [\da-f]{8} \(hashed\)AddressWhole site/);
  });

  it("each of a client's bans has its own end", async () => {
    const { page } = await signIn();
    await search(page, "203.0.113.9", /banned/);
    await waitForText(
      page.locator("#client-status"),
      /^Banned under site permanently, and on the whole site until \d\d:\d\d\.$/,
    );
  });

  it("the filter finds an entry by its key", async () => {
    const { page } = await signIn("#view=bans");
    await page.getByLabel("Filter bans").fill("acme");
    await waitForText(page.locator("#bans tbody"), /^acmeapi\D*4 letters[^R]*Remove$/);

    await page.getByLabel("Filter bans").fill("203.0.113.9");
    await expect
      .poll(() => page.locator("#bans tbody .key").allTextContents(), { timeout: 30_000 })
      .toEqual(["ip=203.0.113.9", "ip=203.0.113.9"]);
    await screenshot(page, "bans-filter");
  });

  it("a rule's mode and plans can be read on a phone, with the keyboard and the read-only token", async () => {
    const opened = await signIn("#view=overview", VIEW_TOKEN, PHONE);
    const row = opened.page.locator("#rules tr", { hasText: "plans" });
    await row.getByText("Shadow").waitFor();

    await row.getByRole("button", { name: "plans" }).focus();
    await opened.page.keyboard.press("Tab");
    await opened.page.keyboard.press("Enter");
    await row.getByText("pro: 10 per hour").waitFor();
    await expectUsable(opened, PHONE, "plans");
  });

  it("a token that no header can have is refused like any wrong token", async () => {
    const { page } = await open();
    await enterToken(page, "“pasted with quotes”");
    await waitForText(page.getByRole("alert"), /^The Worker refused this token/);
  });
});

describeInBrowser("with masked keys", () => {
  const { bill, signIn } = useShop({ KEY_DISPLAY: "masked" });

  beforeAll(() => bill({ "cus-1": 100, "cus-2": 20, "cus-3": 3 }));

  it("customers whose keys look alike have their own rows, also in the export", async () => {
    const { page } = await signIn("#view=usage");
    const rows = page.locator("#usage tbody tr");
    await waitForText(page.locator('[data-stat="Allowed"] b'), "123");
    expect(await getCell(rows, "Allowed").allTextContents()).toEqual(["100", "20", "3"]);
    expect(new Set(await getCell(rows, "Customer").allTextContents()).size).toBe(3);
    await screenshot(page, "usage-masked");

    const lines = (await exportCsv(page)).trimEnd().split("\r\n").slice(1);
    expect(new Set(lines.map((line) => line.split(",")[6])).size).toBe(3);
  });

  it("the totals, the chart and the export follow the filter", async () => {
    const { page } = await signIn("#view=usage");
    await waitForText(page.locator('[data-stat="Allowed"] b'), "123");
    const chart = page.getByRole("region", { name: "Usage per day" });
    await waitForText(chart, /1\d0/);

    await page.getByLabel("Filter customers").fill("cus-2");
    await waitForText(page.locator('[data-stat="Allowed"] b'), "20");
    expect(await chart.textContent()).not.toMatch(/1\d0/);
    expect(await exportCsv(page)).toMatch(/^.*\r\nkey=cu\*,[^,]+,20,.*\r\n$/);
  });
});

describeInBrowser("a month that is too large for one report", () => {
  const { bill, signIn } = useShop({ KEY_DISPLAY: "plain" });

  it("shows its overview, finds a customer that the overview lacks, and leaves the export to the CLI", async () => {
    await bill({ large: 100, small: 20 });
    const { page } = await signIn();
    await page.route("**/v1/usage?*", async (route) => {
      const response = await route.fetch();
      const report = await response.json();
      if (!route.request().url().includes("overview=")) {
        return route.fulfill({ response, status: 400, json: { detail: describeTooLarge("less") } });
      }
      const usage = report.usage.map((row: { readonly key: string }) =>
        row.key === "key=small" ? { ...row, key: "others", hash: "others" } : row,
      );
      return route.fulfill({ response, json: { ...report, usage } });
    });

    await page.evaluate('location.hash = "view=usage"');
    await waitForText(page.locator('[data-stat="Allowed"] b'), "120");
    await waitForText(page.locator('[data-stat="Customers"] b'), "at least 2");
    await page.getByLabel("Filter customers").fill("small");
    await waitForText(page.locator('[data-stat="Allowed"] b'), "20");
    await page.getByRole("button", { name: "Export CSV" }).click();
    await page.getByText(/The export failed: .*onecount usage/).waitFor();
  });
});

describeInBrowser("the invoice", () => {
  const { bill, callApi, signIn } = useShop();

  it("has a column for each figure, and says if it is incomplete", async () => {
    const client = { rule: "billed", key: "acme" };
    await callApi("top-up", { ...client, amount: 50, carryOver: true });
    await bill({ acme: 230 });
    await callApi("charge", { ...client, cost: 27 });
    await callApi("refund", { ...client, cost: 4 });
    await vi.waitUntil(async () => (await callApi("usage?rule=billed")).usage[0].billable === 203, {
      interval: 1_000,
      timeout: 60_000,
    });

    const { page } = await signIn("#view=usage");
    await waitForText(page.locator('[data-stat="Allowed"] b'), "257");
    const row = page.locator("#usage tbody tr");
    const cells = ["Refunded", "Prepaid", "Overage", "Billable"].map((name) =>
      getCell(row, name).textContent(),
    );
    expect(await Promise.all(cells)).toEqual(["4", "50", "3", "203"]);
    expect(await exportCsv(page)).toMatch(/,4,50,3,203,false\r\n$/);

    await page.route(/\/v1\/usage\?/, async (route) => {
      const response = await route.fetch();
      await route.fulfill({ response, json: { ...(await response.json()), incomplete: "too many clients" } });
    });
    await page.reload();
    await enterToken(page, VIEW_TOKEN);
    await page.getByText("The report is incomplete: too many clients.").waitFor();
    expect(await exportCsv(page)).toMatch(/,true\r\n$/);
  });
});

describeInBrowser("with plain keys", () => {
  const { bill, signIn } = useShop({ KEY_DISPLAY: "plain" });

  it("keys are shown and exported as they were passed", async () => {
    await bill({ "Müller & Söhne 100%": 2, "a;=1+1": 1 });
    const { page } = await signIn("#view=usage");
    await waitForText(page.locator("#usage .key"), "key=Müller & Söhne 100%");

    const csv = await exportCsv(page);
    expect(csv).toMatch(/^\ufeffkey,/);
    expect(csv).toContain("\r\nkey=Müller & Söhne 100%,");
    expect(csv).toContain(`\r\n"key=a;'=1+1",`);
  });
});
