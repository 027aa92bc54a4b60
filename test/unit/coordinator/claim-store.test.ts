import { expect, it } from "vitest";
import { AutoBanStore } from "../../../coordinator/auto-ban-store.ts";
import { ClaimStore } from "../../../coordinator/claim-store.ts";
import { EXPIRING_KEYS_MAX } from "../../../coordinator/expiring-keys.ts";
import { MemoryRows } from "../../../loadtest/simulator/rows.ts";
import { Feed } from "../../../shared/hub/feed.ts";
import { retainAnnouncement } from "../../../shared/protocol/announcements.ts";
import { at, MINUTE, T0 } from "../support/test-owner.ts";

const getKey = (index: number) => index.toString(16).padStart(13, "0").padEnd(32, "0");
const buildClaim = (index: number, fields: object = {}) =>
  retainAnnouncement(
    {
      key: getKey(index),
      ruleVersion: "",
      epoch: 1,
      version: 1,
      recall: [],
      claimedMs: MINUTE,
      askFirstMs: MINUTE,
      ...fields,
    },
    T0,
  );
const readClaims = (rows: MemoryRows, knownFeed = "") =>
  new ClaimStore(rows).attachToFirstFrame([new Feed("feed").emptyFrame], knownFeed, at(1_000))[0]?.claims;

it("sends a restarted hub's claims once, without those that suspend no allowance", () => {
  const rows = new MemoryRows();
  new ClaimStore(rows).record([buildClaim(1), buildClaim(2, { askFirstMs: undefined })], T0);
  expect([readClaims(rows), readClaims(rows, "feed")]).toEqual([[[getKey(1), 59_000]], undefined]);
});

it("keeps a flood of claims bounded, and displaces no ban", () => {
  const rows = new MemoryRows();
  new AutoBanStore(rows).record(buildClaim(7, { barredMs: MINUTE, penalty: { limit: 1 } }), T0);
  new ClaimStore(rows).record(
    Array.from({ length: 3 * EXPIRING_KEYS_MAX }, (_, index) => buildClaim(index)),
    T0,
  );
  expect(readClaims(rows)).toHaveLength(EXPIRING_KEYS_MAX);
  expect(new AutoBanStore(rows).listRestored(T0)).toEqual([7]);
});
