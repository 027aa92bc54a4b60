/** The limiter's methods in the application. */
import { shortenReason } from "../../shared/protocol/reasons.ts";
import { METHODS } from "../generated/limiter-methods.ts";
import { ADAPTER_HOOKS } from "../library/adapter-hooks.ts";
import { LimiterError } from "../library/error.ts";
import type { LimitResult } from "../operations/result-types.ts";
import { findCalls, runMethodCall } from "./call-group.ts";
import { type Connection, RETRY_SECONDS } from "./connection.ts";
import { encode } from "./encode.ts";
import { BatchTooLargeError, TooLargeError } from "./failures.ts";
import { keepAlive } from "./lifetime.ts";
import { dispose, isReserving, type MethodCall, type MethodResult } from "./protocol.ts";
import { awaitReply, awaitResult } from "./replies.ts";

type Method = (typeof METHODS)[number];

/** A refusal of any other method could lose a ban or a payment, or keep a slot. */
const DECIDING_METHODS: readonly Method[] = ["limit", "limitAll", "peek", "reserve", "reserveAll"];

export interface EncodedCall {
  readonly message: MethodCall;
  readonly request: Request | undefined;
  /** The size of the arguments, in characters. */
  readonly length: number;
}

export const createMethods = (connection: Connection): object =>
  Object.fromEntries(
    METHODS.map((method) => [method, (...args: unknown[]) => call(connection, method, args)]),
  );

async function call(connection: Connection, method: Method, args: unknown[]): Promise<unknown> {
  try {
    const encoded = encodeCall(connection, method, args);
    return isReserving(method)
      ? reserve(connection, encoded)
      : getValue(connection, encoded).finally(keepAlive());
  } catch (error) {
    if (error instanceof BatchTooLargeError) {
      return handleFailure(connection, method, args, error);
    }
    throw error instanceof TooLargeError
      ? new LimiterError("invalid-argument", `${method}: ${error.message}`)
      : error;
  }
}

/** A reservation must not outlive its request, which could no longer settle it. Only its cancellation is kept alive. */
async function reserve(connection: Connection, encoded: EncodedCall): Promise<object> {
  const signal = encoded.request?.signal;
  let release: (() => void) | undefined;
  const onDisconnect = (): void => {
    release = keepAlive();
  };
  signal?.addEventListener("abort", onDisconnect);
  try {
    const granted = (await getValue(connection, encoded)) as {
      readonly receipt?: string;
      readonly duplicate?: boolean;
    };
    const { receipt, ...result } = granted;
    // A duplicate's receipt belongs to an earlier call.
    if (release === undefined || receipt === undefined || granted.duplicate) {
      return addSettlement(connection, granted);
    }
    // The limiter has granted the reservation before it heard of the disconnect.
    await call(connection, "settle", [receipt, 0]);
    return addSettlement(connection, { ...result, success: false, reason: "limit" } as object);
  } finally {
    signal?.removeEventListener("abort", onDisconnect);
    release?.();
  }
}

async function getValue(connection: Connection, encoded: EncodedCall): Promise<unknown> {
  const { method, args } = encoded.message;
  let result: MethodResult;
  try {
    result = await sendCall(connection, encoded);
  } catch (error) {
    return handleFailure(connection, method, args, error);
  }
  if (result.kind === "threw") {
    throw new LimiterError(...result.error);
  }
  return result.value;
}

/** Returns the result of a call that the limiter has not decided. Throws for a method that has none. */
export function handleFailure(
  connection: Connection,
  method: string,
  args: unknown[],
  error: unknown,
): LimitResult {
  const isAllowed = connection.decideAfterFailure(error);
  if (method === "limit" || method === "limitAll") {
    return createFallbackResult(isAllowed, args[0]);
  }
  throw new LimiterError("unavailable", String(error));
}

/** Throws if the arguments cannot be sent. */
export function encodeCall({ routes }: Connection, method: Method, args: unknown[]): EncodedCall {
  const options = Object(args[method.endsWith("All") ? 1 : 2]);
  if (options.connection !== undefined) {
    throw new LimiterError("invalid-argument", "connection does not work with connectLimiter");
  }
  let request: Request | undefined;
  const checkCapacity = (): void => {
    if (DECIDING_METHODS.includes(method)) {
      findCalls(request).pending.checkCapacity();
    }
  };
  const { value, length } = encode(shortenReasonOption(method, args), (found) => {
    // The option `request` comes after the key, and takes precedence.
    request = found;
    checkCapacity();
  });
  checkCapacity();
  const adapter = encode(options[ADAPTER_HOOKS]).value as MethodCall["adapter"];
  return { message: { method, args: value as unknown[], routes: [...routes], adapter }, request, length };
}

/** A reason may quote a request's body, which could make the call too large. */
function shortenReasonOption(method: Method, args: unknown[]): unknown[] {
  const index = method === "block" ? 3 : 4;
  const options = Object(args[index]);
  return typeof options.reason === "string"
    ? args.with(index, { ...options, reason: shortenReason(options.reason) })
    : args;
}

async function sendCall(
  connection: Connection,
  { message, request, length }: EncodedCall,
): Promise<MethodResult> {
  // Code that calls a method after its client has disconnected is background work, which goes on.
  const connected = request?.signal.aborted ? undefined : request;
  return runMethodCall(connection.findService(), request, length, async (send) => {
    const first = await awaitReply(() => send("call", message));
    const result = await awaitResult<MethodResult>(first, connected);
    dispose(first.next);
    return result;
  });
}

function addSettlement(connection: Connection, reservation: { readonly receipt?: string }): object {
  const { receipt } = reservation;
  const settle = async (...cost: unknown[]): Promise<unknown> =>
    receipt !== undefined && call(connection, "settle", [receipt, ...cost]);
  // Workflows and Durable Object storage can serialize an object only if no enumerable property is a function.
  return Object.defineProperties(reservation, {
    settle: { value: settle },
    cancel: { value: () => settle(0) },
  });
}

/** Only the limiter's Worker knows the limits, so the result has none. */
export const createFallbackResult = (success: boolean, rules: unknown): LimitResult => ({
  success,
  rule: (typeof rules === "string" ? rules : Object.keys(Object(rules))[0]) as string,
  limit: 0,
  remaining: 0,
  reset: Date.now(),
  retryAfter: success ? 0 : RETRY_SECONDS,
  reason: success ? undefined : "unavailable",
  source: "fallback",
  quotas: [],
});
