/** Customers at their limit get quota again. `test/virtual/monitoring/quota-returns.test.ts` adds deployments and restarts. */
import { afterEach, expect, it, onTestFinished } from "vitest";
import { closePages, describeInBrowser, openPage, useBrowser } from "./browser.ts";
import { getLimitedRows, goTo, search, waitForText } from "./dashboard.ts";
import { startDeployedWorker, toSpecifier } from "./deployed-worker.ts";

const TOKEN = "correct horse battery staple";

const SHOP = `
import { createLimiter } from ${toSpecifier("presets/library.ts")};
import { dashboard } from ${toSpecifier("plugins/dashboard/index.ts")};
export { KeyOwner, RegionHub } from ${toSpecifier("presets/library.ts")};
const rule = { match: false, limit: 5, window: "month", deadline: "10s" };
const limiter = createLimiter({
  rules: { api: { ...rule, limits: { pro: 1000 } }, strict: { ...rule, block_for: "10d" }, raised: rule, shadowed: rule },
  plugins: [dashboard],
});
export default limiter.protect(async (request) => {
  const [method, ...args] = await request.json();
  return Response.json(await limiter[method](...args));
});`;

/** A call of the limiter: its method, and its arguments after the rule and the key. */
type Call = readonly [method: string, ...args: unknown[]];

/** Each customer is named after the way in which it gets quota. */
const CUSTOMERS: Readonly<Record<string, { rule?: string; before?: Call; regain?: Call }>> = {
  plan: { regain: ["limit", { plan: "pro" }] },
  "limit-from-code": { regain: ["limit", { limit: 500 }] },
  credits: { regain: ["topUp", 500, { carryOver: true }] },
  "top-up": { regain: ["topUp", 500] },
  "set-count": { regain: ["setCount", 0] },
  refund: { regain: ["refund", { cost: 3 }] },
  reset: { regain: ["reset"] },
  override: { regain: ["override", 500, "1d"] },
  "removed-override": { before: ["override", 1, "1d"], regain: ["removeOverride"] },
  unban: { before: ["block", "1d"], regain: ["unban"] },
  "shorter-ban": { before: ["block", "1d"], regain: ["block", "1s", { replace: true }] },
  "automatic-ban": { rule: "strict", regain: ["topUp", 500] },
  "raised-limit": { rule: "raised" },
  "shadow-mode": { rule: "shadowed" },
  bystander: {},
};

useBrowser();
afterEach(closePages);

describeInBrowser("a customer with quota again", () => {
  it("leaves the table, and the search and the panel agree", { timeout: 300_000 }, async () => {
    const worker = await startDeployedWorker(
      TOKEN,
      { RULES: {}, KEY_DISPLAY: "plain" },
      undefined,
      false,
      SHOP,
    );
    onTestFinished(() => worker.stop());
    const post = async (path: string, body: unknown) => {
      const headers = { Authorization: `Bearer ${TOKEN}` };
      const response = await fetch(worker.url + path, {
        method: "POST",
        headers,
        body: JSON.stringify(body),
      });
      expect(response.status).toBe(200);
      return (await response.json()) as { success?: boolean };
    };
    const call = (name: string, [method, ...args]: Call) =>
      post("/", [method, CUSTOMERS[name]?.rule ?? "api", name, ...args]);

    const { page, problems } = await openPage(`${worker.url}/_onecount/live/`);
    await page.fill("#token", TOKEN);
    await page.keyboard.press("Enter");
    await goTo(page, "Clients");
    const expectLimited = (names: readonly string[]) =>
      expect
        .poll(async () => (await getLimitedRows(page).locator(".who").allTextContents()).sort(), {
          interval: 1_000,
          timeout: 150_000,
        })
        .toEqual(names.map((name) => `key=${name}`).sort());

    for (const [name, { before }] of Object.entries(CUSTOMERS)) {
      if (before) {
        await call(name, before);
      }
      for (let sent = 0; (await call(name, ["limit"])).success; sent += 1) {
        expect(sent).toBeLessThan(20);
      }
    }
    await expectLimited(Object.keys(CUSTOMERS));

    for (const [name, { regain }] of Object.entries(CUSTOMERS)) {
      if (regain) {
        await call(name, regain);
      }
    }
    await post("/_onecount/v1/rules/raised", { limit: 500, seconds: 3_600 });
    await post("/_onecount/v1/rules/shadowed", { mode: "shadow", seconds: 3_600 });
    await expectLimited(["bystander"]);

    for (const name of ["plan", "credits", "top-up", "raised-limit"]) {
      await search(page, name, /: allowed, \d+ of/);
      await waitForText(page.locator("#client-status"), /^Allowed, \d+ of/);
    }
    await search(page, "bystander", /: (rejected|limited) by api/);
    expect(problems).toEqual([]);
  });
});
