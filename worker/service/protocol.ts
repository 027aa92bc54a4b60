/**
 * What the client in the application and the server in the limiter's Worker send to each other. The handler, the
 * application's functions and all bodies stay in the application.
 *
 *    enter ─┬─▶ a rejection, or permission to run the handler. Most requests end here.
 *    call ──┤
 *           └─▶ `next` ─▶ poll … ─▶ finish ─▶ read ─▶ end         Each step only if the limiter asks for it.
 *
 * Only `enter` and `call` invoke the limiter's Worker. The other steps use the function `next`, which belongs to that
 * invocation. The two Workers are deployed separately, so never rename a step or a field. If an older server would
 * misread a change, raise PROTOCOL_VERSION, and keep serving the earlier version.
 */
import type { RateLimitInfo } from "../http/middleware/rate-limit-info.ts";
import type { LimiterError } from "../library/error.ts";
import type { LimitResult } from "../operations/result-types.ts";

export const PROTOCOL_VERSION = 1;

export interface RequestHead {
  readonly url: string;
  readonly method: string;
  /** The client converts any other `Headers` to a plain object, so that no value can pose as a request. */
  readonly headers: Headers;
  readonly cf: unknown;
  readonly bodyUsed: boolean;
  /** The length of the body, or `undefined` if it is not known in advance. */
  readonly length: number | undefined;
}

export interface ResponseHead {
  readonly status: number;
  readonly headers: Headers;
  readonly hasBody: boolean;
  readonly length: number | undefined;
  readonly isSocket: boolean;
}

/** The result of one of the application's functions. */
export interface FunctionResult {
  readonly value?: unknown;
  /** Set if `onDenied` returned a response, which stays in the application. */
  readonly response?: ResponseHead;
  /** The function returned `REFUSE`. A symbol cannot be sent. */
  readonly isRefused?: boolean;
  /** The text of the error that the function threw. */
  readonly error?: string;
  /** The error is an `HttpException` for the router's error handler. */
  readonly isException?: boolean;
  /** The function tried to read a body above 64 KiB, or an incomplete one. */
  readonly isTooLarge?: boolean;
}

/** The index that runs no function, but waits for the request's body. The value is true if the body can be read. */
export const AWAIT_BODY = -1;

/**
 * @param argument the rule's name, or the result for `onDenied`
 * @param reduced the request that the function gets instead of the real one (`preflight-key.ts`)
 */
export type Invoke = (
  index: number,
  argument?: string | LimitResult,
  reduced?: Pick<RequestHead, "url" | "headers">,
) => Promise<FunctionResult>;

export interface Entry {
  readonly head: RequestHead;
  /** Identifies the middleware within the application's isolate. */
  readonly id: number;
  /** The middleware's arguments as JSON. Each function is replaced by `{ $: its index }`. */
  readonly route: string;
  readonly invoke: Invoke | undefined;
  readonly hasOwnCors: boolean | undefined;
  /** True if another middleware may follow, which must know what this one has counted. */
  readonly isStacked: boolean;
}

export interface MethodCall {
  readonly method: string;
  readonly args: unknown[];
  /** The application's middlewares that have functions. A command needs to know which rules count by a function's key. */
  readonly routes: readonly string[];
  /** Describes the hooks of an adapter, which cannot be sent. */
  readonly adapter: { readonly kind: string; readonly address?: string | undefined } | undefined;
}

export interface Reply {
  /** Takes the further steps. Only the reply to `enter` or `call` has it. The client must dispose of it. */
  readonly next?: Send;
  /** The work goes on, and `poll` returns its result. */
  readonly isPending?: true;

  /** The result of a method. */
  readonly value?: unknown;
  /** Errors travel as values, because older compatibility dates drop an error's `code`. */
  readonly error?: readonly [code: LimiterError["code"], message: string];

  /** The request must not reach the handler. */
  readonly denial?: readonly [body: ArrayBuffer | null, init: ResponseInit];
  /** The router must get the exception from `onDenied`, together with `denial`. */
  readonly isException?: boolean;
  /** The request headers for the handler, if they have changed. */
  readonly taggedHeaders?: Headers | undefined;
  readonly result?: LimitResult | undefined;
  readonly rateLimit?: RateLimitInfo | undefined;
  /** The limiter needs the handler's response. */
  readonly needsResponse?: boolean;
  /** A rule holds a reservation until it gets that response. */
  readonly isReserved?: boolean;

  /** The headers to set on the response of the handler, or of `onDenied`. */
  readonly headers?: readonly (readonly [string, string])[];
  /** What the limiter still needs of the response's body. */
  readonly needs?: "end" | "content" | undefined;
}

export interface Steps {
  enter(entry: Entry): Promise<Reply>;
  call(call: MethodCall): Promise<Reply>;
  /**
   * Waits up to `holdMs` for the result of `enter` or `call`.
   * @param waitForEnd settles when nobody waits for the result any more. An `AbortSignal` cannot be sent.
   */
  poll(holdMs: number, waitForEnd: () => Promise<void>): Promise<Reply>;
  /** The client has disconnected. */
  abort(): void;
  /** @param head `undefined` if the handler produced no response */
  finish(head?: ResponseHead): Promise<Reply>;
  /** Passes a copy of the whole body, so that the number of calls does not depend on its length. */
  read(content: ReadableStream<Uint8Array>): Promise<void>;
  end(isComplete: boolean): Promise<void>;
  /** Nobody reads the body. */
  release(): void;
  /** The events of `observeBody`. */
  onClientUnknown(): void;
  onUnreadable(cause: string): void;
}

/** A step's name, followed by its arguments. */
export type Message = { [Step in keyof Steps]: [Step, ...Parameters<Steps[Step]>] }[keyof Steps];

export type Send = (...message: Message) => Promise<Reply>;

/** The service binding, as the client uses it. */
export interface LimiterService {
  exchange(version: number, ...message: Message): Promise<Reply>;
}

/** `Symbol.dispose`, which the project's `lib` setting lacks. */
export const DISPOSE: symbol = Reflect.get(Symbol, "dispose");

/** Releases an RPC stub. */
export const dispose = (stub: object | undefined): void => Object(stub)[DISPOSE]?.();
