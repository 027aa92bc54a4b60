/** The retry time that an isolate reports from a cached ban. */
import { describe, expect, it } from "vitest";
import { FOREVER } from "../../../../../shared/forever.ts";
import type { CommandAction } from "../../../../../shared/protocol/commands.ts";
import { type EpochMs, epochMs } from "../../../../../shared/time.ts";
import { readRules } from "../../../../../simulation/tools/read-rules.ts";
import { ManualWorld } from "../../../support/manual-world.ts";
import { at, MINUTE } from "../../../support/test-owner.ts";

const MONTH_END = epochMs(Date.parse("2023-12-01T00:00Z"));
const BAN_END = at(MINUTE);

/** Uses some quota at one isolate, bans the client, and returns the retry time that another isolate reports. */
function getRetryAt(
  rule: object,
  used: number,
  cost: number,
  until = BAN_END,
  first?: CommandAction,
): EpochMs | undefined {
  const world = new ManualWorld({ nodes: 2, rules: readRules([{ limit: 10, threshold: 1, ...rule }]) });
  if (first !== undefined) {
    world.command(first);
  }
  if (used > 0) {
    world.requestAndDeliver(0, { cost: used });
  }
  world.command({ kind: "block", until });
  world.deliverAll();
  const { decision } = world.request(1, { cost });
  expect(decision).toMatchObject({ admitted: false, how: "blocked" });
  return decision?.retryAt;
}

describe("under a monthly quota of 10", () => {
  const month = { window: "month" };

  it.each([
    [0, 5, BAN_END],
    [5, 5, BAN_END],
    [6, 5, MONTH_END],
    [9, 1, BAN_END],
    [10, 1, MONTH_END],
  ])("a banned client that has used %i may retry a cost of %i at %i", (used, cost, retryAt) => {
    expect(getRetryAt(month, used, cost)).toBe(retryAt);
  });

  it("counts a top-up", () => {
    expect(getRetryAt(month, 10, 5, BAN_END, { kind: "adjust", type: "top-up", amount: 5 })).toBe(BAN_END);
  });

  it.each([
    [2 * MINUTE, BAN_END],
    [MINUTE / 2, MONTH_END],
  ])("counts an override of %i ms only if it outlasts the ban", (ms, retryAt) => {
    expect(getRetryAt(month, 10, 5, BAN_END, { kind: "override", limit: 20, until: at(ms) })).toBe(retryAt);
  });

  it("the owner ignores an override that ends before the ban, too", () => {
    const world = new ManualWorld({ nodes: 1, rules: readRules([{ limit: 10, threshold: 1, ...month }]) });
    world.requestAndDeliver(0, { cost: 6 });
    world.command({ kind: "override", limit: 20, until: at(MINUTE / 2) });
    world.command({ kind: "block", until: BAN_END });
    expect(world.command({ kind: "peek", cost: 5 })).toMatchObject({ result: { retryAt: MONTH_END } });
  });

  it("reports a permanent ban as permanent", () => {
    expect(getRetryAt(month, 6, 5, FOREVER)).toBeGreaterThanOrEqual(FOREVER);
  });
});

it("counts the tokens that a bucket refills during the ban", () => {
  const bucket = { algorithm: "token-bucket", window: "2m" };
  expect(getRetryAt(bucket, 9, 5)).toBe(BAN_END);
  expect(getRetryAt(bucket, 9, 7)).toBeGreaterThan(BAN_END);
});
