/** Creates the first argument of a key function that runs again for a preflight. See preflight-key.ts. */
import type { IRequest } from "itty-router";
import type { RouterHooks } from "./callback-runner.ts";

/** What the router has read from the URL stays if the URL does. Otherwise a key from it would seem to come from a header. */
export function createReducedContext(
  request: Request,
  context: unknown,
  router: Pick<RouterHooks<unknown>, "createContext"> | undefined,
): object {
  if (router?.createContext !== undefined) return router.createContext(request, context);
  // itty-router keeps them on the request, and its `withParams` exposes each parameter there too.
  const { url, params, query } = context as IRequest;
  return url === request.url ? Object.assign(request, params, { params, query }) : request;
}
