/** How long `limiter.reserve` keeps a slot of a concurrency limit that is never settled. */
import { join } from "node:path";
import { expect, it } from "vitest";
import { ROOT } from "../../scripts/entries.ts";
import { useTestClock } from "./test-clock.ts";
import { startWorkers } from "./workers.ts";

const LIBRARY = JSON.stringify(join(ROOT, "presets/library.ts"));
const code = `
import { createLimiter } from ${LIBRARY};
export { KeyOwner, RegionHub } from ${LIBRARY};
const slots = (hold_max) => ({ algorithm: "concurrent", limit: 1, hold_max, deadline: "10s" });
const limiter = createLimiter({ rules: { short: slots("1m"), long: slots("20m"), longest: slots("1d") } });
let offsetMs = 0;
export default {
  async fetch(request) {
    const { afterMinutes, args } = await request.json();
    setTestClock((offsetMs += afterMinutes * 60_000));
    return Response.json((await limiter.reserve(...args)).success);
  },
};`;
const { site } = await startWorkers(
  { site: { code, variables: { KEY_SECRET: "the secret of a test" } } },
  { plugins: [useTestClock({ firesTimers: false })] },
);

const reserve = async (afterMinutes: number, ...args: unknown[]): Promise<unknown> =>
  (await fetch(`${site}`, { method: "POST", body: JSON.stringify({ afterMinutes, args }) })).json();

it("keeps the slot for a hold_max above the usual two minutes", async () => {
  expect(await reserve(0, "long", "a")).toBe(true);
  expect(await reserve(10, "long", "a")).toBe(false);
  expect(await reserve(11, "long", "a")).toBe(true);
});

it("frees the slot after a hold_max below the usual two minutes", async () => {
  expect(await reserve(0, "short", "b")).toBe(true);
  expect(await reserve(1.1, "short", "b")).toBe(true);
});

it("keeps the slot for at most an hour", async () => {
  expect(await reserve(0, "longest", "c")).toBe(true);
  expect(await reserve(50, "longest", "c")).toBe(false);
  expect(await reserve(11, "longest", "c")).toBe(true);
});

it("prefers the option hold", async () => {
  expect(await reserve(0, "long", "d", { hold: "5m" })).toBe(true);
  expect(await reserve(6, "long", "d")).toBe(true);
});
