/** Lets the application's callbacks read a small body without consuming it. */

/**
 * Return this from a key function if the client cannot be identified, for example because a login form names
 * two accounts. The request is rejected with 403, because counting it by another key would bypass the rule.
 */
export const REFUSE: unique symbol = Symbol.for("onecount.refuse");

/** The key that the application counts a request by. `undefined` selects the rule's own key. */
export type CustomKey = string | typeof REFUSE | undefined;

/** Larger bodies are not buffered. A login form or a typical query response is far smaller. */
export const SMALL_BODY_MAX: number = 64 * 1024;

/**
 * Has the same read methods as a `Request`, so that the limiter and your handler find the same account in a
 * form. Each method returns `undefined` if the body is larger than 64 KiB, or if your code has consumed it. A body
 * that was read through Hono's `c.req`, as validators do, is still available.
 */
export interface SmallBody {
  text(): Promise<string | undefined>;
  /** Also returns `undefined` if the body is not valid JSON. */
  json(): Promise<unknown>;
  /** Also returns `undefined` if the body is not a form. */
  formData(): Promise<FormData | undefined>;
}

/** Receives a response body as it streams to the client. */
export interface BodyObserver {
  /** @param bytes valid only during the call */
  read(bytes: Uint8Array): void;
  /** @param isComplete false if the body was cut short, for example because the client disconnected */
  end(isComplete: boolean): void;
}

type BodyBytes = Promise<Uint8Array<ArrayBuffer> | undefined>;

/** @param getType returns the body's `Content-Type`, which is needed to parse forms */
function createSmallBody(getBytes: () => BodyBytes, getType?: () => string | null): SmallBody {
  // The compatibility date decides whether `text()` keeps a byte-order mark, so all bodies are read through a
  // `Response`.
  const read = async <T>(parse: (body: Response) => Promise<T>): Promise<T | undefined> => {
    const bytes = await getBytes();
    const type = getType?.();
    return bytes && parse(new Response(bytes, type ? { headers: { "Content-Type": type } } : {}));
  };
  const ignoreError = (): undefined => undefined;
  return {
    text: () => read((body) => body.text()),
    json: () => read((body) => body.json()).catch(ignoreError),
    formData: () => read((body) => body.formData()).catch(ignoreError),
  };
}

export interface RequestBody extends SmallBody {
  /**
   * Returns a view of the same body, which calls `onTooLarge` whenever one of its own reads fails because of the size,
   * or because the body breaks off.
   */
  watch(onTooLarge: () => void): SmallBody;
}

/**
 * Gives access to a request's body while the handler can still read it. The body is read once, on first use.
 * @param onGone called if the application has consumed the body, and the router has no copy
 */
export function peekRequestBody<Context>(
  request: Request,
  onGone?: () => void,
  cache?: BodyCache<Context>,
  context?: Context,
): RequestBody {
  let bytes: ReturnType<typeof readBytes> | undefined;
  let source: Request | Response = request;

  const load = async (): ReturnType<typeof readBytes> => {
    const cached = cache?.readCachedBody(context as Context);
    if (cached !== undefined) {
      source = await cached;
    } else if (request.bodyUsed || request.body?.locked) {
      return void onGone?.();
    }

    if (Number(request.headers.get("Content-Length")) > SMALL_BODY_MAX) {
      return TOO_LARGE;
    }
    // If a body breaks off, the runtime fails only this copy, and the handler can still read what has arrived.
    return readBytes(source.body && (cached ? source : request.clone()).body).catch(() => TOO_LARGE);
  };

  const getType = (): string | null => source.headers.get("Content-Type");
  const watch = (onTooLarge?: () => void): SmallBody =>
    createSmallBody(async () => {
      bytes ??= load().catch(() => undefined);
      const result = await bytes;
      if (result === TOO_LARGE) {
        onTooLarge?.();
      }
      return result ?? undefined;
    }, getType);
  return { ...watch(), watch };
}

/** A router that keeps a copy of the body that the application has read. */
export interface BodyCache<Context> {
  readCachedBody(context: Context): Promise<Response> | undefined;
}

const TOO_LARGE = null;

async function readBytes(body: ReadableStream | null): Promise<Awaited<BodyBytes> | typeof TOO_LARGE> {
  const buffer = new BoundedByteBuffer();
  const reader = body?.getReader();
  for (let next = await reader?.read(); next?.done === false; next = await reader?.read()) {
    buffer.read(next.value);
    if (buffer.contents !== undefined) {
      continue;
    }

    // Cancel this copy, so that the runtime does not keep the rest in memory for it. In Node, the promise
    // resolves only when the original has been read too.
    reader?.cancel().catch(() => {});
    return TOO_LARGE;
  }
  return buffer.contents;
}

/** A growing buffer that holds at most SMALL_BODY_MAX bytes. */
class BoundedByteBuffer {
  #buffer: Uint8Array<ArrayBuffer> = new Uint8Array();
  #length = 0;

  /** The buffered bytes, or `undefined` if the limit was exceeded. */
  get contents(): Uint8Array<ArrayBuffer> | undefined {
    return this.#length > SMALL_BODY_MAX ? undefined : this.#buffer.subarray(0, this.#length);
  }

  read(chunk: Uint8Array): void {
    const offset = this.#length;
    this.#length += chunk.byteLength;
    if (this.#length > SMALL_BODY_MAX) {
      this.#buffer = new Uint8Array();
      return;
    }

    if (this.#length > this.#buffer.length) {
      const larger = new Uint8Array(2 * this.#length);
      larger.set(this.#buffer);
      this.#buffer = larger;
    }
    this.#buffer.set(chunk, offset);
  }
}

/** The key under which a response's `SmallBody` has its capture. `onecount/llm` reads bodies of any size through it. */
export const CAPTURE: unique symbol = Symbol.for("onecount.capture");

/**
 * Captures a response body as it streams to the client. The application's callback gets it once the stream
 * has ended.
 */
export class ResponseBodyCapture {
  readonly buffer: BoundedByteBuffer = new BoundedByteBuffer();
  /** Receive the chunks that arrive from now on. */
  readonly observers: BodyObserver[] = [];
  /** Set when the body has ended: false if it was cut short. */
  isComplete: boolean | undefined;
  readonly #bytes = Promise.withResolvers<Awaited<BodyBytes>>();
  /** True if the callback has requested the body or may still do so. Otherwise nothing is buffered. */
  isWanted = false;
  /** True if the callback has requested the whole body. */
  wasRequested = false;
  readonly body: SmallBody = Object.assign(
    createSmallBody(() => {
      this.isWanted = true;
      this.wasRequested = true;
      return this.#bytes.promise;
    }),
    { [CAPTURE]: this },
  );

  read(chunk: Uint8Array): void {
    if (this.isWanted) {
      this.buffer.read(chunk);
    }
    for (const observer of this.observers) {
      observer.read(chunk);
    }
  }

  /** @param isComplete false if the body was cut short */
  end(isComplete: boolean): void {
    this.isComplete = isComplete;
    this.#bytes.resolve(isComplete ? this.buffer.contents : undefined);
    for (const observer of this.observers) {
      observer.end(isComplete);
    }
  }
}
