/** An operator bans an abuser on the whole site, with the default settings. */
import { afterEach, expect, it, onTestFinished } from "vitest";
import { closePages, describeInBrowser, openPage, useBrowser } from "./browser.ts";
import { act, getLimitedRows, goTo, search, waitForText } from "./dashboard.ts";
import { startDeployedWorker, toSpecifier } from "./deployed-worker.ts";

const TOKEN = "correct horse battery staple";
const ABUSER = "203.0.113.66";
const RULES = {
  login: { match: { path: "/login" }, limit: 3, window: "1h", deadline: "10s" },
  users: { match: { path: "/api" }, key: ["header:x-user"], limit: 10_000, window: "1h" },
};
const PATHS = ["/api", "/unmatched"];

/** Calls the storage as Better Auth does, with the limiter of the recipe. */
const BETTER_AUTH = `
import { createBetterAuthStorage } from ${toSpecifier("presets/adapters.ts")};
import { createLimiter } from ${toSpecifier("presets/library.ts")};
import { dashboard } from ${toSpecifier("plugins/dashboard/index.ts")};
export { KeyOwner, RegionHub } from ${toSpecifier("presets/library.ts")};
const limiter = createLimiter({ rules: { auth: { match: false, limit: 100, window: "10s" } }, plugins: [dashboard] });
export default limiter.protect({
  async fetch(request) {
    const { pathname } = new URL(request.url);
    if (pathname === "/unmatched") return new Response();
    const key = request.headers.get("cf-connecting-ip") + "|" + pathname;
    const rule = pathname === "/sign-in/email" ? { window: 900, max: 3 } : { window: 10, max: 100 };
    const { allowed } = await createBetterAuthStorage(limiter, "auth", { request }).consume(key, rule);
    return new Response(null, { status: allowed ? 200 : 429 });
  },
});`;

const TWO_RULES = `
import { createLimiter } from ${toSpecifier("presets/library.ts")};
import { dashboard } from ${toSpecifier("plugins/dashboard/index.ts")};
export { KeyOwner, RegionHub } from ${toSpecifier("presets/library.ts")};
const rule = { match: false, limit: 10, window: "1h" };
const limiter = createLimiter({ rules: { visitors: rule, users: rule }, plugins: [dashboard] });
export default limiter.protect(() => new Response());`;

useBrowser();
afterEach(closePages);

async function start(hasApplication = false, code?: string) {
  const worker = await startDeployedWorker(
    TOKEN,
    { RULES: code ? {} : RULES, KEY_DISPLAY: "hash" },
    undefined,
    hasApplication,
    code,
  );
  onTestFinished(() => worker.stop());
  const send = async (path: string, ip = ABUSER): Promise<number> => {
    const response = await fetch((worker.applicationUrl ?? worker.url) + path, {
      headers: { "CF-Connecting-IP": ip, "x-user": "ann" },
    });
    await response.text();
    return response.status;
  };
  const expectStatus = (status: number, ip?: string) =>
    expect
      .poll(() => Promise.all(PATHS.map((path) => send(path, ip))), { interval: 300, timeout: 30_000 })
      .toEqual([status, status]);
  const { page, problems } = await openPage(`${worker.url}/_onecount/live/`);
  await page.fill("#token", TOKEN);
  await page.keyboard.press("Enter");
  await page.waitForSelector('#status[data-kind="live"]');
  const ban = (rule: string, key: string) =>
    fetch(`${worker.url}/_onecount/v1/block`, {
      method: "POST",
      headers: { Authorization: `Bearer ${TOKEN}` },
      body: JSON.stringify({ rule, key, seconds: 600 }),
    });
  return { ban, page, problems, send, expectStatus };
}

