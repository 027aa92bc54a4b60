/** The order in which the model checker takes its worlds under a time limit. */
import { expect, it } from "vitest";
import { scheduleWorlds } from "../../../../simulation/model-checker/schedule.ts";

const schedule = (changed: string, seed: number): string =>
  scheduleWorlds([..."abcd"], [...changed], seed).join("");

it("starts with a different world for each of four consecutive seeds", () => {
  expect([4, 5, 6, 7].map((seed) => schedule("", seed))).toEqual(["abcd", "bcda", "cdab", "dabc"]);
});

it("puts changed worlds before the rotation", () => {
  expect([schedule("c", 1), schedule("abcd", 1)]).toEqual(["cbda", "abcd"]);
});
