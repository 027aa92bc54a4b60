/**
 * Batches of lease requests to a shared owner: one call is in flight at a time, and expired requests are
 * dropped.
 */
import { describe, expect, it } from "vitest";
import {
  BATCH_MAX,
  BATCH_WAIT_MAX,
  LeaseBatcher,
  type LeaseBatchItem,
} from "../../../../../shared/isolate/leases/lease-batcher.ts";
import { CONTEXT_MAX, type SentLeaseRequest } from "../../../../../shared/isolate/leases/sender.ts";
import { at, T0 } from "../../../support/test-owner.ts";

const createItem = (ms: number, deliver: LeaseBatchItem["deliver"] = () => {}): LeaseBatchItem => ({
  call: { giveUpAt: at(ms) } as SentLeaseRequest,
  deliver,
});

describe("a lease batcher", () => {
  it("has one call in flight, and sends later lease requests in order in the next batch", () => {
    const batcher = new LeaseBatcher();
    const [first, second, third] = [createItem(1_000), createItem(1_000), createItem(1_000)];
    expect(batcher.enqueue(first, T0)).toBe(T0);
    const batch = batcher.takeBatch(T0, T0);
    expect(batch?.items).toEqual([first]);
    expect([batcher.enqueue(second, at(1)), batcher.enqueue(third, at(2))]).toEqual([
      at(BATCH_WAIT_MAX),
      at(BATCH_WAIT_MAX),
    ]);
    expect(batcher.takeBatch(T0, at(50), batch?.ticket)?.items).toEqual([second, third]);
    expect([first, second, third].some((item) => batcher.has(item))).toBe(false);
  });

  it("sends at most BATCH_MAX lease requests per call", () => {
    const batcher = new LeaseBatcher();
    for (let n = 0; n < BATCH_MAX + 1; n += 1) {
      batcher.enqueue(createItem(1_000), T0);
    }
    const batch = batcher.takeBatch(T0, T0);
    expect(batch?.items.length).toBe(BATCH_MAX);
    expect(batcher.takeBatch(T0, T0, batch?.ticket)?.items.length).toBe(1);
  });

  it("lets another context send after BATCH_WAIT_MAX, and stops the first one when its call returns", () => {
    const batcher = new LeaseBatcher();
    batcher.enqueue(createItem(1_000), T0);
    const hangs = batcher.takeBatch(T0, T0);
    const lapse = at(BATCH_WAIT_MAX);
    expect([99, 100].map((ms) => batcher.enqueue(createItem(1_000), at(ms)))).toEqual([lapse, lapse]);
    expect(batcher.takeBatch(lapse, lapse)?.items.length).toBe(2);
    batcher.enqueue(createItem(1_000), at(150));
    expect(batcher.takeBatch(T0, at(150), hangs?.ticket)).toBeUndefined();
    expect(batcher.isEmpty).toBe(false);
  });

  it("hands over to another context after CONTEXT_MAX", () => {
    const batcher = new LeaseBatcher();
    batcher.enqueue(createItem(CONTEXT_MAX + 1_000), T0);
    expect(batcher.takeBatch(T0, at(CONTEXT_MAX))).toBeUndefined();
    expect(batcher.enqueue(createItem(CONTEXT_MAX + 1_000), at(CONTEXT_MAX))).toBe(at(CONTEXT_MAX));
  });

  it("fails and removes only the lease requests that have timed out", () => {
    const batcher = new LeaseBatcher();
    const results: string[] = [];
    const late = createItem(1_001, () => results.push("late"));
    for (const item of [late, createItem(1_000, ({ kind }) => results.push(`early ${kind}`))]) {
      batcher.enqueue(item, T0);
    }
    expect(batcher.takeBatch(at(1_000), at(1_000))?.items).toEqual([late]);
    expect(results).toEqual(["early failed"]);
  });

  it("holds at most two lease requests per key, however long its calls hang", () => {
    const batcher = new LeaseBatcher();
    const keys = 1_000;
    // Each key sends one lease request per second, retries it once, and gives up after that second. No call
    // returns.
    for (let ms = 0; ms < 60_000; ms += 500) {
      for (let key = 0; key < keys; key += 1) {
        if (batcher.enqueue(createItem(ms - (ms % 1_000) + 1_000), at(ms)) > at(ms)) {
          continue;
        }
        batcher.takeBatch(at(ms), at(ms));
      }
    }
    let held = 0;
    while (!batcher.isEmpty) {
      held += batcher.takeBatch(at(59_999), at(59_999))?.items.length ?? 0;
    }
    expect(held).toBeLessThanOrEqual(2 * keys);
    expect(held).toBeGreaterThan(keys);
  });
});
