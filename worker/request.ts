/**
 * A request's way through the limiter: the same in the deployable Worker (`front.ts`) and behind every middleware.
 *
 *   request ─▶ `enter`: decided ─┬─▶ denied: answered here, and the site never sees the request
 *                                └─▶ admitted ─▶ `through`: the origin, or the site's own handler
 *                                                  ├─▶ answers ─▶ `answered`: settled, as some rules charge by answers;
 *                                                  │              then told, as headers say what the client has left
 *                                                  └─▶ throws ──▶ `failed`: settled as a 502, and the error goes on
 *
 * How it fails. A fault of the limiter lets the request pass without a limit, and is logged. Without rules that can be read
 * requests pass as well, or all get 503 where FAIL_CLOSED_ON_BAD_CONFIG is on. An owner out of reach is no fault: the rule's
 * `on_failure` decides.
 *
 * What never happens: a client's input leads to a 500; the body of an answer is held back; a request is left undecided when its
 * client hangs up, though others wait behind it.
 */

import { type Env, isOn } from "../coordinator/env.ts";
import type { Decision } from "../shared/isolate/decision.ts";
import type { HostAndPath } from "../shared/request/url.ts";
import { capacity } from "../shared/rules/capacity.ts";
import { statusWithoutRules } from "../shared/status.ts";
import { type EpochMs, epochMs } from "../shared/time.ts";
import { denial, notConfigured, tell, unreadable } from "./answer.ts";
import { getBodyLength } from "./body-length.ts";
import type { Configured } from "./config.ts";
import { type CountedAs, NEAR_LIMIT } from "./limiter.ts";
import { writeLog } from "./log.ts";
import type { Background } from "./owners/courier.ts";
import { RequestTraits } from "./request-traits.ts";
import { begin, type CostFunction, dropIfAbandoned, failed, settle } from "./settle.ts";

/** The functions of a site behind a middleware, as far as they matter once a request is decided. */
export interface SiteCode {
  /** Two limiters with the same function count by the same keys. */
  readonly keyOf: unknown;
  /** Gives the function that says what a request has cost, once it is answered; `undefined` where there is none. */
  costAfter(request: Request): CostFunction | undefined;
}

/** Copies a request with other headers. The copy keeps `cf`, the signal, the redirect mode, and properties that code has added. */
export function copyRequest(request: Request, headers: Headers): Request {
  // An earlier middleware may have read the body. Hono keeps what was read.
  const isBodyTaken = request.bodyUsed || request.body?.locked === true;
  const copy = new Request(request, isBodyTaken ? { headers, body: null } : { headers });
  for (const name of Reflect.ownKeys(request))
    if (!(name in copy)) Reflect.set(copy, name, Reflect.get(request, name));
  return copy;
}

/**
 * A HEAD request can state the length of an upload without sending it. Rules then see no `Content-Length`, so no bytes are charged.
 * If the request does have a body, the header counts: otherwise HEAD would be a free way to upload.
 */
function hideUnsentLength(request: Request): ConstructorParameters<typeof RequestTraits>[0] {
  const { method } = request;
  if (method !== "HEAD" || !request.headers.has("Content-Length") || getBodyLength(request) !== 0)
    return request;
  const headers = new Headers(request.headers);
  headers.delete("Content-Length");
  return { method, url: request.url, headers, cf: request.cf };
}

/** A request on its way: what is known of it, and what was decided. */
export class Visit {
  /**
   * Never used. When V8 collects the last instance of a class it forgets the class's layout, and throws away all code that was
   * compiled for it: without this one a request's whole way would be compiled anew every few thousand requests.
   */
  static readonly specimen: object = Reflect.construct(Visit, []);

  readonly request: Request;
  readonly env: Env;
  readonly config: Configured;
  readonly background: Background;
  /** `undefined` in the deployable Worker. */
  readonly siteCode: SiteCode | undefined;
  /** `undefined` where no rule covers the request, or none could be asked. The site's answer brings its quotas up to date. */
  decision: Decision | undefined;
  /** How long deciding took, where clients are told. On Cloudflare the clock moves with I/O alone: without, it is 0. */
  decidedInMs: number | undefined;
  #enteredAt: EpochMs | undefined;
  /** Call it when the site no longer works on the request; `undefined` if no rule waits for that. */
  siteEnded: (() => void) | undefined;

  constructor(request: Request, env: Env, config: Configured, background: Background, siteCode?: SiteCode) {
    this.request = request;
    this.env = env;
    this.config = config;
    this.background = background;
    this.siteCode = siteCode;
  }

