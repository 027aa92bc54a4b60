/** The middleware in the application. It decides nothing itself, unless the call to the limiter's Worker fails. */

import type { Gate, GateResult } from "../http/middleware/gate.ts";
import type { RouterHooks } from "../http/middleware/router-hooks.ts";
import { createConfigError, parseRouteArguments } from "../library/route-arguments.ts";
import { AllowedRemoteRequest } from "./allowed-request.ts";
import { findCalls } from "./call-group.ts";
import { setHeaders } from "./client-response.ts";
import { type AppFunction, TaskRunner } from "./client-tasks.ts";
import { type Connection, RETRY_SECONDS } from "./connection.ts";
import { measureHead, toRequestHead } from "./encode.ts";
import { SetupError, TooLargeError } from "./failures.ts";
import { keepAlive } from "./lifetime.ts";
import { type Arrival, getOwnContext, type Link, listPasses, type Pass, recordOriginal } from "./passes.ts";
import {
  type Allowed,
  type Denied,
  type DeniedByApplication,
  dispose,
  type Entry,
  type FirstReply,
  type MiddlewareVerdict,
  type Send,
  UNCOUNTED,
} from "./protocol.ts";
import { awaitReply, awaitResult } from "./replies.ts";

/** Bounds what each call sends, because a handler may create a middleware with new names for each request. */
const ROUTES_MAX = 64;

/** Counts the middlewares of all connections, because one request can pass those of several. */
let middlewareCount = 0;

interface Decision {
  readonly verdict: Allowed | Denied | DeniedByApplication;
  readonly link?: Link | undefined;
}

export class ClientMiddleware implements Gate {
  router: RouterHooks | undefined;
  readonly #connection: Connection;
  readonly #functions: AppFunction[] = [];
  readonly #route: string;
  readonly #id: number;

  /**
   * Throws if the arguments are invalid.
   * @param args the rule names, the options, or both
   */
  constructor(connection: Connection, args: readonly unknown[]) {
    const { names, options } = parseRouteArguments(args);
    this.#connection = connection;
    this.#route = JSON.stringify(names ? [names, options] : [options], (name, value) => {
      if (typeof value !== "function") {
        return value;
      }
      // It changes how the rules are compiled, so the limiter's Worker would have to know it at startup.
      if (name === "costAfter") {
        throw createConfigError("costAfter does not work with connectLimiter");
      }
      return { $: this.#functions.push({ name, run: value }) - 1 };
    });
    if (this.#hasFunctions && connection.routes.size < ROUTES_MAX) {
      connection.routes.add(this.#route);
    }
    middlewareCount += 1;
    this.#id = middlewareCount;
  }

  get #hasFunctions(): boolean {
    return this.#functions.length > 0;
  }

  async enter(
    request: Request,
    env: object,
    ctx: ExecutionContext | undefined,
    context: object,
    dispatch?: object,
  ): Promise<GateResult> {
    const arrival: Arrival = { gate: this, request, env, ctx, context, dispatch };
    const passes = listPasses(arrival);
    const tasks = this.#hasFunctions ? new TaskRunner(this.#functions, arrival, this.router) : undefined;
    // Without this, a disconnect would cancel the application before it can tell the limiter.
    const release = keepAlive(ctx);
    const { verdict, link } = await this.#askLimiter(arrival, passes, tasks).catch(this.#decideAfterFailure);
    tasks?.stopTimers();
    if (verdict.kind !== "allowed") {
      dispose(link?.next);
      release();
      return this.#reject(verdict, context, tasks);
    }
    const { report } = this.#connection;
    const allowed = new AllowedRemoteRequest(verdict, {
      arrival,
      previous: passes[0],
      link,
      report,
      release,
    });
    recordOriginal(allowed);
    return allowed;
  }

  async #askLimiter(
    arrival: Arrival,
    passes: readonly Pass[],
    tasks: TaskRunner | undefined,
  ): Promise<Decision> {
    if (passes.some((pass) => this.#hasDecided(pass.arrival, arrival))) {
      return { verdict: UNCOUNTED };
    }
    const calls = findCalls(getOwnContext(arrival));
    calls.pending.checkCapacity();
    const entry = this.#buildEntry(arrival);
    return calls.pending.track(measureHead(entry.head), async () => {
      const service = await this.#connection.findService(arrival.env);
      const ask = async (send: Send): Promise<Decision> => {
        const first = await awaitReply(() => send("enter", entry));
        const verdict = await awaitResult(
          first as FirstReply<MiddlewareVerdict>,
          arrival.request,
          tasks?.run,
        );
        if (verdict.kind === "misconfigured") {
          throw new SetupError(verdict.problem);
        }
        const { next } = first;
        return { verdict, link: next && { service, next } };
      };
      const earlier = passes.find(({ link, hasEnded }) => link?.service === service && !hasEnded)?.link;
      return earlier ? ask(earlier.next) : calls.run(service, ask);
    });
  }

  /** Functions may return other values the second time, and a copy with another method may match other rules. */
  #hasDecided(earlier: Arrival, { request }: Arrival): boolean {
    const isSame = earlier.request.method === request.method && earlier.request.url === request.url;
    return earlier.gate === this && !this.#hasFunctions && isSame;
  }

  #buildEntry({ request, context }: Arrival): Entry {
    // Hono's `methodOverride` sends a copy of the request through the same middleware.
    const mayRunAgain = this.router !== undefined && request.method !== "GET";
    return {
      head: toRequestHead(request),
      id: this.#id,
      route: this.#route,
      hasOwnCors: request.headers.has("Origin") && this.router?.hasOwnCors(context),
      isStacked: this.#hasFunctions || middlewareCount > 1 || mayRunAgain,
    };
  }

  readonly #decideAfterFailure = (error: unknown): Decision => {
    if (error instanceof TooLargeError) {
      return deny({ status: 413 });
    }
    if (this.#connection.decideAfterFailure(error)) {
      return { verdict: UNCOUNTED };
    }
    return deny({ status: 503, headers: { "Retry-After": `${RETRY_SECONDS}` } });
  };

  #reject(verdict: Denied | DeniedByApplication, context: object, tasks: TaskRunner | undefined): Response {
    if (verdict.kind === "denied-by-application") {
      return setHeaders(tasks?.response as Response, verdict.headers);
    }
    const response = new Response(...verdict.denial);
    if (verdict.isException && tasks?.exception) {
      this.router?.throwDenial(tasks.exception, response, context);
    }
    return response;
  }
}

const deny = (init: ResponseInit): Decision => ({ verdict: { kind: "denied", denial: [null, init] } });
