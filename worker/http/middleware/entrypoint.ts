/** Support for Workers that are classes. */

type FetchMethod = (request: Request) => Response | Promise<Response>;

export type EntrypointClass<Env> = new (ctx: ExecutionContext, env: Env) => { fetch?: FetchMethod };

/** Decides a request, and calls `handler` if it is allowed. */
type LimitHandler<Env> = (
  handler: FetchMethod,
  request: Request,
  env: Env,
  ctx: ExecutionContext,
) => Promise<Response>;

/** Distinguishes a class from a fetch function. Both checks also work through a Proxy. */
export function isClass(handler: unknown): boolean {
  if (typeof handler !== "function") {
    return false;
  }
  const isDerived = "prototype" in (Object.getPrototypeOf(handler) ?? {});
  return isDerived || typeof handler.prototype?.fetch === "function";
}

/**
 * Returns a subclass whose `fetch` is limited. It replaces `fetch` on each instance, because an overriding
 * method would be ignored if `fetch` is a field, or if a wrapper such as Sentry's `withSentry` constructs the
 * original class itself.
 */
export function limitEntrypoint<Env>(
  Base: EntrypointClass<Env>,
  limit: LimitHandler<Env>,
): EntrypointClass<Env> {
  class Limited extends Base {
    constructor(...args: [ctx: ExecutionContext, env: Env]) {
      super(...args);
      const [ctx, env] = args;
      const original = this.fetch;
      if (typeof original !== "function") {
        return;
      }

      // The runtime creates an entrypoint for each request, so a call during that request is the handler's
      // own `this.fetch()`. A Durable Object serves many requests at once, and each of its calls counts.
      const servesOneRequest = !("storage" in Object(ctx));
      let isHandling = false;
      const fetch = (request: Request, ...rest: unknown[]): Response | Promise<Response> => {
        const call: FetchMethod = (allowedRequest) =>
          Reflect.apply(original, this, [allowedRequest, ...rest]);
        if (isHandling) {
          return call(request);
        }

        const handle: FetchMethod = async (allowedRequest) => {
          isHandling = servesOneRequest;
          try {
            return await call(allowedRequest);
          } finally {
            isHandling = false;
          }
        };
        return limit(handle, request, env, ctx);
      };

      Object.defineProperty(this, "fetch", { value: fetch, writable: true, configurable: true });
    }
  }

  return Object.defineProperty(Limited, "name", { value: Base.name });
}
