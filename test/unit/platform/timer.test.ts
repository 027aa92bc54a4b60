import { afterEach, expect, it, vi } from "vitest";
import { skipTimeoutsWhile, sleep, withTimeout } from "../../../platform/timer.ts";

afterEach(() => void vi.restoreAllMocks().useRealTimers());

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
    expect(timers.mock.calls.map(([, delay]) => delay)).toEqual([wholeMs]);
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

it("waits that begin together share one timer, and each ends after its own delay", async () => {
  vi.useFakeTimers({ now: 0 });
  const ends = [9, 2, 5].map((ms) => sleep(ms).then(() => Date.now()));
  await vi.advanceTimersByTimeAsync(1);
  expect(vi.getTimerCount()).toBe(1);
  await vi.runAllTimersAsync();
  expect(await Promise.all(ends)).toEqual([9, 2, 5]);
});

it("a late timer does not delay the other waits", async () => {
  vi.useFakeTimers({ now: 0 });
  const ends = [10, 100].map((ms) => sleep(ms).then(() => Date.now()));
  await vi.advanceTimersByTimeAsync(0);
  vi.setSystemTime(50);
  await vi.runAllTimersAsync();
  expect(await Promise.all(ends)).toEqual([60, 100]);
});

it("a large batch is spread over several timers, between which replies can arrive", async () => {
  vi.useFakeTimers();
  for (let wait = 0; wait < 1_000; wait += 1) {
    void sleep(5);
  }
  await vi.advanceTimersByTimeAsync(0);
  expect(vi.getTimerCount()).toBeGreaterThan(10);
  expect(vi.getTimerCount()).toBeLessThan(100);
});

it("the timer stops when the last promise has settled", async () => {
  vi.useFakeTimers();
  const reply = new Promise((resolve) => setTimeout(resolve, 1, "reply"));
  const failure = new Promise((_, reject) => setTimeout(reject, 2, "failure"));
  const results = Promise.allSettled([withTimeout(reply, 50), withTimeout(failure, 90)]);
  await vi.advanceTimersByTimeAsync(2);
  expect(await results).toMatchObject([{ value: "reply" }, { reason: "failure" }]);
  expect(vi.getTimerCount()).toBe(0);
});

it("a wait fails if the runtime refuses its timer", async () => {
  vi.spyOn(globalThis, "setTimeout").mockImplementation(() => {
    throw new Error("too many timers");
  });
  await expect(sleep(1)).rejects.toThrow("too many timers");
});
