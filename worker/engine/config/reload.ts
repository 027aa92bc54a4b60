/** Tests and `vite dev` replace an application's limiters without starting a new isolate. */
import { getTestHooks } from "../../../platform/test-hooks.ts";
import { getHotContext } from "../../../platform/workers.ts";

/** Calls `discard` when a test next resets the limiters, or when Vite has next replaced an edited module. */
export function onReload(discard: () => void): void {
  getTestHooks()?.onReset(discard);
  const hot = getHotContext();
  // A request during the update can still use an old limiter, so its state is discarded again afterwards.
  for (const event of ["vite:beforeUpdate", "vite:afterUpdate"]) {
    hot?.on(event, function listener(): void {
      hot.off(event, listener);
      discard();
    });
  }
}
