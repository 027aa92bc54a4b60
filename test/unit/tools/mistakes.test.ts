/** How mistakes are drawn, and how each is traced to the test that notices it. */
import { expect, it } from "vitest";
import { drawMistakes, type Mistake, planted } from "../../../loadtest/mistakes/draw.ts";
import { unnoticed } from "../../../loadtest/mistakes/notice.ts";

it("draws from code alone, and only from lines that both commits have once", () => {
  const same = ["// a > b", " * a > b", 'say("a > b");', "c && d\nc && d", "go();\nif (a > b) go();"];
  const sources = (last: string) => new Map(same.map((text) => [text, text])).set("new", last);
  const drawn = drawMistakes(sources("x || y"), sources("x || z"), 9, 1);
  expect(drawn.map((one) => planted(one.file, one))).toEqual(["go();\nif (a <= b) go();"]);
});

it("finds each mistake that fails a test alone, and blames none for a test that always fails", async () => {
  const failsWith: Record<string, (files: string[]) => boolean> = {
    near: (files) => files.includes("a"),
    broken: () => true,
    two: (files) => files.includes("b") || files.includes("f"),
    pair: (files) => files.includes("c") && files.includes("e"),
    late: (files) => files.includes("d"),
  };
  const run = async (tests: readonly string[], some: readonly Mistake[]) => {
    const at = tests.findIndex((test) => failsWith[test]?.(some.map(({ file }) => file)));
    return at < 0 ? { passed: tests, failed: [] } : { passed: tests.slice(0, at), failed: [`${tests[at]}`] };
  };
  const found: string[] = [];
  const left = await unnoticed(
    { groups: [["broken", "two", "pair"], ["late"]], near: () => ["near"], run },
    [..."abcdef"].map((file) => ({ file, right: "", wrong: "" })),
    ({ file }, tests) => found.push(`${file} ${tests}`),
    (tests) => found.push(`? ${tests}`),
  );
  expect([found, left.map(({ file }) => file).join("")]).toEqual([
    ["a near", "? broken", "b two", "f two", "? pair", "d late"],
    "ce",
  ]);
});
