/** The notes about bans that end before the client has quota again. */
import { expect, it } from "vitest";
import { groupRuleVariants } from "../../../../../cli/check/context/rule-groups.ts";
import { getRuleNotes } from "../../../../../cli/check/rule-warnings/rule-notes.ts";
import { parseTestRules } from "../../../shared/rules/rule-fixtures.ts";

const LOGIN = { name: "login", match: { path: "/login" }, limit: 5, window: "3h", block_for: "15m" };

const getNotes = (fields: object): string =>
  groupRuleVariants(parseTestRules({ ...LOGIN, ...fields }))
    .flatMap((entry) => getRuleNotes(entry, false))
    .join("\n");

it.each([
  [{}, "up to 3h"],
  [{ algorithm: "fixed-window", align: "first-request", threshold: 1, lease: 0, grace: 0 }, "up to 3h"],
  [{ algorithm: "token-bucket" }, "up to 36m"],
])("under %j, a ban of 15m gets a note that the client is rejected for %s", (fields, length) => {
  expect(getNotes(fields)).toMatch(new RegExp(`ban of 15m.*rejected for ${length}.*another ban.*block_for`));
});

it("says that a retry escalates a short first ban", () => {
  expect(getNotes({ block_for: ["15m", "1d"] })).toMatch(/first ban of 15m.*up to 3h.*the next longer ban/);
});

it.each([
  { block_for: "3h" },
  { block_for: undefined },
  { algorithm: "token-bucket", block_for: "36m" },
  { action: { kind: "tag" } },
])("there is no note for %j", (fields) => {
  expect(getNotes(fields)).toBe("");
});
