/** Advances a world after its traffic has ended, for checkers that send their own requests. */
import type { World } from "../world.ts";

/** Other clients' requests keep the connections to the hubs open, ms. */
const HEARTBEAT_MS = 250;
/**
 * A longer period has heartbeats only for this long at its start and its end. There are no announcements in between.
 */
const BUSY_MS = 40_000;

/** Runs for `ms`, or until `isOver` returns true. */
export function advance(world: World, ms: number, isOver: () => boolean = () => false): void {
  const { scheduler } = world;
  const from = scheduler.now;
  const until = from + ms;
  while (scheduler.now < until && !isOver()) {
    for (const isolate of world.isolates) {
      isolate.listen();
    }
    const isIdle = scheduler.now > from + BUSY_MS && scheduler.now < until - BUSY_MS;
    const pause = isIdle ? until - BUSY_MS : Math.min(until, scheduler.now + HEARTBEAT_MS);
    while (scheduler.nextAt <= pause && !isOver()) {
      world.step();
    }
    if (!isOver()) {
      scheduler.runUntil(pause);
    }
  }
}
