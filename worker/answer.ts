/** From a decision to what the client is sent. Headers go into a response as it is made: to add them later costs more. */

import { isOn } from "../coordinator/env.ts";
import { windowName } from "../shared/calendar.ts";
import {
  debugHeader,
  isNear,
  legacyHeaders,
  olderHeaders,
  PROBLEM_TYPE,
  problemBody,
  rateLimit,
  rateLimit12,
  rateLimitPolicy,
  refusedBody,
  retryAfter,
  serverTiming,
  toldName,
  unavailableBody,
} from "../shared/headers.ts";
import type { Decision, Quota } from "../shared/isolate/decision.ts";
import { joinHeaders } from "../shared/joined-headers.ts";
import type { Rule } from "../shared/rules/rule.ts";
import { isSharedCacheable } from "../shared/shared-cache.ts";
import { denialStatus } from "../shared/status.ts";
import { type EpochMs, epochMs, secondsUntil } from "../shared/time.ts";
import type { Configured } from "./config.ts";
import { corsHeaders } from "./cors.ts";
import { type HeaderValues, headWith } from "./heads.ts";
import { popHere } from "./place.ts";
import type { Visit } from "./request.ts";

/** A list: whoever answers adds to it what he did. */
export const SERVER_TIMING = "Server-Timing";

/** Builds the answer to a denied request. Its status is the rule's, 403 for a refused client, or 503 if the owner is out of reach and the rule is `closed`. */
export function denial(visit: Visit, decision: Decision, now: EpochMs = epochMs(Date.now())): Response {
  const { contentType, body } = bodyOf(decision);
  const headers: HeaderValues = { "Content-Type": contentType, "Cache-Control": "no-store" };
  if (decision.refused !== true && decision.tooLarge !== true)
    headers["Retry-After"] = retryAfter(secondsUntil(decision.retryAt, now));
  told(visit, now, headers);
  const cors = corsHeaders(visit.request, visit.config.readers);
  if (cors !== undefined) Object.assign(headers, cors, { [EXPOSED]: exposed(headers) });
  return new Response(body, headWith(denialStatus(decision), headers));
}

/** The answer to every request where the rules cannot be read, and the operator wants that refused. */
export function notConfigured({ request, config }: Visit, status: number): Response {
  const cors = corsHeaders(request, config.readers);
  const headers = { "Retry-After": "60", ...(cors && { ...cors, [EXPOSED]: "Retry-After" }) };
  return new Response("the rate limiter is not configured\n", { status, headers });
}

export const unreadable = (): Response =>
  new Response("the host or the path cannot be read\n", { status: 400 });

/** The headers that a script of another origin may read besides those that it always may. */
export const EXPOSED = "Access-Control-Expose-Headers";

const exposed = (headers: HeaderValues): string =>
  Object.keys(headers)
    .filter((name) => name !== "Content-Type" && name !== "Cache-Control")
    .join(", ");

interface Body {
  readonly contentType: string;
  readonly body: string;
}

function bodyOf({ rule, quotas, unavailable, refused, tooLarge, barred, retryAt }: Decision): Body {
  const { action } = rule;
  if (unavailable) {
    const detail = `The count for "${rule.name}" cannot be reached; the request was refused to be safe.`;
    return { contentType: PROBLEM_TYPE, body: unavailableBody(detail) };
  }
  if (action.kind === "deny" && action.body !== undefined)
    return { contentType: action.contentType ?? "text/plain; charset=utf-8", body: action.body };
  if (refused === true)
    return { contentType: PROBLEM_TYPE, body: refusedBody(`"${rule.name}" does not admit this client.`) };
  if (barred !== undefined && tooLarge !== true)
    return { contentType: PROBLEM_TYPE, body: barredBody(rule, barred, retryAt) };
  const limit = quotas.find((quota) => quota.rule === rule)?.limit ?? rule.limit;
  const body =
    tooLarge === true && limit > 0 ? problemOf(rule, limit, TOO_LARGE) : quotaExceeded(rule, limit);
  return { contentType: PROBLEM_TYPE, body };
}

const TOO_LARGE = " This request costs more than there ever is.";

/** The bodies of 429s: one for each rule, the same for every request of a client that has the rule's limit. */
const bodies = new WeakMap<Rule, string>();

function quotaExceeded(rule: Rule, limit: number): string {
  if (limit !== rule.limit) return problemOf(rule, limit);
  const known = bodies.get(rule);
  if (known !== undefined) return known;
  const body = problemOf(rule, limit);
  bodies.set(rule, body);
  return body;
}

/** The last body for a barred client. Such a client often fires on, and a date is dear to write. */
let lastBarred: { rule: Rule; why: Decision["barred"]; until: EpochMs; body: string } | undefined;

