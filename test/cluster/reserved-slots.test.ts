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

it.each([
  { rule: "short", options: {}, takenAt: 0.2, freeAt: 1.1 },
  { rule: "long", options: {}, takenAt: 10, freeAt: 21 },
  { rule: "long", options: { hold: "5m" }, takenAt: 3, freeAt: 6 },
  { rule: "short", options: { hold: "10m" }, takenAt: 9, freeAt: 11 },
  { rule: "longest", options: {}, takenAt: 120, freeAt: 1_441 },
])(
  "$rule with $options: the slot is taken after $takenAt minutes, and free after $freeAt",
  async ({ rule, options, takenAt, freeAt }) => {
    // A rejection leaves a timer in the owner, and a Durable Object's clock cannot jump past a timer. So each check has its own key.
    const [early, late] = [`early ${takenAt}`, `late ${takenAt}`];
    for (const key of [early, late]) {
      expect(await reserve(0, rule, key, options)).toBe(true);
    }
    expect(await reserve(takenAt, rule, early)).toBe(false);
    expect(await reserve(freeAt - takenAt, rule, late)).toBe(true);
  },
);
