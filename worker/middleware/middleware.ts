/**
 * The part that all middlewares share: a limiter in front of the code of a site, which may have functions of its own asked on the way.
 * One middleware is one limiter in each isolate.
 *
 *   request ─▶ the live page's? ─▶ `skip`? ─▶ `costOf`, `customerOf`, `keyOf` ─▶ the way of every request (request.ts)
 *                                                                                 └─▶ denied ─▶ `onDenied`
 */

import { type Env, omitVariables } from "../../coordinator/env.ts";
import type { Decision } from "../../shared/isolate/decision.ts";
import { quote } from "../../shared/quote.ts";
import { isSharedCacheable } from "../../shared/shared-cache.ts";
import { epochMs } from "../../shared/time.ts";
import { denial, EXPOSED, SERVER_TIMING } from "../answer.ts";
import type { Configuration, Configured } from "../config.ts";
import { writeLog } from "../log.ts";
import type { Background } from "../owners/courier.ts";
import { Visit } from "../request.ts";
import { whereTo } from "../request-traits.ts";
import { Callbacks, type Question } from "./callbacks.ts";
import { configurationFor } from "./kept.ts";
import { reportOnce } from "./misplaced.ts";
import type { LivePage, Options } from "./options.ts";
import type { OrderWatch } from "./order.ts";
import { passageOf, seeking } from "./passage.ts";

/** `livePage` of the package is given this, as an `object`: its type is no business of a site. */
export interface LimiterAtHand {
  readonly env: Env;
  readonly config: Configured;
  readonly background: Background;
}

export type Entered = Visit | Response | undefined;

export class Middleware<SiteEnv, Context> {
  readonly #configurationIn: (env: Env) => Configuration;
  readonly #callbacks: Callbacks<SiteEnv, Context>;
  /** Wants to hear when the site has answered; `undefined` for most sites. */
  readonly order: OrderWatch | undefined;
  readonly #livePage: LivePage | undefined;
  #reported = false;

  constructor(options: Options<SiteEnv, Context>) {
    this.#livePage = options.livePage;
    this.#configurationIn = configurationFor(options);
    this.#callbacks = new Callbacks(options);
    this.order = this.#callbacks.order;
    seeking(this);
  }

  /**
   * Decides a request. Returns its answer if it goes no further; `undefined` if the limiter cannot look at it, and it goes on as it
   * came. A promise only where it has to wait, as each costs a request time. Never fails for a fault of the limiter's own.
   */
  enter(
    request: Request,
    siteEnv: SiteEnv,
    ctx: ExecutionContext | undefined,
    context: Context,
  ): Entered | Promise<Entered> {
    // Which bindings there are is looked at when the limiter is configured.
    const bindings = (siteEnv ?? {}) as unknown as Env;
    // Without a context work outlives its request, and other requests that wait for it hang.
    if (ctx === undefined) return this.#unlimited("no context: pass (request, env, ctx) on");
    let config: Configured | Promise<Configured>;
    try {
      config = this.#configurationIn(bindings).for(bindings, ctx);
    } catch (error) {
      return this.#unlimited(String(error));
    }
    if (config instanceof Promise)
      return config.then(
        () => this.enter(request, siteEnv, ctx, context),
        (error) => this.#unlimited(String(error)),
      );
    const env = omitVariables(bindings, config.unusable);
    const background = config.backgroundOf(ctx);
    const ofPage = this.#livePage?.(request, { env, config, background } satisfies LimiterAtHand);
    if (ofPage !== undefined) return ofPage;
    const visit = new Visit(request, env, config, background, this.#callbacks);
    const question = this.#callbacks.questionOf(request, siteEnv, context);
    if (question !== undefined) return this.#ask(visit, question, ctx);
    const refused = visit.enter(whereTo(request));
    return refused instanceof Promise
      ? refused.then((later) => this.#decided(visit, later, siteEnv, ctx))
      : this.#decided(visit, refused, siteEnv, ctx);
  }

  /** Decides a request as the site's functions want it counted. */
  async #ask(visit: Visit, question: Question<SiteEnv, Context>, ctx: ExecutionContext): Promise<Entered> {
    if (await this.#callbacks.skips(question)) return visit;
    const { config, request } = visit;
    const said = config.ok ? this.#callbacks.countedAs(question, visit, config.limiter) : undefined;
    const countedAs = said instanceof Promise ? await said : said;
    return this.#decided(visit, await visit.enter(whereTo(request), countedAs), question.env, ctx);
  }

  #decided(
    visit: Visit,
    refused: Response | undefined,
    env: SiteEnv,
    ctx: ExecutionContext,
  ): Entered | Promise<Entered> {
    const { decision, request, config } = visit;
    const again = decision && passageOf(request)?.countedAgain(decision, this.#callbacks.keyOf);
    if (again !== undefined)
      reportOnce(config, `rule ${quote(again)} counts a request twice: two limiters are on its way`);
    if (refused === undefined) return visit;
    return decision === undefined ? refused : this.#denied(visit, decision, refused, env, ctx);
  }

  /** The site's own answer to a denied request, if it has one. */
  async #denied(
    visit: Visit,
    decision: Decision,
    response: Response,
    env: SiteEnv,
    ctx: ExecutionContext,
  ): Promise<Response> {
    const { rule, how } = decision;
    const wait = response.headers.get("Retry-After");
    const retryAfterSeconds = wait === null ? undefined : Number(wait);
    const denied = { rule: rule.name, status: response.status, retryAfterSeconds, how, response };
    const answer = this.#callbacks.answer(denied, visit.request, env, ctx);
    if (answer === undefined) return response;
    const own = await answer;
    // `onDenied` may have read the response that it was shown.
    return own === undefined ? denial(visit, decision) : completed(own, response);
  }

  #unlimited(error: string): undefined {
    if (!this.#reported) writeLog("error", () => ({ event: "limiter-fault", error }));
    this.#reported = true;
  }
}

/** Headers that are lists: the site's answer and the limiter's each add to them. */
const ADDED: ReadonlySet<string> = new Set(
  [SERVER_TIMING, EXPOSED, "Vary"].map((name) => name.toLowerCase()),
);

/** A site's own answer with the headers that it does not set itself. Its body is its own, and so is the type. */
function completed(own: Response, response: Response): Response {
  // A WebSocket cannot be built anew.
  if (own === response || (own.webSocket ?? null) !== null) return own;
  // A shared cache would serve this client's quota and `Retry-After` to everyone.
  const isShared = isSharedCacheable(own.headers, epochMs(Date.now()));
  const copy = new Response(own.body, own);
  // A site that says which pages may read its answer also says whether that holds with credentials.
  const saysWho = own.headers.has("Access-Control-Allow-Origin");
  for (const [name, value] of response.headers) {
    if (isShared && name !== "vary" && !name.startsWith("access-control-allow-")) continue;
    if (ADDED.has(name)) copy.headers.append(name, value);
    else if (name === "access-control-allow-credentials" && saysWho) continue;
    else if (name !== "content-type" && !copy.headers.has(name)) copy.headers.set(name, value);
  }
  return copy;
}
