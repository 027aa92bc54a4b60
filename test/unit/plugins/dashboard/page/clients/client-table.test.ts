/** The rows of the dashboard's table of clients. */
import { describe, expect, it } from "vitest";
import type { LiveRule } from "../../../../../../plugins/api/logic/dashboard-stream.ts";
import { buildTableRows } from "../../../../../../plugins/dashboard/page/clients/client-table.ts";
import { buildOverview } from "../../../../../../plugins/dashboard/page/snapshot.ts";
import { createState } from "../../../../../../plugins/dashboard/page/stream/state.ts";
import { applyMessage } from "../../../../../../plugins/dashboard/page/stream/state-updates.ts";
import { HOUR_MS } from "../../../../../../plugins/dashboard/page/traffic/traffic.ts";
import type { ManualChangeView } from "../../../../../../shared/protocol/manual-change.ts";

const NOW = Date.UTC(2026, 0, 10, 12, 30);

describe("clients that are not limited", () => {
  const base = {
    windowMs: HOUR_MS,
    threshold: 4,
    algorithm: "sliding-window",
    mode: "enforce",
    guarantee: "",
    onFailure: "local",
  } as const;
  const rules: readonly LiveRule[] = [
    { ...base, name: "small", version: "small", limit: 10 },
    { ...base, name: "large", version: "large", limit: 1_000 },
    { ...base, name: "plans", version: "plans", limit: 10 },
    { ...base, name: "plans", version: "plans", variantId: "pro", plan: "pro", limit: 100 },
  ];

  function listRows(
    usage: readonly (readonly [rule: string, used: number])[],
    change?: Partial<ManualChangeView>,
  ) {
    const state = createState();
    applyMessage(state, { kind: "hello", mayChange: true, now: NOW, pop: "LHR", rules });
    const keys = usage.map(([rule, used], index) => ({
      pop: "LHR",
      source: "a",
      rule,
      key: `ip=192.0.2.${index}`,
      hash: `${index}`.repeat(32),
      window: 1,
      used,
      claimed: true,
      blockedUntil: null,
      blockedSince: null,
    }));
    applyMessage(state, { kind: "keys", at: NOW, region: "weur", keys });
    if (change !== undefined) {
      state.everywhere.addOwnChange(
        { at: NOW, by: "you", what: "", rule: "small", hash: "0".repeat(32), key: "", ...change },
        NOW,
      );
    }
    return buildTableRows(state, [], buildOverview(state, undefined, NOW)).map(({ status, used, limit }) => [
      status,
      used,
      limit,
    ]);
  }

  it("are ordered by the fraction of their limit, and not by their count", () => {
    expect(
      listRows([
        ["large", 500],
        ["small", 8],
        ["small", 10],
      ]),
    ).toEqual([
      ["at-limit", 10, 10],
      ["near", 8, 10],
      ["allowed", 500, 1_000],
    ]);
  });

  it("have no limit in the table if it depends on a plan that isolates do not report", () => {
    expect(listRows([["plans", 9]])).toEqual([["allowed", 9, undefined]]);
  });

  it.each([
    [{ what: "block", forever: true }, ["banned", 10, 10]],
    [{ what: "override", limit: 50, seconds: 60 }, ["allowed", 10, 50]],
    [{ what: "unblock" }, ["allowed", undefined, 10]],
  ] as const)("show the action %j before a hub reports it", (change, expected) => {
    expect(listRows([["small", 10]], change)).toEqual([expected]);
  });
});
