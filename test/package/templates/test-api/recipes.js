/** Tests the samples of the manual that test/package/testing.test.ts copies into `src/`. */
import { advanceTime, resetLimiters } from "onecount/testing";
import { beforeEach, expect, it } from "vitest";
import { withBudget } from "../src/budget";
import { logIn } from "../src/delay";

beforeEach(resetLimiters);

it("a budget charges the real cost, nothing for a failure, and holds under parallel calls", async () => {
  await advanceTime(new Date("2100-01-01T12:00:00Z"));
  const spend = (user, cost) => withBudget(user, async () => ({ cost }));
  await expect(withBudget("ann", () => Promise.reject(new Error("down")))).rejects.toThrow("down");
  expect(await spend("ann", 900)).toEqual({ cost: 900 });
  expect(await spend("ann", 300)).toEqual({ cost: 300 });
  expect(await spend("ann", 1)).toBeUndefined();
  const parallel = await Promise.all(Array.from({ length: 15 }, () => spend("bob", 100)));
  expect(parallel.filter(Boolean)).toHaveLength(10);
});

it("the delay doubles from the third failed login, and a success clears it", async () => {
  const attempt = async (isRight) => (await logIn("ann", async () => isRight)).status;
  expect([await attempt(false), await attempt(false)]).toEqual([401, 401]);
  for (const minutes of [1, 2, 4, 8, 15, 15]) {
    expect(await attempt(false)).toBe(401);
    await advanceTime(minutes * 30_000);
    expect(await attempt(true)).toBe(429);
    await advanceTime(minutes * 30_000 + 1_000);
  }
  expect([await attempt(true), await attempt(false), await attempt(false)]).toEqual([200, 401, 401]);
});

it("parallel guesses do not get around the delay", async () => {
  let parallel;
  await logIn("ann", async () => {
    parallel = await logIn("ann", async () => true);
    return false;
  });
  expect(parallel.status).toBe(429);
});
