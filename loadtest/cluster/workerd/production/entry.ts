/**
 * Runs a Worker under the rules that Cloudflare enforces and local workerd does not. `loadtest/cluster/production-rules.ts` loads this
 * module before the Worker's own.
 *
 *    event ──▶ context ─┬─ clock.ts        the clock moves only with I/O and timers; a busy loop is reported
 *                       ├─ lifetime.ts     a request is cancelled 30 s after its response
 *                       └─ call-limits.ts  calls beyond the limits of a request fail, and are reported
 *
 * Each request has a context of its own. All events of a Durable Object share one.
 */
import { DurableObject, exports, WorkerEntrypoint } from "cloudflare:workers";
import type { EmulationOptions } from "../../violations.ts";
import { limitBindings } from "./call-limits.ts";
import { Clock } from "./clock.ts";
import { beginEvent, contexts, type RuntimeContext } from "./context.ts";
import { replaceGlobals, treatWaitsAsIo } from "./globals.ts";
import { Lifetime, trackWebSocketPairs } from "./lifetime.ts";
import { counters } from "./report.ts";

type Method = (this: unknown, ...args: unknown[]) => unknown;

replaceGlobals();
trackWebSocketPairs();

/** For Workers that tests write. */
Reflect.set(globalThis, "productionRules", {
  counters,
  /** Cancels the current request this long after its response. */
  cancelAfter(ms: number): void {
    const lifetime = contexts.getStore()?.lifetime;
    if (lifetime !== undefined) {
      lifetime.gracePeriodMs = ms;
    }
  },
});

const createContext = (lifetime?: Lifetime): RuntimeContext => ({
  clock: new Clock(),
  lifetime,
  calls: 0,
  workerCalls: 0,
});

function runRequest(ctx: ExecutionContext, event: unknown, handle: () => unknown): unknown {
  const lifetime = new Lifetime(ctx);
  const respond = (result?: unknown): void => lifetime.respond(result);
  if (event instanceof Request) {
    event.signal.addEventListener("abort", () => respond());
  }
  let result: unknown;
  try {
    result = contexts.run(createContext(lifetime), handle);
    return result;
  } finally {
    if (result instanceof Promise) {
      result.then(respond, () => respond());
    } else {
      respond(result);
    }
  }
}

const objectContexts = new WeakMap<object, RuntimeContext>();

function runObjectEvent(object: object, handle: () => unknown): unknown {
  const context = objectContexts.get(object) ?? createContext();
  objectContexts.set(object, context);
  beginEvent(context);
  return contexts.run(context, handle);
}

/** Returns the methods of an object and of its prototypes, without those of the runtime's base classes. */
function listMethods(target: object): ReadonlyMap<string, Method> {
  const bases = [null, Object.prototype, DurableObject.prototype, WorkerEntrypoint.prototype];
  const methods = new Map<string, Method>();
  for (let level = target; !bases.includes(level); level = Object.getPrototypeOf(level)) {
    for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(level))) {
      if (typeof value === "function" && name !== "constructor" && !methods.has(name)) {
        methods.set(name, value);
      }
    }
  }
  return methods;
}

/** Wraps the methods in place. A method that is called within a context is no new event. */
function instrumentClass(
  prototype: object,
  { objectBindings = [], playsNetwork = false }: EmulationOptions,
): void {
  const isEntrypoint = prototype instanceof WorkerEntrypoint;
  if (isEntrypoint && playsNetwork) {
    return;
  }
  for (const [name, method] of listMethods(prototype)) {
    function value(this: { ctx: ExecutionContext; env?: object }, ...args: unknown[]): unknown {
      const handle = (): unknown => method.apply(this, args);
      if (contexts.getStore() !== undefined) {
        return handle();
      }
      limitBindings(this.env ?? {}, exports, objectBindings);
      return isEntrypoint ? runRequest(this.ctx, args[0], handle) : runObjectEvent(this, handle);
    }
    Object.defineProperty(prototype, name, { value, writable: true, configurable: true });
  }
}

function instrumentHandlers(handlers: object, { objectBindings = [] }: EmulationOptions): object {
  const wrapped = ["fetch", "scheduled", "queue", "email", "tail"].flatMap((name) => {
    const method: unknown = Reflect.get(handlers, name);
    if (typeof method !== "function") {
      return [];
    }
    const handler = (event: unknown, env: object, ctx: ExecutionContext): unknown => {
      limitBindings(env, exports, objectBindings);
      return runRequest(ctx, event, () => method.call(handlers, event, env, ctx));
    };
    return [[name, handler]];
  });
  return { ...handlers, ...Object.fromEntries(wrapped) };
}

/** Instruments the exported classes of a module, and returns the default export to use in place of its own. */
export function instrument(module: Readonly<Record<string, unknown>>, options: EmulationOptions): unknown {
  if (options.playsNetwork === true) {
    treatWaitsAsIo();
  }
  for (const value of new Set(Object.values(module))) {
    if (typeof value === "function" && value.prototype !== undefined) {
      instrumentClass(value.prototype, options);
    }
  }
  const { default: main = {} } = module;
  return typeof main === "function" || options.playsNetwork === true
    ? main
    : instrumentHandlers(main as object, options);
}
