/** Each button does what its label says, and nothing else. `test/virtual/models/page-actions.test.ts` has random cases. */
import type { Page } from "playwright-core";
import { afterEach, expect, it } from "vitest";
import { isForever } from "../../shared/forever.ts";
import { closePages, describeInBrowser, findAxeViolations, screenshot, useBrowser } from "./browser.ts";
import { act, getFact, goTo, search, waitForText } from "./dashboard.ts";
import { useShop } from "./shop.ts";

useBrowser();
afterEach(closePages);

describeInBrowser("an action", () => {
  const { callApi, inspect, signIn } = useShop();

  async function openCustomer(key: string): Promise<Page> {
    await callApi("limit", { rule: "api", key, cost: 3 });
    const { page } = await signIn();
    await search(page, key, /allowed|banned/);
    await waitForText(getFact(page, "Usage"), /\d/);
    return page;
  }

  const banForever = (rule: string, key: string) =>
    callApi("block", { rule, key, seconds: "forever", reason: "Fraud" });

  it.each([
    ["its rule", 0],
    ["all rules", 1],
  ])("resets a counter under %s, and keeps the bans", async (_, index) => {
    const key = `reset-${index}`;
    await callApi("limit", { rule: "api", key, cost: 3 });
    await banForever("api", key);
    await banForever("mail", key);
    const { page } = await signIn();
    await search(page, key, /banned/);

    await act(page, "Reset counter", (form) => form.getByLabel("Apply to").selectOption({ index }));
    for (const rule of ["api", "mail"]) {
      const { accounts, statuses } = await callApi("inspect", { rule, key });
      expect([accounts[0].count, statuses[0].bans]).toMatchObject([0, [{ reason: "Fraud" }]]);
    }
    await waitForText(page.locator("#notice"), /^Reset the counter .* still banned permanently\.$/);
    await waitForText(page.locator("#timeline"), /Counter reset/);
    await waitForText(page.locator("#client-status"), /permanent/);
  });

  it("overrides a customer only under the rules that can have its key", async () => {
    const page = await openCustomer("initech");
    await act(page, "Override limit", (form) => form.getByLabel("Apply to").selectOption({ index: 1 }));

    const { overrides } = await callApi("overrides");
    expect(overrides.map(({ rule }: { rule: string }) => rule).sort()).toEqual(["api", "billed", "mail"]);
  });

  it("asks before a shorter override replaces a longer one", async () => {
    await callApi("override", { rule: "api", key: "hooli", limit: 500, seconds: 30 * 86_400 });
    const page = await openCustomer("hooli");

    await act(page, "Reset counter", async (form) => {
      await form.getByLabel("Afterwards").selectOption({ label: "No limit for 1 minute" });
      await form.locator('[type="submit"]').click();
      const consent = form.getByLabel("override of 500 under api until");
      await consent.waitFor();
      expect(await inspect("api", "hooli")).toMatchObject({ count: 3, override: { limit: 500 } });
      await consent.check();
    });
    expect(await inspect("api", "hooli")).toMatchObject({ count: 0, override: { limit: "unlimited" } });
  });

  it("removes a ban only after a confirmation, which a double click does not give", async () => {
    await callApi("block", { rule: "api", key: "stark", seconds: "forever", reason: "Chargeback" });
    const { page } = await signIn("#view=bans");
    const remove = page
      .locator("#bans tr", { hasText: "Chargeback" })
      .getByRole("button", { name: /^Remove/ });
    const confirm = page.getByRole("button", { name: "Confirm removal" });

    await remove.dblclick();
    await confirm.dispatchEvent("click", { detail: 2 });
    expect(await findAxeViolations(page)).toEqual([]);
    await screenshot(page, "remove-dialog");
    await page.keyboard.press("Escape");
    await remove.press("Enter");
    await page.keyboard.press("Enter");
    await confirm.waitFor({ state: "detached" });
    expect(isForever((await inspect("api", "stark")).bannedUntil)).toBe(true);

    await remove.click();
    await confirm.click();
    await waitForText(page.locator("#notice"), /^Lifted the ban/);
  });

  it("asks before the panel removes an override", async () => {
    await callApi("override", { rule: "api", key: "wayne", limit: 500, seconds: "forever" });
    const page = await openCustomer("wayne");

    await page.getByRole("button", { name: "Remove the override" }).dblclick();
    await waitForText(
      page.getByRole("dialog"),
      /^Remove the override of wayne under api\?Limit of 500 per month permanently/,
    );
    expect(await inspect("api", "wayne")).toMatchObject({ override: { limit: 500 } });
    await page.getByRole("button", { name: "Confirm removal" }).click();
    await page.locator("#override").waitFor({ state: "detached" });
  });

  it("sets an unlimited override", async () => {
    const page = await openCustomer("oscorp");
    await act(page, "Override limit", (form) => form.getByLabel("Unlimited").check());
    expect(await inspect("api", "oscorp")).toMatchObject({ override: { limit: "unlimited" } });
  });

  it("adds quota and credits, takes credits back, and shows each in the timeline", async () => {
    const page = await openCustomer("acme");
    await act(page, "Top up", (form) => form.getByLabel("Amount").fill("7"));
    await act(page, "Top up", async (form) => {
      await form.getByLabel("Amount").fill("50");
      await form.getByLabel("Valid").selectOption({ label: "Until used" });
    });
    await act(page, "Top up", async (form) => {
      await form.getByLabel("Amount").fill("20");
      await form.getByLabel("Take credits back").check();
      await screenshot(page, "take-back");
    });
    await waitForText(getFact(page, "Credits"), "30 left");

    const colleague = await openCustomer("acme");
    for (const each of [page, colleague]) {
      await waitForText(
        each.locator("#timeline"),
        /^20 credits taken back .*50 credits added .*Topped up by 7 /,
      );
      expect(await each.locator("#timeline li").count()).toBe(3);
    }
  });

  it("warns that a customer is still banned after a top-up", async () => {
    await callApi("limit", { rule: "api", key: "umbrella" });
    await banForever("api", "umbrella");
    const { page } = await signIn();
    await search(page, "umbrella", /banned/);
    await act(page, "Top up", (form) => form.getByLabel("Amount").fill("7"));
    await waitForText(page.locator("#notice .danger"), /^Added 7 .* still banned permanently\.$/);
  });

  it("is not offered as a top-up under a rule without periods", async () => {
    await callApi("limit", { rule: "site", key: "203.0.113.9" });
    const { page } = await signIn();
    await search(page, "203.0.113.9", /allowed/);
    await page.getByRole("button", { name: "Override limit" }).waitFor();
    expect(await page.getByRole("button", { name: "Top up" }).count()).toBe(0);
  });

  it("lists the plans that a rule's new limit lowers, and lowers none if it raises the rule", async () => {
    const { page } = await signIn("#view=overview&only=plans");
    await page.getByRole("button", { name: "Change a rule" }).click();
    await page.getByLabel("New limit").fill("4");
    await waitForText(
      page.locator("#lowered-plans"),
      "This also lowers the plans basic from 8 to 4, pro from 10 to 4 and max from unlimited to 4.",
    );

    await page.getByLabel("New limit").fill("7");
    await page.locator("#lowered-plans").waitFor({ state: "detached" });
    await page.getByRole("button", { name: "Apply" }).click();
    await waitForText(
      page.locator("#rules tbody"),
      /7 per hour.*basic: 8 per hour.*pro: 10 per hour.*max: unlimited/,
    );
  });

  it("names a plan whose own change ends if its rule is reverted", async () => {
    await callApi("rules/plans", { limit: 3, seconds: 600, confirm: true });
    await callApi("rules/plans", { plan: "pro", limit: 50, seconds: 600, confirm: true });
    const { page } = await signIn("#view=overview&only=plans");
    await page.getByRole("button", { name: "Revert plans", exact: true }).click();
    await waitForText(page.locator("#changed-plans"), "This also ends the separate change of the plan pro.");
  });

  it("shows a notice if it fails after its dialog was closed", async () => {
    const { page } = await signIn("#view=overview&only=mail");
    const { promise: closed, resolve } = Promise.withResolvers<void>();
    await page.route(/\/v1\/rules\/mail/, (route) => closed.then(() => route.abort()));

    await page.getByRole("button", { name: "Change a rule" }).click();
    await page.getByLabel("New limit").fill("300");
    await page.getByRole("button", { name: "Apply" }).click();
    await page.getByRole("button", { name: "Cancel" }).click();
    await page.locator("dialog").waitFor({ state: "detached" });
    resolve();
    await waitForText(page.locator("#notice"), "The change of mail failed: the Worker did not respond");
  });

  it("explains an error and a warning in the words of the page", async () => {
    await callApi("block", { rule: "*", key: "192.0.2.0/24", seconds: 600 });
    await callApi("block", { rule: "site", key: "192.0.2.7", seconds: 600 });
    const { page } = await signIn("#view=overview&only=site");
    await page.getByRole("button", { name: "Change a rule" }).click();
    await page.getByLabel("Ban rejected clients for").selectOption({ label: "1 minute" });
    await page.getByRole("button", { name: "Apply" }).click();
    await waitForText(page.getByRole("alert"), /^Ban rejected clients for: expected at least/);
    await page.keyboard.press("Escape");

    await goTo(page, "Clients");
    await search(page, "192.0.2.7", /banned/);
    await act(page, "Lift ban");
    await waitForText(
      page.locator("#notice"),
      /192\.0\.2\.0\/24.* remove that ban under Bans and overrides\.$/,
    );
  });
});