describeInBrowser("a site-wide ban", () => {
  it.each([
    ["in the same Worker", false],
    ["in its own Worker", true],
  ])(
    "is set and lifted from the abuser's row, which is a hash, with the limiter %s",
    async (_, hasApplication) => {
      const { page, problems, send, expectStatus } = await start(hasApplication);
      await goTo(page, "Clients");
      for (let sent = 0; sent < 6; sent += 1) {
        await send("/login");
      }
      await page.locator("#clients .is-over .who").first().click();
      await act(page, "Ban");
      await waitForText(page.locator("#notice"), /^Banned [\da-f]{32} on the whole site\.$/);
      await expectStatus(429);
      await expectStatus(200, "203.0.113.67");
      await waitForText(page.locator("#site-ban"), "The client is banned on the whole site.");
      await act(page, "Lift ban");
      await waitForText(
        page.locator("#notice"),
        /^Lifted the ban of [\da-f]{32} on the whole site\. Warning: the rule "login" still rejects the client\.$/,
      );
      await expectStatus(200);
      expect(await page.content()).not.toContain(ABUSER);
      expect(problems).toEqual([]);
    },
  );

  it.each([
    ["a rule", "/login", undefined],
    ["Better Auth", "/sign-in/email", BETTER_AUTH],
  ])("gives a password guesser under %s one name and one status", async (_, path, code) => {
    const { page, problems, send, expectStatus, ban } = await start(false, code);
    await goTo(page, "Clients");
    for (let sent = 0; sent < 6; sent += 1) {
      await send(path);
    }
    await search(page, ABUSER, /: (?:limited|rejected) by/);
    await goTo(page, "Overview");
    await goTo(page, "Clients");
    await page.locator("#clients .is-over .who").first().click();
    await act(page, "Ban");
    const notice = page.locator("#notice");
    await waitForText(notice, /^Banned [\da-f]{32} on the whole site\.$/);
    const hash = /[\da-f]{32}/.exec((await notice.textContent()) ?? "")?.[0];
    await page.locator("#clients .is-over:not(.is-gone)").waitFor({ state: "detached" });
    expect(await getLimitedRows(page).count()).toBe(1);
    await expectStatus(429);
    await expectStatus(200, "203.0.113.67");
    await search(page, ABUSER, /banned/);

    await ban("*", "203.0.113.0/24");
    await goTo(page, "Bans and overrides");
    await page.getByRole("button", { name: `Remove: ban of ${hash} on the whole site` }).waitFor();
    await page.locator("#bans .row-button").click();
    await waitForText(page.locator("#timeline .banned"), /on the whole site by/);
    await act(page, "Lift ban");
    await waitForText(notice, /^Lifted the ban of .* Warning: .*network/);
    expect(problems).toEqual([]);
  });

  it("names a network's ban under another rule after a lift under all rules", async () => {
    const { page, problems, ban } = await start(false, TWO_RULES);
    await ban("visitors", ABUSER);
    await ban("users", `${ABUSER}/32`);
    await goTo(page, "Clients");
    await search(page, ABUSER, /banned/);
    await act(page, "Lift ban", (form) => form.getByLabel("Apply to").selectOption({ index: 1 }));
    await waitForText(page.locator("#notice"), /Warning for users: .*banned network 203\.0\.113\.66\/32/);
    expect(problems).toEqual([]);
  });

  it("is set for an entered address, and lifted in the list", async () => {
    const { page, problems, expectStatus } = await start();
    await goTo(page, "Bans and overrides");
    await page.getByRole("button", { name: "Ban an address or network" }).click();
    await page.getByLabel("IP address or range").fill(ABUSER);
    await page.getByRole("button", { name: "Ban", exact: true }).click();
    const row = page.locator("#bans tbody tr").filter({ hasText: "Whole site" });
    await row.waitFor();
    await expectStatus(429);
    for (const name of [/^Remove/, /^Confirm/]) {
      await row.getByRole("button", { name }).click();
    }
    await row.waitFor({ state: "detached" });
    await expectStatus(200);
    expect(problems).toEqual([]);
  });
});
