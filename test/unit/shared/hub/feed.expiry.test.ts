/** A hub's feed stays bounded while clients come and go. */
import { describe, expect, it } from "vitest";
import { FEED_RECENT_MAX, FEED_SWEEP_MIN, Feed } from "../../../../shared/hub/feed.ts";
import { KeyHasher } from "../../../../shared/keys/key.ts";
import { type RetainedAnnouncement, retainAnnouncement } from "../../../../shared/protocol/announcements.ts";
import { durationMs, type EpochMs } from "../../../../shared/time.ts";
import { ruleWith } from "../../support/manual-world.ts";
import { at, T0 } from "../../support/test-owner.ts";

const rule = ruleWith();
const hasher = new KeyHasher(new Uint32Array(8), rule.ruleId);
const getKey = (client: number): string => hasher.hash(`ip=${client}`);

/** Returns a claim that expires the given number of seconds after T0. */
const createClaim = (client: number, untilSecond: number): RetainedAnnouncement => {
  const fields = { key: getKey(client), ruleVersion: rule.ruleId, epoch: 1, version: 1, recall: [] };
  return retainAnnouncement({ ...fields, claimedMs: durationMs(1_000 * untilSecond) }, T0);
};

describe("a hub's feed", () => {
  it("drops expired announcements long before it is full, and still replays the others", () => {
    const feed = new Feed("f");
    // One announcement per second, each valid for 100 s.
    const second = (n: number): EpochMs => at(1_000 * n);
    const countReplayed = (after: number, now: EpochMs): number =>
      feed
        .catchUp("f", after, now, FEED_RECENT_MAX)
        .reduce((sum, { announcements }) => sum + announcements.length, 0);
    let max = 0;
    for (let n = 1; n <= FEED_RECENT_MAX; n += 1) {
      feed.publish(createClaim(n, n + 100), second(n));
      max = Math.max(max, feed.size, feed.recentCount);
      expect([
        countReplayed(0, second(n)),
        countReplayed(Math.max(0, n - 30), second(n)),
        countReplayed(n, second(n)),
      ]).toEqual([Math.min(n, 100), Math.min(n, 30), 0]);
    }
    expect(max).toBeLessThanOrEqual(2 * 100 + FEED_SWEEP_MIN);
  });
});
