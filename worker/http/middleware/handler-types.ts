/** The types of the handlers that a limiter can wrap, and of the result. */

type AppHandler<Env, Message> = ExportedHandler<Env, Message>;
export type Fetch<Env> = ExportedHandlerFetchHandler<Env>;

/** A handler whose other members do not have the platform's exact types, such as `scheduled(event: ScheduledEvent)`. */
type LooseHandler<Env> = { fetch: Fetch<Env> };

/** `NoInfer`, also for TypeScript before 5.4. Without it, an expected result type leaves inline handlers untyped. */
export type NotInferred<T> = [T][T extends unknown ? 0 : never];

/** The handler's own `fetch` signature. The limiter always returns a promise. */
type PreservedFetch<Own> = [Own] extends [never]
  ? unknown
  : Own extends (...args: infer Args) => infer Result
    ? { fetch(...args: Args): Promise<Awaited<Result>> }
    : unknown;

/** The names of a router's methods that return the router, which has no limiter. */
type ChainingMethod<Router> = {
  [Name in keyof Router]-?: Router[Name] extends (...args: never) => { routes: unknown[] }
    ? Exclude<Name, keyof ExportedHandler>
    : never;
}[keyof Router];

/** The members of a handler with the types that it declares. itty-router creates its methods on access, so it loses them. */
type Preserved<Handler> = unknown extends Handler
  ? unknown
  : [Handler] extends [never]
    ? unknown
    : Handler extends (...args: never) => unknown
      ? PreservedFetch<Handler>
      : Handler extends { fetch: infer Own; routes: unknown[]; basePath: unknown }
        ? PreservedFetch<Own> & Omit<Handler, "fetch" | ChainingMethod<Handler>>
        : PreservedFetch<Handler extends { fetch: infer Own } ? Own : undefined> & {
            [Name in keyof Handler as Exclude<
              Handler extends { routes: unknown[] } ? Extract<Name, keyof ExportedHandler> : Name,
              "fetch"
            >]: Handler[Name];
          };

/** A handler, its fetch function, or a class that extends `WorkerEntrypoint`. */
export type AppHandlerInput<Env> =
  | (AppHandler<Env, unknown> & { prototype?: undefined })
  | (AppHandler<Env, never> & { prototype?: undefined })
  | (LooseHandler<Env> & { prototype?: undefined })
  | Fetch<Env>
  | (new (
      ctx: never,
      env: Env,
    ) => object);

/**
 * A class keeps its type. A handler keeps the types of its members. A user's declaration file must be able to
 * name the result, so it contains no alias that the package does not export.
 */
export type WrappedHandler<Handler, Env> = [NotInferred<Handler>] extends [
  abstract new (...args: never) => unknown,
]
  ? NotInferred<Handler>
  : Preserved<NotInferred<Handler>> & { fetch: ExportedHandlerFetchHandler<Env> };