  /**
   * Decides the request. Returns its answer if it goes no further; `undefined` if it goes on. A promise only where it has to
   * wait: most requests are decided at once.
   * @param where `undefined` if that cannot be read
   * @param countedAs as the site's code wants the request counted
   */
  enter(
    where: HostAndPath | undefined,
    countedAs?: CountedAs,
  ): Response | undefined | Promise<Response | undefined> {
    const status = this.config.ok
      ? undefined
      : statusWithoutRules(isOn(this.env.FAIL_CLOSED_ON_BAD_CONFIG, false));
    if (status !== undefined) return notConfigured(this, status);
    // Without host and path a request falls under no rule: to let it pass would be a way around all of them.
    if (where === undefined) return unreadable();
    const decision = this.#decide(where, countedAs);
    return decision instanceof Promise
      ? this.#enterLater(decision)
      : this.#decided(decision, this.#enteredAt);
  }

  #decide(
    where: HostAndPath,
    countedAs: CountedAs | undefined,
  ): Decision | undefined | Promise<Decision | undefined> {
    const { request, config, background } = this;
    if (!config.ok) return undefined;
    try {
      // One look at the clock for everything: on Cloudflare it stands still meanwhile, and a look is not free.
      const now = epochMs(Date.now());
      this.#enteredAt = now;
      config.limiter.listen(request, now, background);
      const traits = new RequestTraits(hideUnsentLength(request), where, config.proxies);
      return config.limiter.decide(traits, now, background, countedAs, request);
    } catch (error) {
      return this.faulted(error);
    }
  }

  // A method of its own: a closure in `enter` would cost each request the scope that it closes over.
  async #enterLater(decision: Promise<Decision | undefined>): Promise<Response | undefined> {
    return this.#decided(await decision.catch((error: unknown) => this.faulted(error)));
  }

  /** A fault of the limiter's own must not take the site down: it is logged, and the request passes without a limit. */
  faulted(error: unknown): undefined {
    if (this.config.ok) this.config.limiter.faulted();
    writeLog("error", () => ({ event: "limiter-fault", error: String(error) }));
  }

  /** @param at left out where the request has waited, so that the clock has moved */
  #decided(decision: Decision | undefined, at?: EpochMs): Response | undefined {
    this.decision = decision;
    if (isOn(this.env.SERVER_TIMING, false)) {
      const now = Date.now();
      this.decidedInMs = Math.max(0, now - (this.#enteredAt ?? now));
    }
    if (decision?.admitted === false) return denial(this, decision, at);
    // Nobody receives this response. Status 499 is the convention of logs for a client that has disconnected.
    if (at === undefined && dropIfAbandoned(this, Date.now() - (this.#enteredAt ?? Number.POSITIVE_INFINITY)))
      return new Response(null, { status: 499 });
    begin(this);
    return undefined;
  }

  /** Has the site answer the request, which was admitted. Returns the answer for the client. */
  async through(site: (request: Request) => Response | Promise<Response>): Promise<Response> {
    let response: Response;
    try {
      const headers = this.taggedHeaders;
      const answer = site(headers === undefined ? this.request : copyRequest(this.request, headers));
      response = answer instanceof Response ? answer : await answer;
    } catch (error) {
      this.failed();
      throw error;
    }
    return this.answered(response);
  }

  /**
   * The headers of the request for the site; `undefined` if they stay as they are. Headers that tell of a
   * limit are this limiter's to write: one that a client sends is taken off.
   */
  get taggedHeaders(): Headers | undefined {
    const tagHeaders = this.config.ok ? this.config.limiter.tagHeaders : [];
    if (tagHeaders.length === 0) return undefined;
    const headers = new Headers(this.request.headers);
    for (const header of tagHeaders) headers.delete(header);
    for (const { name, action } of this.decision?.tags ?? [])
      if (action.kind === "tag") headers.append(action.header, name);
    for (const { rule, limit, remaining } of this.decision?.quotas ?? []) {
      const most = limit === rule.limit ? capacity(rule) : limit;
      if (rule.warnAt !== undefined && (most - remaining) / most >= rule.warnAt)
        headers.append(NEAR_LIMIT, rule.name);
    }
    return tagHeaders.some((name) => headers.get(name) !== this.request.headers.get(name))
      ? headers
      : undefined;
  }

  /** The site's answer as the client gets it: settled, and told of the quotas. */
  answered(response: Response): Response {
    if (response instanceof Response) return tell(this, settle(this, response));
    // The runtime reports this mistake of the handler, as it does without the limiter.
    this.failed();
    return response;
  }

  /** The site gave no answer. */
  failed(): void {
    failed(this);
  }
}
