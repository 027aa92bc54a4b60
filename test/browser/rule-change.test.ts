/** Two people on call, each at a page of their own, change the same rule. */
import { expect, it } from "vitest";
import { startCluster } from "../../loadtest/cluster/cluster.ts";
import { describeInBrowser, openPage, PHONE_DARK, screenshot, useBrowser, violations } from "./browser.ts";

const RULES = [{ name: "api", match: { path: "/api" }, limit: 100, window: "1h", deadline: "10s" }];
useBrowser();

describeInBrowser("a rule", () => {
  it("is changed by a button, and a colleague sees that before ending it", async ({ onTestFinished }) => {
    const cluster = await startCluster({ rules: RULES, pops: ["LHR"], distance: 0 });
    onTestFinished(cluster.stop);
    const visit = async (client: number) =>
      (await fetch(`${cluster.pops[0]?.url}/api`, { headers: { "CF-Connecting-IP": `10.0.0.${client}` } }))
        .status;
    for (let sent = 0; sent < 12 * 6; sent += 1) await visit(sent % 12);
    const { page: ana } = await openPage(cluster.url);
    const { page: bo } = await openPage(cluster.url, PHONE_DARK);
    // Isolates report their clients once a page is open.
    await ana.locator("#clients tr").nth(9).waitFor({ state: "attached" });

    await ana.getByRole("button", { name: "Change a rule" }).click();
    await ana.locator("#rule-change-limit").fill("5");
    await ana.locator("#rule-change-who").fill("<b>Ana");
    await ana.getByRole("button", { name: "Change for everybody" }).click();
    await ana.getByText("At least 12 of its clients would be denied at once.").waitFor();
    await screenshot(ana, "rule-change-confirm", false);
    expect([await visit(0), await violations(ana)]).toEqual([200, []]);
    await ana.getByRole("button", { name: "Change it all the same" }).click();

    await bo
      .locator("#changed-rules")
      .getByText("<b>Ana: api admits 5 an hour instead of 100 until")
      .waitFor();
    expect(await visit(1)).toBe(429);
    await screenshot(ana, "rule-change-made");
    await screenshot(bo, "rule-change-seen");
    await bo.getByRole("button", { name: "End the change of api" }).click();
    await bo.getByRole("button", { name: "End the change", exact: true }).click();
    await bo.getByText("This replaces <b>Ana: api admits 5 an hour").waitFor();
    await screenshot(bo, "rule-change-end", false);
    await bo.getByRole("button", { name: "End it all the same" }).click();
    await ana.locator("#rule-changes").waitFor({ state: "hidden" });
    expect(await visit(1)).toBe(200);
  });
});
