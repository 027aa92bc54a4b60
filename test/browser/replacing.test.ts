/** An operator does not end a permanent ban or override by accident. */
import { afterEach, expect, it, onTestFinished } from "vitest";
import { isForever } from "../../shared/forever.ts";
import { closePages, describeInBrowser, openPage, useBrowser } from "./browser.ts";
import { act, goTo, search, waitForText } from "./dashboard.ts";
import { startDeployedWorker } from "./deployed-worker.ts";

const TOKEN = "correct horse battery staple";
const RULES = { api: { match: { path: "/api" }, limit: 3, window: "1h", exact: true, deadline: "10s" } };
const ADDRESS = "203.0.113.9";
const NETWORK = "198.51.100.0/24";

useBrowser();
afterEach(closePages);

describeInBrowser("a permanent entry", () => {
  it("is replaced only if the operator says so", async () => {
    const worker = await startDeployedWorker(TOKEN, { RULES });
    onTestFinished(() => worker.stop());
    const post = async (route: string, body: object) => {
      const init = {
        method: "POST",
        headers: { Authorization: `Bearer ${TOKEN}` },
        body: JSON.stringify(body),
      };
      const response = await fetch(`${worker.url}/_onecount/v1/${route}`, init);
      return (await response.json()) as { accounts: { bannedUntil: number; override: { limit: number } }[] };
    };
    const inspect = async (rule: string, key: string) => (await post("inspect", { rule, key })).accounts[0];
    const isPermanent = async (rule: string, key: string) =>
      isForever((await inspect(rule, key))?.bannedUntil ?? 0);

    await post("override", { rule: "api", key: ADDRESS, limit: 50, seconds: "forever" });
    await post("block", { rule: "api", key: ADDRESS, seconds: "forever" });
    await post("block", { rule: "*", key: NETWORK, seconds: "forever" });
    const { page, problems } = await openPage(`${worker.url}/_onecount/live/`);
    await page.fill("#token", TOKEN);
    await page.keyboard.press("Enter");
    await page.waitForSelector('#status[data-kind="live"]');
    await search(page, ADDRESS, /banned/);

    // A client's ban
    const notice = page.locator("#notice");
    await act(page, "Ban", (form) => form.getByLabel("Apply to").selectOption({ label: "Only api" }));
    await waitForText(
      notice,
      /^A longer ban of .* stays in force under api\. To replace it, select “Replace a longer ban”/,
    );
    expect(await isPermanent("api", ADDRESS)).toBe(true);
    expect(await page.locator("#timeline").textContent()).not.toMatch(/for 1 h/);
    await act(page, "Ban", async (form) => {
      await form.getByLabel("Apply to").selectOption({ label: "Only api" });
      await form.getByLabel("Replace a longer ban").check();
    });
    await waitForText(page.locator("#timeline"), /for 1 h/);
    expect(await isPermanent("api", ADDRESS)).toBe(false);

    // Both forms that set a temporary override
    const form = page.locator("#panel form");
    const consent = form.getByLabel("override of 50 under api permanently");
    await page.getByRole("button", { name: "Reset counter" }).click();
    await form.getByLabel("Afterwards").selectOption({ index: 1 });
    await form.locator('[type="submit"]').click();
    await consent.waitFor();
    await act(page, "Override limit", async () => {
      await form.getByLabel("New limit").fill("7");
      await form.locator('[type="submit"]').click();
      await consent.waitFor();
      await form.locator('[type="submit"]').click();
      expect((await inspect("api", ADDRESS))?.override.limit).toBe(50);
      await consent.check();
    });
    expect((await inspect("api", ADDRESS))?.override.limit).toBe(7);

    // A network's ban
    await goTo(page, "Bans and overrides");
    for (const replaces of [false, true]) {
      await page.getByRole("button", { name: "Ban an address or network" }).click();
      await page.getByLabel("IP address or range").fill(NETWORK);
      await page.getByLabel("Replace a longer ban").setChecked(replaces);
      await page.getByRole("button", { name: "Ban", exact: true }).click();
      await waitForText(
        notice,
        replaces ? /^Banned .* on the whole site/ : /^A longer ban .* on the whole site/,
      );
      expect(await isPermanent("*", NETWORK)).toBe(!replaces);
    }
    expect(problems).toEqual([]);
  });
});
