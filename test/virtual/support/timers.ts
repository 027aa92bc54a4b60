import type { Platform } from "../../../simulation/virtual-platform/platform.ts";
import { Invocation } from "./invocation.ts";

/** Counts the timers that fire in Workers. Call it before an isolate starts. */
export function countTimers({ platform: { clock } }: { readonly platform: Platform }): { count: number } {
  const fired = { count: 0 };
  const setTimer = clock.setTimeout;
  function setTimeout(run: () => void, ms?: number) {
    const isInWorker = clock.current instanceof Invocation;
    return setTimer(() => {
      if (isInWorker) {
        fired.count += 1;
      }
      run();
    }, ms);
  }
  Object.assign(clock, { setTimeout });
  return fired;
}
