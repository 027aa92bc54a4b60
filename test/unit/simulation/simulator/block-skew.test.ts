/** Tests the measurement of block skew with scripted messages for one client and three isolates. */
import { expect, test } from "vitest";
import type { Announcement, LeaseReply, LeaseRequest } from "../../../../shared/protocol/messages.ts";
import { BlockSkew, RECEIVE_TIMEOUT_MS } from "../../../../simulation/simulator/block-skew.ts";
import type { Isolate } from "../../../../simulation/simulator/isolate.ts";
import type { World } from "../../../../simulation/simulator/world.ts";

const WINDOW_MS = 60_000;
const [A, B, C] = [0, 1, 2].map((place) => ({ place }) as Isolate) as [Isolate, Isolate, Isolate];
const REQUEST = { key: "client" } as LeaseRequest;

/** The owner is at the place of A. It is 5 ms from every isolate, or 10 ms through the hub. */
function createFixture(...seenBy: readonly Isolate[]) {
  const scheduler = { now: 0 };
  const places = [A, B, C].map(() => ({ region: "weur" }));
  const world = { scheduler, places, oneWayMs: () => 5, hubDistance: () => 5 };
  const client = {
    windowAt: (time: number) => Math.floor(time / WINDOW_MS),
    windowEnd: (window: number) => (window + 1) * WINDOW_MS,
    seenIn: () => new Set(seenBy),
  };
  const measurement = new BlockSkew(world as unknown as World, (key) =>
    key === REQUEST.key ? client : undefined,
  );
  const buildStatus = (version: number, epoch: number, fullMs: number) =>
    ({ ...REQUEST, kind: "granted", epoch, version, fullMs, retryMs: [1_000] }) as unknown as LeaseReply &
      Announcement;
  return {
    reject: (now: number, version: number, epoch = 1, fullMs = 1_000) => {
      scheduler.now = now;
      measurement.onReplySent(A, REQUEST, buildStatus(version, epoch, fullMs));
    },
    hears: (now: number, isolate: Isolate, version: number, epoch = 1) => {
      scheduler.now = now;
      measurement.onAnnouncementReceived(isolate, buildStatus(version, epoch, 1_000));
    },
    receiveReply: (now: number, isolate: Isolate, version: number) => {
      scheduler.now = now;
      measurement.onReplyReceived(isolate, REQUEST, buildStatus(version, 1, 1_000));
    },
    /** Returns the maximum skew and the counters. */
    figures: () => {
      const { blocks, skew, missed, tooSoon } = measurement.figures();
      return { blocks, ms: skew.max, missed, tooSoon };
    },
  };
}

test("the skew ends when the last of the client's isolates first receives the block, in a reply or an announcement", () => {
  const { reject, hears, receiveReply, figures } = createFixture(A, B);
  reject(1_000, 3);
  receiveReply(1_020, B, 3);
  hears(1_040, A, 3);
  hears(1_500, C, 3);
  hears(1_800, B, 3);
  expect(figures()).toEqual({ blocks: 1, ms: 40, missed: 0, tooSoon: 0 });
});

test("a message counts for a block unless its version is older, or it arrives too long after the block's window", () => {
  const { reject, hears, figures } = createFixture(A, B, C);
  reject(1_000, 3, 2);
  hears(1_010, A, 2, 2);
  hears(1_010, B, 9, 1);
  hears(1_200, C, 1, 3);
  hears(WINDOW_MS + RECEIVE_TIMEOUT_MS + 1, A, 3, 2);
  expect(figures()).toEqual({ blocks: 1, ms: 200, missed: 2, tooSoon: 0 });
});

test("no new block is counted while one lasts or is extended, or within the same window", () => {
  const { reject, hears, figures } = createFixture(A);
  reject(1_000, 3, 1, 2 * WINDOW_MS);
  hears(1_010, A, 3);
  reject(WINDOW_MS + 1, 4, 1, 3 * WINDOW_MS);
  reject(3 * WINDOW_MS, 5);
  expect(figures().blocks).toBe(1);
  reject(5 * WINDOW_MS, 6);
  hears(5 * WINDOW_MS + 33, A, 6);
  reject(5 * WINDOW_MS + 5_000, 7);
  expect(figures()).toEqual({ blocks: 2, ms: 33, missed: 0, tooSoon: 0 });
});

test("a block that arrives faster than the network allows is reported", () => {
  const { reject, hears, receiveReply, figures } = createFixture(A);
  reject(1_000, 3);
  receiveReply(1_005, A, 3);
  reject(2 * WINDOW_MS, 4);
  hears(2 * WINDOW_MS + 9, A, 4);
  expect(figures()).toMatchObject({ blocks: 2, tooSoon: 1 });
});
