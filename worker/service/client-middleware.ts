/** The middleware in the application. It decides nothing itself, unless the limiter's Worker is unreachable. */

import type { HttpException } from "../http/middleware/callback-runner.ts";
import { type Gate, isFromRuntime, REMOTE_RESULT } from "../http/middleware/gate.ts";
import type { RateLimitInfo } from "../http/middleware/rate-limit-info.ts";
import type { RemoteRequest } from "../http/middleware/remote-request.ts";
import { peekRequestBody, REFUSE } from "../http/small-body.ts";
import { createConfigError, parseRouteArguments } from "../library/route-arguments.ts";
import type { LimitResult } from "../operations/result-types.ts";
import { relayResponse, setHeaders } from "./client-response.ts";
import { awaitResult, type Connection, onAbort } from "./connection.ts";
import { encode, toRequestHead, toResponseHead } from "./encode.ts";
import { AWAIT_BODY, dispose, type Invoke, type Reply, type Send } from "./protocol.ts";

/** Bounds what each call sends, because a handler may create a middleware with new names for each request. */
const ROUTES_MAX = 64;

/** What a request stores of a middleware that has allowed it. */
interface Passed {
  readonly gate: object;
  readonly dispatch: object | undefined;
  readonly previous: Passed | undefined;
  readonly result: LimitResult | undefined;
  readonly rateLimit: RateLimitInfo | undefined;
  readonly connection: Connection;
  next: Send | undefined;
  hasEnded?: true;
}

type WithPassed = { [REMOTE_RESULT]?: Passed };

/**
 * Throws if the arguments are invalid.
 * @param args the rule names, the options, or both
 */
export function createClientMiddleware(
  connection: Connection,
  args: readonly unknown[],
): Gate<object, object> {
  const { names, options } = parseRouteArguments(args);
  const functions: ((context: object, info: unknown) => unknown)[] = [];
  const route = JSON.stringify(names ? [names, options] : [options], (name, value) => {
    if (typeof value !== "function") return value;
    // It changes how the rules are compiled, so the limiter's Worker would have to know it at startup.
    if (name === "costAfter") throw createConfigError("costAfter does not work with connectLimiter");
    return { $: functions.push(value) - 1 };
  });
  const hasFunctions = functions.length > 0;
  const { report, routes } = connection;
  if (hasFunctions && routes.size < ROUTES_MAX) routes.add(route);
  connection.middlewareCount += 1;
  const id = connection.middlewareCount;
  const gate: Gate<object, object> = {
    async enter(request, env, ctx, context, dispatch) {
      const { router } = gate;
      let previous = (context as WithPassed)[REMOTE_RESULT] ?? (request as WithPassed)[REMOTE_RESULT];
      // Code can send one `Request` object many times, as tests do. Each time is another request.
      const isSentAgain = (passed: Passed): boolean =>
        passed.gate === gate && !(dispatch && passed.dispatch === dispatch) && !isFromRuntime(request);
      let send: Send | undefined;
      for (let passed = previous; passed; passed = passed.previous)
        if (passed.hasEnded || isSentAgain(passed)) [previous, send] = [passed.previous, undefined];
        else if (passed.gate === gate && !hasFunctions) return undefined;
        else if (passed.connection === connection) send ??= passed.next;

      /** The response that `onDenied` has returned, or the exception that it has thrown. */
      let own: unknown;
      const body = hasFunctions ? peekRequestBody(request, undefined, router, context) : undefined;
      const invoke: Invoke | undefined =
        body &&
        (async (index, rule, reduced) => {
          if (index === AWAIT_BODY) return { value: !request.bodyUsed && (await body.text()) !== undefined };
          let isTooLarge = false;
          const watched = body.watch(() => {
            isTooLarge = true;
          });
          const isDenial = typeof rule !== "string";
          let value: unknown;
          try {
            if (reduced && !functions[index]?.length) return {};
            const other =
              reduced &&
              new Request(reduced.url, {
                method: request.method,
                headers: reduced.headers,
                cf: request.cf,
              } as RequestInit);
            value = await functions[index]?.(
              other ? (router?.createContext?.(other, context) ?? other) : context,
              isDenial ? rule : { rule, request: other ?? request, env, ctx, body: watched },
            );
            if (!(isDenial && value instanceof Response))
              return { value: encode(value), isRefused: value === REFUSE, isTooLarge };
          } catch (error) {
            const isException = isDenial && error instanceof Error && "getResponse" in error;
            if (isException) own = error;
            if (!isException || router) return { error: String(error), isException, isTooLarge };
            value = (error as HttpException).getResponse();
          }
          own = value;
          return { response: toResponseHead(value as Response) };
        });

      let release = (): void => {};
      // Without this, a disconnect would cancel the application before it can tell the limiter.
      ctx?.waitUntil?.(
        new Promise<void>((resolve) => {
          release = resolve;
        }),
      );
      let reply: Reply;
      try {
        send ??= await connection.open(env);
        const sent = send("enter", {
          head: toRequestHead(request),
          id,
          route,
          invoke,
          hasOwnCors: request.headers.has("Origin") && router?.hasOwnCors?.(context),
          isStacked: hasFunctions || connection.middlewareCount > 1,
        });
        reply = await awaitResult(sent, request);
      } catch (error) {
        report(error);
        reply = connection.isOpen
          ? {}
          : { denial: [null, { status: 503, headers: { "Retry-After": "60" } }] };
      }
      const {
        next,
        denial,
        headers,
        needsResponse,
        isReserved,
        result = previous?.result,
        rateLimit = previous?.rateLimit,
      } = reply;
      const abort = (): void => void next?.("abort").catch(report);
      const close = (): void => {
        if (isReserved) request.signal.removeEventListener("abort", abort);
        dispose(next);
        release();
      };
      if (denial || headers) {
        close();
        const response = denial ? new Response(...denial) : setHeaders(own as Response, headers);
        return reply.isException ? router?.throwDenial(own as HttpException, response, context) : response;
      }
      if (!next) release();
      // The limiter expects a disconnect to cancel the handler soon, but a Durable Object keeps running.
      const isInObject = isReserved && "storage" in Object(ctx);
      if (isReserved && !isInObject) onAbort(request.signal, abort);
      const passed: Passed = { gate, dispatch, previous, result, rateLimit, connection, next };
      const finish = <Given>(response: Given, step?: "release"): Given | Promise<Given | Response> => {
        passed.hasEnded = true;
        if (isInObject) onAbort(request.signal, abort);
        if (!needsResponse) {
          close();
          return response;
        }
        return relayResponse(response, request.signal, next as Send, report, close, step);
      };
      return {
        request,
        taggedHeaders: reply.taggedHeaders,
        isReserved,
        attachResult(target, other = target) {
          (target as WithPassed)[REMOTE_RESULT] = (other as WithPassed)[REMOTE_RESULT] = passed;
          return passed;
        },
        finishResponse: finish,
        onHandlerError: () => finish(undefined),
        onUnseenResponse: () => finish(undefined, "release"),
      } satisfies RemoteRequest;
    },
  };
  return gate;
}
