import { expect, it } from "vitest";
import { findHotKeyViolation } from "../../../../simulation/simulator/hot-key.ts";

it("a client that overloads its owner gets about its limit, and is not rejected once it has slowed down", () => {
  expect(findHotKeyViolation(12)).toBeUndefined();
});

it("an old excess and a noisy estimate do not limit a client that has slowed down", () => {
  expect(findHotKeyViolation(986_000_281)).toBeUndefined();
});

it("a cached block and the share do not both reduce what a client gets", () => {
  expect(findHotKeyViolation(986_000_721)).toBeUndefined();
});

it("the reports of a few busy isolates do not limit a client that has slowed down", () => {
  expect(findHotKeyViolation(1_801)).toBeUndefined();
});

it.each([181, 38_349_321])("late reports do not stop and start a token bucket (seed %i)", (seed) => {
  expect(findHotKeyViolation(seed)).toBeUndefined();
});
