/**
 * The requests and responses on which the limiter's Worker runs the real middleware. Their bodies have a length, but no
 * content.
 */
import { toHeaders } from "./encode.ts";
import type { HeaderList, RequestHead, ResponseHead } from "./protocol.ts";

/** A client can declare a length that `FixedLengthStream` refuses. */
const createBody = (length: number | undefined): ReadableStream =>
  length === undefined
    ? new ReadableStream()
    : new FixedLengthStream(Math.min(length, Number.MAX_SAFE_INTEGER)).readable;

/** The constructor of `Request` would refuse an invalid URL, and a GET with a body. An error would let such a request pass. */
export class StandInRequest extends Request {
  readonly #head: RequestHead;
  readonly #headers: Headers;
  readonly #connection: { readonly signal: AbortSignal };
  #body: ReadableStream | undefined;

  constructor(head: RequestHead, connection: { readonly signal: AbortSignal }) {
    super("http://onecount/");
    this.#head = head;
    this.#headers = toHeaders(head.headers);
    this.#connection = connection;
  }

  override get url(): string {
    return this.#head.url;
  }

  override get method(): string {
    return this.#head.method;
  }

  override get headers(): Headers {
    return this.#headers;
  }

  override get cf(): CfProperties {
    return this.#head.cf as CfProperties;
  }

  override get bodyUsed(): boolean {
    return this.#head.bodyUsed;
  }

  override get body(): ReadableStream | null {
    if (this.#head.length === 0) {
      return null;
    }
    this.#body ??= createBody(this.#head.length);
    return this.#body;
  }

  override get signal(): AbortSignal {
    return this.#connection.signal;
  }
}

/** Replaces the heads of requests among a method's arguments. The client has limited their depth. */
export function reviveRequests(value: unknown, connection: { readonly signal: AbortSignal }): unknown {
  if (Object(value) !== value || value instanceof Date) {
    return value;
  }
  if (Array.isArray(value)) {
    return value.map((item) => reviveRequests(item, connection));
  }
  if (value instanceof Map) {
    return new StandInRequest(value.get("request"), connection);
  }
  return Object.fromEntries(
    Object.entries(value as object).map(([name, item]) => [name, reviveRequests(item, connection)]),
  );
}

/** The constructor of `Response` would refuse the status 101. */
export const createStandInResponse = ({
  status,
  headers,
  hasBody,
  length,
  isSocket,
}: ResponseHead): Response =>
  Object.defineProperties(
    new Response(hasBody ? createBody(length) : null, { headers: toHeaders(headers) }),
    {
      status: { value: status },
      webSocket: { value: isSocket ? {} : null },
    },
  );

/** Lists the headers that the limiter has added to a stand-in, or changed. It never sets cookies. */
export function listChangedHeaders({ headers }: Response, head: ResponseHead): HeaderList {
  const before = new Map(head.headers);
  return [...headers].filter(([name, value]) => name !== "set-cookie" && value !== before.get(name));
}
