/**
 * Finds out why a key function has returned a key for a CORS preflight. The key may be a default such as "guest", a part
 * of the URL, or a customer whom a header identifies. So the function runs again, on the request without those parts.
 */
import { isKnownHeader } from "../../../shared/request/preflight.ts";
import type { CallbackArgs, RouterHooks } from "./callback-runner.ts";
import { createReducedContext } from "./reduced-context.ts";

export type KeySource = "header" | "url" | undefined;

export const omitUnknownHeaders = (headers: Headers): Headers =>
  new Headers([...headers].filter(([name]) => isKnownHeader(name)));

/** @param getKey calls the key function. It returns `undefined` for a function that cannot read its arguments. */
export async function findKeySource<Env, Context>(
  key: string,
  args: CallbackArgs<Env, Context>,
  router: Pick<RouterHooks<unknown>, "createContext"> | undefined,
  getKey: (args: CallbackArgs<Env, Context>) => unknown,
): Promise<KeySource> {
  const { url, method, headers, cf } = args.request;
  const hasSameKey = async (target: string): Promise<boolean> => {
    try {
      const init = { method, headers: omitUnknownHeaders(headers), cf } as RequestInit;
      const request = new Request(new URL(target, url), init);
      const context = createReducedContext(request, args.context, router) as Context;
      return `${await getKey({ ...args, request, context })}` === key;
    } catch {
      // The function needs something that was left out, such as the result of the authentication.
      return false;
    }
  };
  if (await hasSameKey("/")) return undefined;
  return [...headers.keys()].every(isKnownHeader) || (await hasSameKey(url)) ? "url" : "header";
}
