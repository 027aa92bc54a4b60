/**
 * The built-in origin behind the POPs. The query controls its response:
 *
 * - `/login?status=401` sets the status.
 * - `/chat?x-tokens=300` sets a header.
 * - `/export?ms=2000` streams a body for that long.
 * - `/chat?tokens=300&ms=2000` streams events as a language model does. The last event reports the tokens.
 */
import { WorkerEntrypoint } from "cloudflare:workers";

const MS_MAX = 60_000;

/** The POP's name is bound to it as a prop. */
export class Origin extends WorkerEntrypoint<unknown, { readonly pop: string }> {
  override fetch(request: Request): Response {
    const { pathname, searchParams } = new URL(request.url);
    const status = Number(searchParams.get("status") ?? 200);
    const isValid = Number.isInteger(status) && status >= 200 && status <= 599;
    const headers = new Headers({ "Content-Type": "application/json" });
    for (const [name, value] of searchParams) {
      if (/^x-[\w-]+$/.test(name)) {
        headers.set(name, encodeURI(value));
      }
    }
    const tokens = searchParams.get("tokens");
    const text = JSON.stringify({ pop: this.ctx.props.pop, path: pathname });
    const ms = Math.min(MS_MAX, Number(searchParams.get("ms") ?? 0));
    // Responses with these statuses have no body.
    const isEmpty = [204, 205, 304].includes(status);
    if (tokens !== null) {
      headers.set("Content-Type", "text/event-stream");
    }
    const [first, last] =
      tokens === null
        ? [text, ""]
        : [formatEvent({ text, usage: null }), formatEvent({ usage: { total_tokens: Number(tokens) } })];
    const body = isEmpty ? null : ms > 0 ? streamSlowly(first, last, ms) : first + last;
    return new Response(body, { status: isValid ? status : 200, headers });
  }
}

const formatEvent = (data: object): string => `data: ${JSON.stringify(data)}\n\n`;

/** How often a slow response sends an empty line as a keepalive. Both JSON and event streams ignore it. */
const KEEPALIVE_MS = 100;

/** Sends `first` immediately and `last` after `ms`, unless the stream is cancelled. */
function streamSlowly(first: string, last: string, ms: number): ReadableStream<Uint8Array> {
  let timer: ReturnType<typeof setInterval> | undefined;
  const stop = (): void => clearInterval(timer ?? null);
  const endsAt = Date.now() + ms;
  return new ReadableStream({
    start(controller) {
      const write = (text: string): void => controller.enqueue(new TextEncoder().encode(text));
      write(first);
      const tick = (): void => {
        if (Date.now() < endsAt) {
          write("\n");
          return;
        }
        stop();
        if (last !== "") {
          write(last);
        }
        controller.close();
      };
      timer = setInterval(tick, Math.min(ms, KEEPALIVE_MS));
    },
    cancel: stop,
  });
}
