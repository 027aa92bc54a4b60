/**
 * Gives the Workers of a test a clock that the test can move forward. The code runs before the emulation of production's rules, so it
 * takes the place of the machine's clock.
 */
import type { Plugin } from "esbuild";

const CLOCK = `
  const readMachineClock = Date.now;
  let offsetMs = 0;
  const now = () => readMachineClock() + offsetMs;
  Date.now = now;
  globalThis.setTestClock = (ms) => void (offsetMs = ms);`;

/** One request cannot fire the timers of another, so each timer polls the clock. */
const TIMERS = `
  const [start, clear] = [setTimeout.bind(globalThis), clearTimeout.bind(globalThis)];
  const pending = new Map();
  let lastId = 0;
  globalThis.setTimeout = (callback, delayMs = 0) => {
    const [id, dueAt] = [++lastId, now() + delayMs];
    const wait = () => pending.set(id, start(poll, Math.min(50, dueAt - now())));
    const poll = () => (now() < dueAt ? wait() : (pending.delete(id), callback()));
    wait();
    return id;
  };
  globalThis.clearTimeout = (id) => {
    clear(pending.get(id) ?? null);
    pending.delete(id);
  };`;

/**
 * Defines `setTestClock(offsetMs)` in each Worker, which sets how far its clock is ahead of the machine's.
 * @param firesTimers if true, a jump also fires the timers that it passes
 */
export const useTestClock = ({ firesTimers }: { readonly firesTimers: boolean }): Plugin => ({
  name: "test-clock",
  setup({ initialOptions }) {
    initialOptions.banner = { js: `{${CLOCK}${firesTimers ? TIMERS : ""}}` };
  },
});
