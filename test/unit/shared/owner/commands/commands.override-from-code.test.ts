/** An override from application code, which every isolate repeats. */
import { expect, it } from "vitest";
import { Account } from "../../../../../shared/owner/account.ts";
import { applyCommand } from "../../../../../shared/owner/commands/commands.ts";
import { decodeRow, encodeRow } from "../../../../../shared/owner/row.ts";
import { buildPolicy } from "../../../../../shared/rules/policy.ts";
import { getWindowAlignment } from "../../../../../shared/rules/window-alignment.ts";
import { epochMs } from "../../../../../shared/time.ts";
import { parseTestRule } from "../../rules/rule-fixtures.ts";

const START = 1_800_000_000_000;
const MINUTE = 60_000;

it("an override from code is stored and announced only when it changes or needs renewal, and never replaces a manual one", () => {
  const rule = parseTestRule({ limit: 5 });
  const client = {
    rule: buildPolicy(rule, getWindowAlignment(rule, 0, epochMs(START))),
    key: "0".repeat(32),
  };
  let account = new Account(client);
  const override = (minute: number, limit: number | null, byCode: boolean) => {
    const now = epochMs(START + minute * MINUTE);
    const fields = limit === null ? { limit } : { limit, until: epochMs(now + 60 * MINUTE) };
    const { step } = applyCommand(
      account,
      { ...client, action: { kind: "override", ...fields, ...(byCode && { byCode }) } },
      now,
    );
    account = decodeRow(encodeRow(account, now)) as Account;
    return [account.override?.limit, step.store, step.announcement !== undefined];
  };
  expect(override(0, 50, true)).toEqual([50, true, true]);
  expect(override(14, 50, true)).toEqual([50, false, false]);
  expect(override(15, 50, true)).toEqual([50, true, true]);
  expect(override(16, 60, true)).toEqual([60, true, true]);
  expect(override(17, null, true)).toEqual([undefined, true, true]);
  expect(override(18, 7, false)).toEqual([7, true, true]);
  expect(override(19, 60, true)).toEqual([7, false, false]);
  expect(override(20, null, true)).toEqual([7, false, false]);
  expect(override(78, 60, true)).toEqual([60, true, true]);
});
