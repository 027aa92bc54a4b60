/**
 * Charges requests by their answers. A rule may look at the answer's status, headers or body, or count the request until its answer has
 * ended: until then the request holds its cost.
 *
 *    begin ─┬─▶ the site answers ───▶ charged by the head, if that says enough ─▶ else by the body, when all of that has passed
 *           ├─▶ the site fails ─────▶ charged as a 502 would be
 *           └─▶ the client hangs up ▶ charged as a failure would be
 *
 * The body goes to the client as it comes: code that reads a part of it sees each piece on its way, and keeps nothing back.
 */

import { within } from "../coordinator/timer.ts";
import { fieldReader } from "../shared/rules/answer-field.ts";
import {
  ANSWER_MAX,
  type AnswerCost,
  type AnswerTraits,
  chargeAtEnd,
  chargeFor,
  chargeIfLeft,
} from "../shared/rules/answers.ts";
import type { Rule } from "../shared/rules/rule.ts";
import { type DurationMs, durationMs } from "../shared/time.ts";
import { getBodyLength } from "./body-length.ts";
import { type Onlooker, passing } from "./passing.ts";
import type { Visit } from "./request.ts";

/** The cost of a request as the code of a site says it, once the request is answered; as text, as answers say it. */
export interface OwnCost {
  readonly said: string | undefined | Promise<string | undefined>;
  /** The code may read the answer's body as it passes. */
  readonly body: Onlooker;
}

/** @param response without its body: code that reads that would take it from the client */
export type CostFunction = (response: Response) => OwnCost;

/** A request without an answer counts as this one: the site failed. */
const FAILED: AnswerTraits = { status: 502, header: () => null, isEmpty: true };

/**
 * Code around the limiter may drop a response without reading or cancelling its body. If no reader has appeared after this time,
 * the concurrency slot is released. Otherwise the client would be rejected until `hold_max` has passed.
 */
const UNREAD_BODY_MAX: DurationMs = durationMs(1_000);

/**
 * A shorter wait may be a mere round trip to the owner. Such a request runs even if its client has disconnected, because it would
 * have started without the limiter, and some senders never wait for a response.
 */
const ROUND_TRIP_MAX: DurationMs = durationMs(1_000);

/**
 * The site begins to work on an admitted request. With the flag `enable_request_signal` a client that hangs up is heard of at once;
 * without, when there is an answer.
 */
export function begin(visit: Visit): void {
  if (visit.decision?.held === undefined) return;
  const ended = new Promise<void>((resolve) => {
    visit.siteEnded = resolve;
  });
  // Without this a request whose client hangs up ends at once, and nobody hears what it cost.
  visit.background.waitUntil(within(ended, ANSWER_MAX));
  const { signal } = visit.request;
  const onDisconnect = (): void => {
    if (isFirst(visit)) charge(visit, chargeIfLeft);
  };
  // The client may have disconnected while the request waited for its owner.
  if (signal.aborted) onDisconnect();
  else signal.addEventListener("abort", onDisconnect);
}

/**
 * Drops a request whose client disconnected while it was queued for a concurrency slot or behind other reservations, and releases
 * what it has reserved.
 * @returns true if the request was dropped
 */
export function dropIfAbandoned(visit: Visit, waitedMs: number): boolean {
  const { decision, request } = visit;
  if (decision?.held === undefined || waitedMs <= ROUND_TRIP_MAX || !request.signal.aborted) return false;
  charge(visit, () => 0);
  visit.decision = undefined;
  return true;
}

/** Releases the request's concurrency slots. Rules that charge by the response keep their reservations. */
export function releaseSlots(visit: Visit): void {
  charge(visit, ({ atOnce }) => (atOnce === true ? 0 : undefined));
}

/** Whether this is the first that is heard of the site's work: an answer, a failure, or that the client hung up. */
function isFirst(visit: Visit): boolean {
  const { siteEnded } = visit;
  visit.siteEnded = undefined;
  siteEnded?.();
  return siteEnded !== undefined;
}

/** The site gave no answer to an admitted request. */
export function failed(visit: Visit): void {
  if (!isFirst(visit)) return;
  charge(visit, (rule, held, isUnread) => chargeFor(rule, FAILED, held, isUnread));
  // No answer has an end to wait for.
  charge(visit, (rule, held, isUnread) =>
    chargeAtEnd(rule, { isWhole: true, said: () => undefined }, held, isUnread),
  );
}

