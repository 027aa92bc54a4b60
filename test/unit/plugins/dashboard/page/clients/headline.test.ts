/** The sentence at the top of the dashboard. */
import { describe, expect, it } from "vitest";
import { buildHeadline } from "../../../../../../plugins/dashboard/page/clients/headline.ts";

describe("the headline", () => {
  const overview = {
    clients: 1_801,
    isEstimate: false,
    isAtLeast: false,
    deniedPerSecond: 12,
    rules: [
      { rule: "search", clients: 1_800 },
      { rule: "api", clients: 1 },
    ],
  };
  const formatHeadline = (
    fields: Partial<typeof overview> = {},
    ruleName?: string,
    isPast = false,
  ): string => {
    const { text, rule } = buildHeadline({ ...overview, ...fields }, ruleName, isPast);
    return rule === undefined ? text : `${text} ${rule}`;
  };

  it("has the number of limited clients, the rejection rate and the main rule", () => {
    expect(formatHeadline()).toBe("1,801 clients limited · 12 rejected/s · nearly all by search");
    expect(formatHeadline({ clients: 1_800 }, "search")).toBe(
      "1,800 clients limited · 12 rejected/s · by search",
    );
    expect(formatHeadline({}, undefined, true)).toBe(
      "1,801 clients were limited · 12 rejected/s · nearly all by search",
    );
    expect(formatHeadline({ clients: 8_231, isEstimate: true, rules: [] })).toBe(
      "About 8,200 clients limited · 12 rejected/s",
    );
    expect(formatHeadline({ clients: 1, rules: [{ rule: "api", clients: 1 }] })).toBe(
      "1 client limited · 12 rejected/s · by api",
    );
  });

  it("says that no clients are limited only if all regions have reported and nothing is rejected", () => {
    const none = { clients: 0, rules: [] };
    expect(formatHeadline({ ...none, deniedPerSecond: 0 })).toBe("No clients are limited.");
    expect(formatHeadline(none)).toBe("12 rejected/s · identifying the clients…");
    expect(formatHeadline({ ...none, deniedPerSecond: 0, isAtLeast: true })).toMatch(
      /^No limited clients are known, but some regions/,
    );
    expect(formatHeadline({ ...none, clients: undefined as never })).toMatch(/^Loading/);
  });
});
