import { expect, it } from "vitest";
import { findHotKeyViolation } from "../../../../loadtest/simulator/hot-key.ts";

it("a client that overloads its owner gets about its limit, and is not rejected once it has slowed down", () => {
  expect(findHotKeyViolation(12)).toBeUndefined();
});
