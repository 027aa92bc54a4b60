import { expect, it } from "vitest";
import type { Call } from "../../../../cli/probe/history.ts";
import { checkUpgradeHistory } from "../../../../loadtest/faults/upgrade.ts";

/** The limit is 1 per 10 s. `a1` allows a request at 0 s and ends at 1 s. Then `b2` decides a second request. */
function check(oldIsolates: string[], outcome: Call["outcome"], at: number): string[] {
  const guarantee = {
    limit: 1,
    windowMs: 10_000,
    localAllowance: 0,
    leasesMax: 0,
    onFailure: "local",
  } as const;
  const calls: Call[] = [
    { isolate: "a1", sentAt: 0, receivedAt: 10, outcome: "allowed", source: "owner" },
    { isolate: "b2", sentAt: at, receivedAt: at + 10, outcome, source: "owner" },
  ];
  const disruptions = [{ at: 1_000, description: "upgrade", endedIsolate: "a1" }];
  const history = { clients: [{ name: "client", guarantee, calls, bans: [] }], disruptions };
  return checkUpgradeHistory(history, oldIsolates).map((violation) => violation.check);
}

it("lets only an old isolate's grant count longer, and by at most 20 s", () => {
  expect(check(["a1"], "rejected", 29_000)).toEqual([]);
  expect(check(["a1"], "rejected", 31_000)).toEqual(["false-rejection"]);
  expect(check([], "rejected", 11_000)).toEqual(["false-rejection"]);
});

it("allows no overshoot because of such a grant", () => {
  expect(check(["a1"], "allowed", 5_000)).toEqual(["overshoot"]);
});
