/** A client's timeline lists each event once and in order, and ignores outdated announcements. */
import { describe, expect, it } from "vitest";
import { TIMELINE_EVENTS_MAX, TIMELINES_MAX, Timelines } from "../../../../../plugins/api/logic/timelines.ts";
import {
  type RetainedAnnouncement,
  retainAnnouncement,
} from "../../../../../shared/protocol/announcements.ts";
import type { Announcement } from "../../../../../shared/protocol/messages.ts";
import { NEVER } from "../../../../../shared/time.ts";
import { ago, at, B, T0, TestOwner } from "../../../support/test-owner.ts";

const RULE = "0123456789abcdef";
const KEY = "00112233445566778899aabbccddeeff";
const TAG = KEY.slice(0, 16);
const createAnnouncement = (fields: Partial<RetainedAnnouncement>): RetainedAnnouncement => ({
  key: KEY,
  ruleVersion: RULE,
  epoch: 1,
  version: 1,
  claimedBy: "LHR",
  recall: [],
  claimedUntil: at(60_000),
  overLimitUntil: NEVER,
  bannedUntil: NEVER,
  allowanceSuspendedUntil: NEVER,
  ...fields,
});
const listEvents = (timelines: Timelines): readonly string[] =>
  timelines
    .getEvents(RULE, TAG)
    .map(({ at: time, what, pop, epoch }) => `${time - T0} ${what} ${pop ?? "-"} ${epoch}`);

describe("a client's timeline", () => {
  it("lists its events in order", () => {
    const timelines = new Timelines();
    timelines.recordSeen({ rule: RULE, tag: TAG }, "LHR", at(1));
    timelines.recordSeen({ rule: RULE, tag: TAG }, "CDG", at(2));
    timelines.recordAnnouncement(createAnnouncement({}), at(3));
    timelines.recordAnnouncement(createAnnouncement({ version: 2, overLimitUntil: at(50_000) }), at(4));
    timelines.recordAnnouncement(createAnnouncement({ version: 3, overLimitUntil: at(51_000) }), at(5));
    timelines.recordAnnouncement(
      createAnnouncement({ epoch: 2, version: 1, overLimitUntil: at(51_000) }),
      at(6),
    );
    timelines.recordAnnouncement(createAnnouncement({ epoch: 2, version: 2, released: true }), at(7));
    timelines.recordAnnouncement(
      createAnnouncement({ epoch: 2, version: 3, bannedUntil: at(70_000) }),
      at(8),
    );
    expect(listEvents(timelines)).toEqual([
      "1 seen LHR 0",
      "3 claimed LHR 1",
      "4 blocked - 1",
      "6 moved LHR 2",
      "7 released - 2",
      "8 blocked - 2",
    ]);
    expect(timelines.getEvents(RULE, TAG).map(({ until }) => until)).toEqual([
      null,
      at(60_000),
      at(50_000),
      null,
      null,
      at(70_000),
    ]);
  });

  it("records the announcements of a real owner", () => {
    const timelines = new Timelines();
    const owner = new TestOwner({ limit: 2, grace: 1 });
    const record = (announcement: Announcement | undefined, ms: number): void => {
      if (announcement !== undefined) {
        timelines.recordAnnouncement(retainAnnouncement(announcement, at(ms)), at(ms));
      }
    };
    record(owner.getAnnouncement({ want: [1] }, 1), 1);
    record(owner.getAnnouncement({ seq: 2, spent: 1, recent: [ago(1, 1)], want: [1] }, 2), 2);
    record(owner.getAnnouncement({ seq: 3, spent: 2, recent: [ago(1, 1), ago(2, 1)], want: [1] }, 3), 3);
    record(owner.command({ kind: "reset" }, 4).announcement, 4);
    owner.restart();
    record(owner.getAnnouncement({ source: B, want: [1, 1, 1] }, 5), 5);
    const { key } = owner.account;
    const events = timelines.getEvents(owner.rule.version, key.slice(0, 16));
    expect(events.map(({ at: time, what, pop }) => [time - T0, what, pop])).toEqual([
      [1, "claimed", "LHR"],
      [3, "blocked", null],
      [4, "released", null],
      [5, "moved", "LHR"],
      [5, "blocked", null],
    ]);
  });

  it("ignores outdated announcements, but accepts a lower epoch once the previous state has expired", () => {
    const timelines = new Timelines();
    timelines.recordAnnouncement(createAnnouncement({ epoch: 5, version: 4 }), at(1));
    timelines.recordAnnouncement(
      createAnnouncement({ epoch: 5, version: 4, overLimitUntil: at(50_000) }),
      at(2),
    );
    timelines.recordAnnouncement(
      createAnnouncement({ epoch: 4, version: 9, overLimitUntil: at(50_000) }),
      at(3),
    );
    expect(listEvents(timelines)).toEqual(["1 claimed LHR 5"]);
    timelines.recordAnnouncement(
      createAnnouncement({ epoch: 1, version: 1, claimedUntil: at(200_000), claimedBy: "TYO" }),
      at(90_000),
    );
    expect(listEvents(timelines)).toEqual(["1 claimed LHR 5", "90000 claimed TYO 1"]);
  });

  it("is bounded but keeps its first event, and the oldest timeline is evicted when there are too many", () => {
    const timelines = new Timelines();
    timelines.recordSeen({ rule: RULE, tag: TAG }, "LHR", at(0));
    for (let version = 1; version <= 2 * TIMELINE_EVENTS_MAX; version++) {
      timelines.recordAnnouncement(
        createAnnouncement({
          version,
          ...(version % 2 === 0 ? { released: true } : { overLimitUntil: at(50_000) }),
        }),
        at(version),
      );
    }
    expect(timelines.getEvents(RULE, TAG)).toHaveLength(TIMELINE_EVENTS_MAX);
    expect(listEvents(timelines)[0]).toBe("0 seen LHR 0");
    for (let index = 0; index < TIMELINES_MAX; index++) {
      timelines.recordAnnouncement(createAnnouncement({ key: index.toString(16).padStart(16, "0") }), at(0));
    }
    expect(timelines.size).toBe(TIMELINES_MAX);
    expect(listEvents(timelines)).toEqual([]);
  });

  it("is not evicted by the many clients that were only seen and never claimed", () => {
    const timelines = new Timelines();
    timelines.recordSeen({ rule: RULE, tag: TAG }, "LHR", at(0));
    timelines.recordAnnouncement(createAnnouncement({}), at(1));
    for (let index = 0; index < 2 * TIMELINES_MAX; index++) {
      timelines.recordSeen({ rule: RULE, tag: index.toString(16).padStart(16, "0") }, "LHR", at(2));
    }
    timelines.recordSeen({ rule: RULE, tag: TAG }, "CDG", at(3));
    expect(listEvents(timelines)).toEqual(["0 seen LHR 0", "1 claimed LHR 1"]);
    expect(timelines.size).toBe(TIMELINES_MAX + 1);
    // The most recently seen of those clients are kept.
    expect(timelines.getEvents(RULE, (2 * TIMELINES_MAX - 1).toString(16).padStart(16, "0"))).toHaveLength(1);
    expect(timelines.getEvents(RULE, "0".repeat(16))).toEqual([]);
  });
});