function barredBody(rule: Rule, why: Decision["barred"], until: EpochMs): string {
  if (lastBarred?.rule !== rule || lastBarred.why !== why || lastBarred.until !== until) {
    const reason = why === "penalty" ? ", as it went over its limit" : "";
    const body = problemSaying(rule, `blocks this client until ${new Date(until).toISOString()}${reason}.`);
    lastBarred = { rule, why, until, body };
  }
  return lastBarred.body;
}

function problemOf(rule: Rule, limit: number, more = ""): string {
  const { atOnce, calendar } = rule;
  const how = atOnce === true ? "at once" : `in ${calendar === undefined ? "" : "a "}${windowName(rule)}`;
  return problemSaying(rule, `admits ${limit} ${how}.${more}`);
}

/** @param said what the rule does, after its name */
function problemSaying(rule: Rule, said: string): string {
  const { name, action } = rule;
  const detail = `"${name}" ${said}`;
  const status = action.kind === "deny" ? action.status : 429;
  return problemBody({ title: "Quota exceeded", status, detail, violated: [toldName(rule)] });
}

/** Adds the headers that tell a client what was decided, and what it has left. */
export function told(visit: Visit, now: EpochMs, headers: HeaderValues = {}): HeaderValues {
  const { request, env, config, decision, decidedInMs } = visit;
  if (decision !== undefined && isTold(decision, config.headers))
    tellQuotas(headers, decision.quotas, config.headers, now);
  const how = decision?.how ?? "unlimited";
  if (decidedInMs !== undefined) headers[SERVER_TIMING] = serverTiming(how, decidedInMs);
  if (!isOn(env.DEBUG_HEADERS, false)) return headers;
  const debug = { decision: how, pop: popHere(request) };
  headers["x-onecount"] = debugHeader(
    decision === undefined ? debug : { ...debug, rule: decision.rule.name },
  );
  return headers;
}

/** False where `told` has nothing to add: then the clock is not read, and a response is not touched. */
export const hasToTell = ({ env, config, decision, decidedInMs }: Visit): boolean =>
  (decision !== undefined && isTold(decision, config.headers)) ||
  decidedInMs !== undefined ||
  isOn(env.DEBUG_HEADERS, false);

/** The two headers are most of what the limiter costs a request, and a client with most of its quota left has no use for them. */
const isTold = ({ admitted, quotas }: Decision, style: Configured["headers"]): boolean =>
  style === "near" && admitted ? quotas.some(isNear) : style !== "none" && quotas.length > 0;

function tellQuotas(
  headers: HeaderValues,
  quotas: readonly Quota[],
  style: Configured["headers"],
  now: EpochMs,
): void {
  if (style === "draft-10" || style === "both" || style === "near") {
    headers["RateLimit-Policy"] = rateLimitPolicy(quotas, now);
    headers.RateLimit = rateLimit(quotas, now);
  } else if (style === "draft-12") {
    headers["RateLimit-Policy"] = rateLimitPolicy(quotas, now);
    headers.RateLimit = rateLimit12(quotas, now);
  } else if (style === "draft-6" || style === "draft-7")
    Object.assign(headers, olderHeaders(quotas, now, style === "draft-6"));
  if (style === "legacy" || style === "both") Object.assign(headers, legacyHeaders(quotas));
}

/** The site's answer with the quotas told, beside those that the site tells itself. */
export function tell(visit: Visit, response: Response): Response {
  if (!hasToTell(visit)) return response;
  const now = epochMs(Date.now());
  // A shared cache would serve this client's quota to everyone.
  if (isSharedCacheable(response.headers, now)) return response;
  const ours = told(visit, now);
  // A client that sees nothing left may not follow a redirection: draft-12 advises against the field there.
  if (visit.config.headers === "draft-12" && response.status >= 300 && response.status < 400)
    delete ours.RateLimit;
  // A WebSocket is handed through as it is: its response cannot be built anew.
  if (Object.keys(ours).length === 0 || (response.webSocket ?? null) !== null) return response;
  let copy: Response;
  try {
    // The handler may still use its response, for example to store its headers, so only a copy is changed.
    copy = new Response(response.body, response);
  } catch {
    // The constructor refuses some responses that `fetch` can return, such as one with status 999.
    return response;
  }
  return withHeaders(copy, ours, now);
}

function withHeaders(response: Response, ours: HeaderValues, now: EpochMs): Response {
  const { headers } = response;
  for (const [name, value] of Object.entries(joinHeaders(ours, headers, now))) {
    if (name === SERVER_TIMING) headers.append(name, value);
    else headers.set(name, value);
  }
  // The site says which pages may read its answer. They may read these headers as well.
  if (headers.has("Access-Control-Allow-Origin")) headers.append(EXPOSED, Object.keys(ours).join(", "));
  return response;
}
