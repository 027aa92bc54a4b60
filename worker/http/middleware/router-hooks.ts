import type { BodyCache } from "../small-body.ts";

/** Hono's `HTTPException`. Hono recognizes it by this method too. */
export interface HttpException extends Error {
  readonly res?: Response | undefined;
  getResponse(): Response;
}

/** What a router's adapter adds to a middleware. */
export interface RouterHooks<Context = unknown> extends BodyCache<Context> {
  /** Hands an exception from `onDenied` to the application's error handler, with the headers of the default rejection. */
  throwDenial(exception: HttpException, denial: Response, context: Context): never;
  /** True if the router will add CORS headers to the response. */
  hasOwnCors(context: Context): boolean;
  /** Replaces the timeout of a callback that runs in another Worker. */
  withTimeout?<T>(result: Promise<T>, ms: number, context: Context): Promise<T | undefined>;
}
