/**
 * Calls between objects that end after a deadline. A method call cannot be cancelled, and an object with a
 * pending call stays in memory and is billed. A `fetch` can be cancelled, so methods are called through one,
 * with the method's name as the path.
 */
import { openEnvelope, seal } from "../shared/protocol/codec.ts";
import { SCHEMA } from "../shared/protocol/schema.ts";
import { type DurationMs, durationMs } from "../shared/time.ts";
import { startTimer } from "./timer.ts";

/** The longest time that an object waits for another. */
export const CALL_MAX: DurationMs = durationMs(10_000);

type Method = (...args: readonly unknown[]) => Promise<unknown>;
type Callee = Readonly<Record<string, Method>> & Pick<Fetcher, "fetch">;

/**
 * After meeting an object of the previous release, call methods directly for this long. A deployment reaches
 * all objects within about 5 minutes.
 */
const OLDER_FOR: DurationMs = durationMs(60_000);

/** Until then, methods are called directly. */
let olderUntil = 0;

/** Wraps a stub, so that its calls end after the deadline. */
export const ending = <Stub extends object>(stub: Stub): Stub =>
  new Proxy(stub, {
    get:
      (_, name) =>
      (...args: readonly unknown[]) =>
        call(stub as Callee, String(name), args),
  });

async function call(callee: Callee, name: string, args: readonly unknown[]): Promise<unknown> {
  const end = new AbortController();
  const { signal } = end;
  const timer = startTimer(() => end.abort(), CALL_MAX);
  try {
    if (Date.now() >= olderUntil) {
      const sent = callee.fetch(`https://object/${name}`, {
        method: "POST",
        body: seal(SCHEMA, args),
        signal,
      });
      const answer = await sent.catch(unlessOlder);
      if (answer?.ok) return await read(answer);
      olderUntil = Date.now() + OLDER_FOR;
    }
    const late = new Promise((_, reject) => {
      signal.onabort = () => reject(signal.reason);
    });
    return await Promise.race([callee[name]?.(...args), late]);
  } finally {
    // A running timer would also keep the object awake.
    clearTimeout(timer);
  }
}

/** Owners of the previous release have no `fetch`. Its hubs have one, but it accepts no calls. */
function unlessOlder(error: unknown): undefined {
  if (!String(error).includes("not export a fetch")) throw error;
}

/** The receiving side: calls the requested method. */
export async function answerCall(object: object, request: Request): Promise<Response> {
  const method: Method = Reflect.get(object, new URL(request.url).pathname.slice(1));
  const args = (await read(request)) as readonly unknown[];
  return new Response(seal(SCHEMA, await Reflect.apply(method, object, args)));
}

const read = async (said: Body): Promise<unknown> =>
  openEnvelope(new Uint8Array(await said.arrayBuffer()))?.value;
