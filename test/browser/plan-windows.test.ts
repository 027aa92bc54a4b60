/** A monthly rule whose plan `free` has 3 a day, a rule that never resets, and long lists. */
import type { Page } from "playwright-core";
import { afterEach, expect, it } from "vitest";
import { closePages, describeInBrowser, expectUsable, PHONE, useBrowser } from "./browser.ts";
import { act, getFact, goTo, search, waitForText } from "./dashboard.ts";
import { useShop } from "./shop.ts";

useBrowser();
afterEach(closePages);

const rule = { match: false, deadline: "10s" };
const limits = { free: { limit: 3, window: "day" }, max: "unlimited", pro: 1_000 };
const RULES = {
  tiers: { ...rule, limit: 20, window: "month", limits },
  trial: { ...rule, limit: 5, window: "forever" },
  crowd: {
    ...rule,
    limit: 9,
    window: "month",
    limits: { free: { limit: 1, window: "day" } },
    exact: true,
    owners: 4,
  },
};

describeInBrowser("with plans that have their own windows", () => {
  const { callApi, inspect, signIn, bill } = useShop({ RULES });

  async function openCustomer(key: string, fields: object): Promise<Page> {
    await callApi("limit", { key, ...fields });
    const { page } = await signIn();
    await search(page, key, /allowed|banned|limited/);
    await waitForText(getFact(page, "Limit"), /./);
    return page;
  }

  it("an override names its window, and suggests more than the customer gets in that window", async () => {
    const page = await openCustomer("ann", { rule: "tiers", plan: "free" });
    await waitForText(page.locator("#client-status"), "Allowed, 1 of 3 today.");
    await act(page, "Override limit", async (form) => {
      expect(await form.getByLabel("New limit per month").inputValue()).toBe("180");
    });
    await waitForText(page.locator("#override p"), /^Limit of 180 per month until/);
  });

  it("the override of an unlimited customer opens as unlimited", async () => {
    const page = await openCustomer("max", { rule: "tiers", plan: "max" });
    await page.getByRole("button", { name: "Override limit" }).click();
    expect(await page.getByLabel("New limit").inputValue()).toBe("");
    expect(await page.getByLabel("Unlimited").isChecked()).toBe(true);
  });

  it("a panel and its form show no limit until the customer's is known", async () => {
    await callApi("limit", { rule: "tiers", key: "bob", plan: "free" });
    const { page } = await signIn();
    const { promise: isFast, resolve } = Promise.withResolvers<void>();
    await page.route(/\/v1\/live/, (route) => isFast.then(() => route.continue()));
    await search(page, "bob", /allowed/);
    await page.getByRole("button", { name: "Override limit" }).click();
    expect([await getFact(page, "Limit").count(), await page.getByLabel("New limit").inputValue()]).toEqual([
      0,
      "",
    ]);

    resolve();
    await waitForText(getFact(page, "Limit"), "3 per day");
    expect(await page.getByLabel("New limit").inputValue()).toBe("180");
  });

  it("the dialog says which plans a rule's new limit leaves alone", async () => {
    await callApi("rules/tiers", { plan: "pro", limit: 2, seconds: 600, confirm: true });
    const { page } = await signIn("#view=overview&only=tiers");
    await page.getByRole("button", { name: "Change a rule" }).click();
    await page.getByText("unlimited (max)").waitFor();
    await page.getByLabel("New limit per month").fill("30");
    await waitForText(
      page.locator("#kept-plans"),
      "This leaves the plans free at 3 per day and pro at 2 per month.",
    );

    await page.getByLabel("New limit").fill("0");
    await waitForText(page.locator("#lowered-plans"), /free from 3 to 0/);
  });

  it("a panel says how old its figures are, and reads them again", async () => {
    const page = await openCustomer("eve", { rule: "api" });
    await callApi("charge", { rule: "api", key: "eve", cost: 7 });
    await waitForText(page.locator("#client-read"), /^Read .+ ago/);
    await page.getByRole("button", { name: "Read again" }).click();
    await waitForText(getFact(page, "Usage"), "8 of 200");
  });

  it("the end of a long ban is not shown as the time of the reset", async () => {
    await callApi("limit", { rule: "tiers", key: "joe", plan: "pro" });
    await callApi("block", { rule: "tiers", key: "joe", seconds: "365d" });
    const page = await openCustomer("joe", { rule: "tiers", plan: "pro" });
    await waitForText(getFact(page, "Plan"), "pro");
    expect(await getFact(page, "Fully resets").count()).toBe(0);
  });

  it("a top-up under a rule that never resets mentions no period", async () => {
    const page = await openCustomer("kim", { rule: "trial" });
    await act(page, "Top up", async (form) => {
      expect(await form.textContent()).not.toMatch(/period/);
      await form.getByLabel("Amount").fill("7");
    });
    await waitForText(getFact(page, "Top-ups"), "+7");
    expect(await inspect("trial", "kim")).toMatchObject({ limit: 12 });
  });

  it("the preview says that some rules are never audited", async () => {
    const { page } = await signIn("#view=overview&only=tiers");
    await waitForText(page.locator("#what-if"), /never audited.*plans with their own window/);
  });

  it("the overrides fit at 1,280 pixels, also beside the panel", async () => {
    const who = "Alexandra Featherstonehaugh";
    const reason = "Ticket 4711: a migration of all of their data";
    await callApi("override", { rule: "tiers", key: "lee", limit: 1_000_000, seconds: "30d", who, reason });
    const { page } = await signIn("#view=bans");
    await page.setViewportSize({ width: 1_280, height: 800 });
    const measure = (table: HTMLElement) => [
      table.offsetWidth - (table.parentElement as HTMLElement).offsetWidth <= 1,
      (table.querySelector(".row-button") as HTMLElement).offsetWidth > 60,
    ];
    await page.getByText("Ticket 4711").waitFor();
    expect(await page.locator("#overrides").evaluate(measure)).toEqual([true, true]);

    await page.locator("#overrides .row-button").first().click();
    await page.locator("#panel").waitFor();
    expect(await page.locator("#overrides").evaluate(measure)).toEqual([true, true]);
  });

  it("all figures of the usage can be read on a phone", async () => {
    await callApi("top-up", { rule: "billed", key: "acme", amount: 500, carryOver: true });
    await bill({ acme: 300 });
    const opened = await signIn("#view=usage", undefined, PHONE);
    for (const column of ["Allowed", "Rejected", "Refunded", "Prepaid", "Overage", "Billable"]) {
      const cell = opened.page.locator(`#usage [data-column="${column}"]`);
      await cell.waitFor({ state: "attached" });
      const box = await cell.boundingBox();
      expect(box && box.x + box.width <= PHONE.width, column).toBe(true);
    }
    await expectUsable(opened, PHONE, "usage-figures");
  });

  it("a group shows its plan's window, and its actions leave a member's permanent ban alone", async () => {
    const { page } = await signIn("#view=clients&only=crowd");
    for (const _ of [1, 2]) {
      await Promise.all(
        Array.from({ length: 35 }, (_, index) =>
          callApi("limit", { rule: "crowd", key: `bot-${index}`, plan: "free" }),
        ),
      );
    }
    const group = page.locator("#clients .is-group .who");
    await waitForText(group, "35 clients");
    await callApi("import", { blocks: [{ rule: "crowd", key: "bot-0", until: "forever", reason: "Fraud" }] });

    await group.click();
    await waitForText(getFact(page, "Limit"), "1 per day");
    await act(page, "Ban all");
    await waitForText(page.locator("#notice"), "Banned 34 of 34 clients under crowd.");
    await act(page, "Lift bans");
    await waitForText(page.locator("#notice"), "Lifted the ban of 34 of 34 clients under crowd.");
    expect((await callApi("inspect", { rule: "crowd", key: "bot-0" })).statuses[0].bans).toMatchObject([
      { reason: "Fraud" },
    ]);
  });

  it("each of 150 bans can be reached, and the headline claims no total", async () => {
    const { page } = await signIn("#view=clients&only=mail");
    for (const from of [0, 75]) {
      const blocks = Array.from({ length: 75 }, (_, index) => ({
        rule: "mail",
        key: `user-${from + index}`,
        until: "forever",
      }));
      await callApi("import", { blocks });
    }
    await waitForText(page.locator("#headline"), /^At least \d+ clients? banned/);

    await goTo(page, "Bans and overrides");
    await page.getByText("Showing 100 of 150 bans.").waitFor();
    await page.getByRole("button", { name: "Show more" }).click();
    await page.locator("#bans tbody tr").nth(149).waitFor();
  });

  it("a list of over ten pages says that it is incomplete, and loads the others", async () => {
    await callApi("block", { rule: "trial", key: "sample", seconds: "forever" });
    const [sample] = (await callApi("blocks?rule=trial")).blocks;
    const { page } = await signIn();
    await page.route(/\/v1\/blocks\?/, (route) => {
      const index = Number(new URL(route.request().url()).searchParams.get("cursor"));
      const blocks = Array.from({ length: 11 }, (_, row) => ({
        ...sample,
        hash: String(11 * index + row).padStart(32, "0"),
        reason: `Page ${index + 1}.`,
      }));
      const json = { blocks, cursor: index < 10 ? String(index + 1) : null };
      return route.fulfill({ headers: { "Access-Control-Allow-Origin": "*" }, json });
    });

    await goTo(page, "Bans and overrides");
    await page.getByText("Showing 100 of at least 110 bans.").waitFor();
    await page.getByLabel("Filter bans").fill("Page 11.");
    await page.getByText("No loaded ban matches").waitFor();
    await page.getByRole("button", { name: "Load all bans" }).click();
    await page.locator("#bans tbody tr").nth(10).waitFor();
    expect(await page.locator("#bans-partial").count()).toBe(0);
  });
});
