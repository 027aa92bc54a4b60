import { expect, it } from "vitest";
import {
  insertSpending,
  mergeSmallestPair,
  RecentSpending,
  type Spending,
} from "../../../shared/spending.ts";
import { durationMs, epochMs, NEVER } from "../../../shared/time.ts";
import { drawBelow, seededRandom } from "../../../simulation/tools/random.ts";

const WINDOW = durationMs(500);

it.each([2, 4, 8])("a list of %i entries merges the same pairs as a full search", (size) => {
  const random = seededRandom(size);
  const recent = new RecentSpending(WINDOW, size);
  let expected: Spending[] = [];
  let [now, reportedUntil] = [epochMs(1_000_000), NEVER];
  for (let step = 0; step < 1_000; step++) {
    now = epochMs(now + (random() < 0.05 ? drawBelow(random, 120) - 40 : drawBelow(random, 4)));
    const cost = 1 + drawBelow(random, 3);
    recent.add(cost, now);
    expected = expected.filter(({ at }) => at > now - WINDOW);
    insertSpending(expected, { at: now, cost });
    const reported = expected.findIndex(({ at }) => at > reportedUntil);
    if (expected.length > size) {
      mergeSmallestPair(expected, reported < 2 ? undefined : reported);
    }
    expect(recent.list(now).reverse()).toEqual(expected);
    if (random() > 0.05) {
      continue;
    }
    reportedUntil = epochMs(Math.max(reportedUntil, now - drawBelow(random, 30)));
    recent.markReported(reportedUntil);
  }
});
