/** How the dashboard shows leases, grace and automatic thresholds. */
import { describe, expect, it } from "vitest";
import {
  formatSettings,
  getSettingFacts,
} from "../../../../../../plugins/dashboard/page/rules/rule-settings.ts";

describe("a rule's settings in the dashboard", () => {
  it("are listed only if they are enabled, and spread only if it is off", () => {
    expect(formatSettings({})).toBe("");
    expect(formatSettings({ lease: 0, grace: 0, spread: "auto" })).toBe("");
    expect(formatSettings({ excessMax: 0.05, lease: "auto", grace: 2, spread: "off" })).toBe(
      "excess_max 0.05 · lease auto · grace 2 · spread off",
    );
    expect(formatSettings({ lease: 0.1 })).toBe("lease 0.1");
  });

  it("add a client's leased quota and threshold to its details only if they are enabled", () => {
    const row = { ahead: 5, threshold: 2 };
    const account = { lent: 8 };
    for (const off of [{}, { lease: 0, grace: 0 }]) {
      expect(getSettingFacts(off, row, account)).toEqual({ lent: null, threshold: null });
    }
    const all = { excessMax: 0.05, lease: "auto" } as const;
    expect(getSettingFacts(all, row, account)).toEqual({ lent: "8, 5 left", threshold: "2" });
    // An isolate's report may be older than the return of its lease, so the owner's figure is the maximum.
    expect(getSettingFacts({ grace: 2 }, row, { lent: 3 })).toMatchObject({ lent: "3, 3 left" });
    expect(getSettingFacts(all, undefined, undefined)).toEqual({ lent: "0", threshold: "–" });
  });
});
