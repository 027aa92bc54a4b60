/** Replaces the global clocks and timers with those of the current context. */
import { AsyncLocalStorage } from "node:async_hooks";
import { type Clock, native, type Timer } from "./clock.ts";
import { beginEvent, contexts } from "./context.ts";

type Callback = (...args: unknown[]) => void;

/** Pending timers by id. Ids are negative, so that they never collide with native ones. */
const timers = new WeakMap<Clock, Map<number, Timer>>();
let lastId = 0;

const nativeWait = scheduler.wait.bind(scheduler);

function replaceTimer(name: "setTimeout" | "setInterval"): void {
  const start = globalThis[name].bind(globalThis) as (...args: unknown[]) => number;
  const replacement = (callback: Callback, delayMs: unknown = 0, ...args: unknown[]): number => {
    const clock = contexts.getStore()?.clock;
    if (clock === undefined) {
      return start(callback, delayMs, ...args);
    }
    const pending = timers.get(clock) ?? new Map<number, Timer>();
    timers.set(clock, pending);
    lastId -= 1;
    const id = lastId;
    const runInCaller = AsyncLocalStorage.snapshot();
    const fire = (): void => {
      if (name === "setInterval") {
        pending.set(id, clock.schedule(fire, delayMs));
      } else {
        pending.delete(id);
      }
      runInCaller(() => callback(...args));
    };
    pending.set(id, clock.schedule(fire, delayMs));
    return id;
  };
  Reflect.set(globalThis, name, replacement);
}

/** As in workerd, a request cannot clear the timers of another. */
function clearTimer(id: number | null | undefined): void {
  const clock = contexts.getStore()?.clock;
  const pending = clock && timers.get(clock);
  const timer = pending?.get(id ?? 0);
  pending?.delete(id ?? 0);
  if (timer === undefined) {
    native.clearTimeout(id ?? null);
  } else {
    clock?.cancel(timer);
  }
}

function replaceClocks(): void {
  const readClock = (): number => contexts.getStore()?.clock.now() ?? native.now();
  Date.now = readClock;
  performance.now = readClock;
  const construct: ProxyHandler<DateConstructor>["construct"] = (target, args, newTarget) =>
    Reflect.construct(target, args.length === 0 ? [readClock()] : args, newTarget);
  Reflect.set(globalThis, "Date", new Proxy(Date, { construct }));
  scheduler.wait = (delayMs, options) =>
    options === undefined
      ? new Promise((resolve) => setTimeout(resolve, delayMs))
      : nativeWait(delayMs, options);
}

/**
 * Makes `scheduler.wait` count as I/O. The cluster simulates network latency with it inside the objects. As timers, those waits would hold
 * an object's clock back on a busy machine, which a network never does.
 */
export function treatWaitsAsIo(): void {
  scheduler.wait = async (delayMs, options) => {
    await nativeWait(delayMs, options);
    contexts.getStore()?.clock.sync();
  };
}

/** The events of a WebSocket belong to the context that listens to them. */
function trackWebSocketEvents(): void {
  const { addEventListener: add, removeEventListener: remove } = WebSocket.prototype;
  const wrappers = new WeakMap<object, WeakMap<object, Callback>>();
  Object.assign(WebSocket.prototype, {
    addEventListener(this: WebSocket, type: string, listener: unknown, ...options: unknown[]): void {
      const context = contexts.getStore();
      if (context === undefined || typeof listener !== "function") {
        Reflect.apply(add, this, [type, listener, ...options]);
        return;
      }
      const known = wrappers.get(this) ?? new WeakMap<object, Callback>();
      const wrapper: Callback =
        known.get(listener) ??
        ((event) => {
          beginEvent(context);
          return contexts.run(context, () => listener.call(this, event));
        });
      wrappers.set(this, known.set(listener, wrapper));
      Reflect.apply(add, this, [type, wrapper, ...options]);
    },
    removeEventListener(this: WebSocket, type: string, listener: object, ...options: unknown[]): void {
      Reflect.apply(remove, this, [type, wrappers.get(this)?.get(listener) ?? listener, ...options]);
    },
  });
}

export function replaceGlobals(): void {
  replaceTimer("setTimeout");
  replaceTimer("setInterval");
  Object.assign(globalThis, { clearTimeout: clearTimer, clearInterval: clearTimer });
  replaceClocks();
  trackWebSocketEvents();
}
