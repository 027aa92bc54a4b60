import { expect, it } from "vitest";
import { buildNotice } from "../../../../../../plugins/dashboard/page/bans/action-notice.ts";

const NOW = Date.UTC(2027, 0, 1);
const done = { effectiveAt: 0, warning: undefined };

it("gives a warning once, however many rules have it", () => {
  const results = ["a", "b", "c"].map((rule) => ({
    ...done,
    rule,
    warning: rule === "a" ? undefined : "no effect",
  }));
  expect(buildNotice({ kind: "block", seconds: 60 }, "ann", results, NOW).text).toBe(
    "Stored a ban for ann under a, b and c. Warning for b and c: no effect.",
  );
});

it("names the rules under which a longer ban stays", () => {
  const results = [
    { ...done, rule: "a" },
    { ...done, rule: "b", keptLongerBan: true },
  ];
  expect(buildNotice({ kind: "block", seconds: 60 }, "ann", results, NOW).text).toBe(
    "Banned ann under a. A longer ban of ann stays in force under b. To replace it, select “Replace a longer ban” and ban again.",
  );
});

it("says that a client is still rejected after its ban is lifted", () => {
  const lift = (blockedUntil: number) =>
    buildNotice({ kind: "unban" }, "ann", [{ ...done, rule: "a", blockedUntil }], NOW);
  expect(lift(NOW + 60_000).text).toMatch(
    /^Lifted the ban of ann under a\. Warning: the client is still rejected until /,
  );
  expect(lift(NOW)).toEqual({ text: "Lifted the ban of ann under a.", isError: false });
});
