/** Counts the calls of each request to Durable Objects and service bindings, and refuses those beyond the limits of the Free plan. */
import { contexts, type RuntimeContext } from "./context.ts";
import { counters, reportViolation } from "./report.ts";

const CALLS_MAX = 1_000;
/** The Worker that received the request counts as the first. */
const INVOCATIONS_MAX = 32;

type Callee = "object" | "worker";

/** Counts a call. Returns the platform's error if the call is over a limit. Each limit is reported once for a request. */
function countCall(context: RuntimeContext, callee: Callee, method: string): Error | undefined {
  counters.calls += 1;
  context.calls += 1;
  if (context.calls === CALLS_MAX + 1) {
    reportViolation("call-limit", `one request made more than ${CALLS_MAX} calls; the last was ${method}()`);
  }
  if (context.calls > CALLS_MAX) {
    return new Error("Too many API requests by single Worker invocation.");
  }
  if (callee === "object") {
    return undefined;
  }
  context.workerCalls += 1;
  if (context.workerCalls === INVOCATIONS_MAX) {
    reportViolation(
      "invocation-limit",
      `one request invoked more than ${INVOCATIONS_MAX} Workers; the last call was ${method}()`,
    );
  }
  return context.workerCalls >= INVOCATIONS_MAX ? new Error("Subrequest depth limit exceeded.") : undefined;
}

function limitCalls<Stub extends object>(stub: Stub, callee: Callee): Stub {
  return new Proxy(stub, {
    get(_, name) {
      const value: unknown = Reflect.get(stub, name);
      if (typeof value !== "function" || typeof name !== "string" || name in Object.prototype) {
        return value;
      }
      const apply = (_method: unknown, _this: unknown, args: unknown[]): unknown => {
        const context = contexts.getStore();
        const error = context && countCall(context, callee, name);
        if (error !== undefined) {
          return Promise.reject(error);
        }
        const result = Reflect.apply(value, stub, args);
        const sync = (): void => context?.clock.sync();
        result?.then?.(sync, sync);
        return result;
      };
      return new Proxy(value, { apply });
    },
  });
}

const limited = new WeakSet<object>();

/** All namespaces share their methods, including those of `exports` and of `jurisdiction()`. */
function limitNamespaces(namespace: object): void {
  let prototype: object | null = Object.getPrototypeOf(namespace);
  while (prototype !== null && !Object.hasOwn(prototype, "getByName")) {
    prototype = Object.getPrototypeOf(prototype);
  }
  if (prototype === null || limited.has(prototype)) {
    return;
  }
  limited.add(prototype);
  for (const name of ["get", "getByName"]) {
    const getStub = Reflect.get(prototype, name);
    Reflect.set(prototype, name, function (this: object, ...args: unknown[]): object {
      return limitCalls(Reflect.apply(getStub, this, args), "object");
    });
  }
}

/**
 * Applies the limits to the bindings in `env`, in place, and to the Worker's own Durable Object classes.
 * @param objectBindings service bindings that stand in for a Durable Object
 */
export function limitBindings(env: object, exports: object, objectBindings: readonly string[]): void {
  if (limited.has(env)) {
    return;
  }
  limited.add(env);
  for (const value of [...Object.values(env), ...Object.values(exports)]) {
    if (Object(value) === value) {
      limitNamespaces(value);
    }
  }
  for (const [name, value] of Object.entries(env)) {
    if (Object.prototype.toString.call(value) === "[object Fetcher]") {
      Reflect.set(env, name, limitCalls(value, objectBindings.includes(name) ? "object" : "worker"));
    }
  }
}
