import { afterEach, expect, it, vi } from "vitest";
import { skipTimeoutsWhile, sleep, withTimeout } from "../../../platform/timer.ts";

afterEach(() => void vi.restoreAllMocks());

it.each([
  [0.4, 1],
  [1, 1],
  [1.01, 2],
  [7, 7],
  [0, 1],
  [-3, 1],
  [Number.NaN, 1],
])(
  "a wait of %d ms sets a timer of %d ms, which moves Cloudflare's clock past the deadline",
  async (ms, wholeMs) => {
    const timers = vi.spyOn(globalThis, "setTimeout");
    await Promise.all([sleep(ms), withTimeout(new Promise(() => {}), ms)]);
    expect(timers.mock.calls.map(([, delay]) => delay)).toEqual([wholeMs, wholeMs]);
  },
);

it("a wait sets no timer while timers are refused, and every later wait sets one without asking again", async () => {
  const timers = vi.spyOn(globalThis, "setTimeout");
  const isRefused = vi.fn(() => true);
  skipTimeoutsWhile(isRefused);
  expect(await withTimeout(Promise.resolve("frame"), 5)).toBe("frame");
  isRefused.mockReturnValueOnce(false);
  await sleep(1);
  await sleep(2);
  expect(timers.mock.calls.map(([, delay]) => delay)).toEqual([1, 2]);
  expect(isRefused).toHaveBeenCalledTimes(2);
});
