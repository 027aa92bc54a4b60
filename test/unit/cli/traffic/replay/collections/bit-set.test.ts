/** A set of integers that uses little memory if it is sparse. */
import { expect, it } from "vitest";
import { SparseBitSet } from "../../../../../../cli/traffic/replay/collections/bit-set.ts";

it("SparseBitSet contains exactly the numbers that were added, including very large ones", () => {
  const marks = new SparseBitSet();
  const marked = [0, 7, 8, 65_535, 65_536, 5_000_000_000];
  for (const number of marked) {
    marks.add(number);
  }
  expect([...marked, 1, 9, 65_537, 70_000, 4_999_999_999].filter((number) => marks.has(number))).toEqual(
    marked,
  );
});
