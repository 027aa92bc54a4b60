/**
 * Calls between Durable Objects, with a timeout. An RPC call cannot be cancelled, and an object with a
 * pending call stays in memory and is billed. A `fetch` can be cancelled, so methods are called through
 * `fetch`, with the method's name as the path.
 */

import { isMissingFetchHandler } from "../platform/errors.ts";
import { startTimer, stopTimer } from "../platform/timer.ts";
import { decodeEnvelope, encodeEnvelope } from "../shared/protocol/codec.ts";
import { SCHEMA } from "../shared/protocol/schema.ts";
import { type DurationMs, durationMs } from "../shared/time.ts";

/** The maximum time that an object waits for another object. */
export const CALL_TIMEOUT: DurationMs = durationMs(10_000);

type Method = (...args: readonly unknown[]) => Promise<unknown>;
type Callee = Readonly<Record<string, Method>> & Pick<Fetcher, "fetch">;

/**
 * After a call reaches an object before version 0.1.0, methods are called directly over RPC for this long.
 * A deployment reaches all objects within about 5 minutes.
 */
const DIRECT_CALL_PERIOD: DurationMs = durationMs(60_000);

/** Until this time, methods are called directly over RPC. */
let directCallsUntil = 0;

/** Wraps a stub so that its calls are aborted after CALL_TIMEOUT. */
export const withCallTimeout = <Stub extends object>(stub: Stub): Stub =>
  new Proxy(stub, {
    get:
      (_, name) =>
      (...args: readonly unknown[]) =>
        call(stub as Callee, String(name), args),
  });

async function call(callee: Callee, name: string, args: readonly unknown[]): Promise<unknown> {
  const controller = new AbortController();
  const { signal } = controller;
  const timer = startTimer(() => controller.abort(), CALL_TIMEOUT);

  try {
    if (Date.now() >= directCallsUntil) {
      const pending = callee.fetch(`https://object/${name}`, {
        method: "POST",
        body: encodeEnvelope(SCHEMA, args),
        signal,
      });
      const response = await pending.catch(ignoreMissingFetch);
      if (response?.ok) {
        return await readEnvelope(response);
      }
      directCallsUntil = Date.now() + DIRECT_CALL_PERIOD;
    }

    // Some objects run an older release, so call the method over RPC.
    const timeout = new Promise((_, reject) => {
      signal.onabort = () => reject(signal.reason);
    });
    return await Promise.race([callee[name]?.(...args), timeout]);
  } finally {
    // A running timer would also keep the object awake.
    stopTimer(timer);
  }
}

/**
 * Rethrows every error except the one from an owner before version 0.1.0, which has no `fetch` handler.
 * Hubs of those releases have a handler, but it does not accept calls.
 */
function ignoreMissingFetch(error: unknown): undefined {
  if (!isMissingFetchHandler(error)) {
    throw error;
  }
}

/** The receiving side: calls the requested method. */
export async function handleCall(object: object, request: Request): Promise<Response> {
  const method: Method = Reflect.get(object, new URL(request.url).pathname.slice(1));
  const args = (await readEnvelope(request)) as readonly unknown[];
  return new Response(encodeEnvelope(SCHEMA, await Reflect.apply(method, object, args)));
}

const readEnvelope = async (body: Body): Promise<unknown> =>
  decodeEnvelope(new Uint8Array(await body.arrayBuffer()))?.value;