/** The site has answered an admitted request. Returns the answer for the client. */
export function settle(visit: Visit, response: Response): Response {
  if (!isFirst(visit)) return response;
  const { request } = visit;
  const own = costsAfter(visit).some((cost) => "code" in cost)
    ? visit.siteCode?.costAfter(request)?.(headOf(response))
    : undefined;
  const asked = own?.said;
  const isLater = asked instanceof Promise;
  const hasBody = response.body !== null && request.method !== "HEAD";
  const answer: AnswerTraits = {
    status: response.status,
    header: (name) => response.headers.get(name),
    isEmpty: !hasBody || request.method === "OPTIONS",
    sentBytes: hasBody ? getBodyLength(response) : 0,
    ...(!isLater && { ownCost: asked }),
  };
  charge(visit, (rule, held, isUnread) => chargeFor(rule, answer, held, isUnread));
  // A WebSocket cannot be looked into: it holds its place for as long as it may.
  const isSettled = isWebSocket(response) || (visit.decision?.held === undefined && !isLater);
  return isSettled ? response : settleAtEnd(visit, response, own);
}

/** Settles the rules that wait for the end of an answer. Returns the same answer, whose body is looked at as it passes. */
function settleAtEnd(visit: Visit, response: Response, own: OwnCost | undefined): Response {
  const { request, background } = visit;
  const type = response.headers.get("Content-Type");
  const readers = new Map(
    costsAfter(visit).flatMap((cost) =>
      "field" in cost ? [[cost.field, fieldReader(cost.field, type)] as const] : [],
    ),
  );
  const end = async (isWhole: boolean): Promise<void> => {
    const ending = { isWhole, said: (field: string) => readers.get(field)?.said, ownCost: await own?.said };
    charge(visit, (rule, held, isUnread) => chargeAtEnd(rule, ending, held, isUnread));
  };
  // The body of a response to HEAD is never sent. Hono drops it without reading it.
  if (response.body === null || request.method === "HEAD") {
    own?.body.end(true);
    background.waitUntil(end(true));
    return response;
  }
  let hasPassed: (isWhole: boolean) => void = () => {};
  const passed = new Promise<boolean>((resolve) => {
    hasPassed = resolve;
  });
  background.waitUntil(passed.then(end));
  const onlookers: Onlooker[] = [...readers.values(), ...(own === undefined ? [] : [own.body])];
  const observed = passing(response, response.body, onlookers, request.signal, hasPassed);
  const releaseIfUnread = (isWhole: boolean | undefined): void => {
    if (isWhole === undefined && observed.body?.locked === false) releaseSlots(visit);
  };
  background.waitUntil(within(passed, UNREAD_BODY_MAX).then(releaseIfUnread));
  return observed;
}

const isWebSocket = ({ webSocket }: Response): boolean => (webSocket ?? null) !== null;

/** A WebSocket cannot be built anew, and has no body. */
function headOf(response: Response): Response {
  if (isWebSocket(response)) return response;
  try {
    return new Response(null, response);
  } catch {
    // `fetch` can return a status or a status text that the constructor refuses.
    const { status, headers } = response;
    return new Response(null, { status: status >= 200 && status <= 599 ? status : 502, headers });
  }
}

/** Where the rules that wait find the cost of an answer. */
const costsAfter = ({ config, decision }: Visit): readonly AnswerCost[] =>
  (decision?.held ?? []).flatMap(({ part }) =>
    config.ok ? (config.limiter.rules[part.index]?.costAfter ?? []) : [],
  );

/** The charge of a rule that waits, and has held so much; `undefined` if the rule goes on waiting. */
type ChargeOf = (
  rule: Rule,
  held: number,
  /** Told if the answer should say a cost and does not. */
  isUnread: (said: string | undefined) => void,
) => number | undefined;

/** Charges what the request holds, so that its decision has the quotas as they are now. A fault takes no answer from the client. */
function charge(visit: Visit, chargeOf: ChargeOf): void {
  const { config, decision, background } = visit;
  if (!config.ok || decision?.held === undefined) return;
  const { limiter } = config;
  const costOf = (rule: Rule, held: number): number | undefined =>
    chargeOf(rule, held, (said) => limiter.unreadCosts.report(rule, said));
  try {
    visit.decision = limiter.charge(decision, costOf, background);
  } catch (error) {
    visit.faulted(error);
  }
}
