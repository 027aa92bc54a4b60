/** Two on-call engineers change the same rule, each in a separate dashboard. */
import { expect, it } from "vitest";
import { startCluster } from "../../loadtest/cluster/cluster.ts";
import {
  describeInBrowser,
  findAxeViolations,
  openPage,
  PHONE_DARK,
  screenshot,
  useBrowser,
} from "./browser.ts";
import { getCell, getClientRows, goTo, waitForText } from "./dashboard.ts";

const RULES = { api: { match: { path: "/api" }, limit: 100, window: "1h", deadline: "10s" } };
useBrowser();

describeInBrowser("a rule", () => {
  it("can be changed on the dashboard, and a colleague sees the change before reverting it", async ({
    onTestFinished,
  }) => {
    const cluster = await startCluster({ rules: RULES, pops: ["LHR"], distance: 0 });
    onTestFinished(cluster.stop);
    const visit = async (client: number) =>
      (await fetch(`${cluster.pops[0]?.url}/api`, { headers: { "CF-Connecting-IP": `10.0.0.${client}` } }))
        .status;
    for (let sent = 0; sent < 12 * 6; sent += 1) {
      await visit(sent % 12);
    }
    const { page: ana } = await openPage(`${cluster.url}/#view=clients`);
    const { page: bo } = await openPage(`${cluster.url}/#view=overview`, PHONE_DARK);
    // Isolates report their clients once a page is open.
    await getClientRows(ana).nth(11).waitFor();

    await goTo(ana, "Overview");
    await ana.getByRole("button", { name: "Change a rule" }).click();
    await ana.getByLabel("New limit").fill("5");
    await ana.getByLabel("Your name").fill("<b>Ana");
    await ana.getByRole("button", { name: "Apply", exact: true }).click();
    await ana.getByText("At least 12 clients would be rejected immediately.").waitFor();
    await screenshot(ana, "rule-change-confirm", false);
    expect([await visit(0), await findAxeViolations(ana)]).toEqual([200, []]);
    await ana.getByRole("button", { name: "Apply anyway" }).click();

    await waitForText(
      bo.locator("#rule-changes"),
      /api allows 5 per hour instead of 100 until \d\d:\d\d, set by <b>Ana/,
    );
    await waitForText(getCell(bo.locator("#rules .is-changed"), "Limit"), "5 per hour");
    expect(await visit(1)).toBe(429);
    await screenshot(ana, "rule-change-made");
    await screenshot(bo, "rule-change-seen");
    await bo.getByRole("button", { name: "Revert api" }).click();
    await bo.getByRole("button", { name: "Revert", exact: true }).click();
    await bo.getByText(/This replaces a change: api allows 5 per hour .* set by <b>Ana/).waitFor();
    await screenshot(bo, "rule-change-end", false);
    await bo.getByRole("button", { name: "Revert anyway" }).click();
    await ana.locator("#rule-changes").waitFor({ state: "hidden" });
    expect(await visit(1)).toBe(200);
  });
});
