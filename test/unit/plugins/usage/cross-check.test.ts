import { expect, it } from "vitest";
import { mergeRows, type Rows, replaceHours } from "../../../../plugins/usage/cross-check.ts";

it("a sum keeps its total if the collectors have grouped different clients under others", () => {
  const own: Rows = [
    ["ann", 1, 2, 0, null],
    ["others", 1, 3, 0, null],
  ];
  const other: Rows = [
    ["bob", 1, 4, 0, null],
    ["others", 1, 2, 0, null],
  ];
  expect(replaceHours([["others", 0, 15, 0, null]], own, mergeRows(own, other).rows, "day")).toEqual([
    ["bob", 0, 4, 0, null, undefined],
    ["others", 0, 12, 0, null, undefined],
  ]);
});

it("both clients are billed if each collector has missed one of them in the same hour", () => {
  const own: Rows = [["ann", 1, 2, 0, null]];
  const other: Rows = [["bob", 1, 4, 0, null]];
  expect(mergeRows(own, other).rows).toEqual([...own, ...other].map((row) => [...row, undefined]));
});
