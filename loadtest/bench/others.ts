/** Other limiters that count in memory, for the same requests as ours. */
import { MemoryStore, type Options } from "express-rate-limit";
import { RateLimiterMemory } from "rate-limiter-flexible";
import { LIMIT, WINDOW_S } from "./addresses.ts";

/** Others, each as one call that counts a request of `address`. Their timers keep no process alive. */
export const OTHERS: Readonly<Record<string, () => (address: string) => unknown>> = {
  "rate-limiter-flexible": () => {
    const limiter = new RateLimiterMemory({ points: LIMIT, duration: WINDOW_S });
    return (address) => limiter.consume(address);
  },
  "express-rate-limit": () => {
    const store = new MemoryStore();
    // It reads nothing else of its options.
    store.init({ windowMs: WINDOW_S * 1000 } as Options);
    return (address) => store.increment(address);
  },
  "bare Map": () => {
    const counts = new Map<string, number>();
    return (address) => {
      counts.set(address, (counts.get(address) ?? 0) + 1);
    };
  },
};

/** Those that answer with a promise. */
export const PROMISING: ReadonlySet<string> = new Set(["rate-limiter-flexible", "express-rate-limit"]);
