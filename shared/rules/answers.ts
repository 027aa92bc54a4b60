/**
 * Charging by response: which responses of the site a rule counts, and at what cost. Five failed log-ins are
 * five responses with a 401.
 */

import { type DurationMs, durationMs } from "../time.ts";
import type { Rule } from "./rule.ts";

/**
 * The longest time that a response may take. Cloudflare gives up on an origin after 100 s. If the isolate
 * ends earlier, nobody reports the response, and the cost that was held counts as spent.
 */
export const ANSWER_MAX: DurationMs = durationMs(120_000);

/** A response may cost this many times the limit. The excess is taken from later windows. */
export const OWED_MAX = 100;

/** Conditions on a response. All given fields have to match. */
export interface AnswerTest {
  /** Any of these: a status such as 401, or the first digit of a class, such as 5 for "5xx". */
  readonly status?: readonly number[];
  /** By lower-case header name: any of these values, or `*` for all. */
  readonly headers?: Readonly<Record<string, readonly string[]>>;
}

/**
 * Where a response states the cost of its request: a header; a field of its JSON body, known only at the end;
 * or the site's own code. Anything but a whole number up to `max` costs `max`.
 */
export type AnswerCost = { readonly max: number } & (
  | { readonly header: string }
  | { readonly field: string }
  | { readonly code: true }
);

/** The source as written in a rule, or the name of the option for code. */
export function sourceOf(cost: AnswerCost): string {
  if ("code" in cost) return "costAfter";
  return "header" in cost ? `response-header:${cost.header}` : `response-json:${cost.field}`;
}

/** The parts of a response that rules look at. */
export interface AnswerTraits {
  readonly status: number;
  /** @param name in lower case */
  header(name: string): string | null;
  /** True without a body, and for bodies that only a browser reads. Such a response may lack a cost. */
  readonly isEmpty?: boolean;
  /** The number of body bytes that are sent, if it is known. It is 0 for HEAD and 304, whatever `Content-Length` says. */
  readonly sentBytes?: number | undefined;
  /**
   * The cost given by the site's code. Missing if the code decides at the end of the response, `undefined` if
   * it gave none.
   */
  readonly ownCost?: string | undefined;
}

export function isCounted({ status, headers }: AnswerTest, answer: AnswerTraits): boolean {
  if (status !== undefined && !status.some((one) => one === answer.status || one === classOf(answer)))
    return false;
  return Object.entries(headers ?? {}).every(([name, wanted]) => {
    const said = answer.header(name);
    return said !== null && (wanted.includes(said) || wanted.includes("*"));
  });
}

/** True if a request's cost depends on its response, or on when the response ends. */
export const awaitsAnswer = ({ count, costAfter, atOnce }: ResponseCharging): boolean =>
  count !== undefined || costAfter !== undefined || atOnce === true;

/** The fields of a rule about responses. */
export interface ResponseCharging {
  readonly count?: AnswerTest;
  readonly costAfter?: AnswerCost;
  readonly atOnce?: true;
}

/**
 * The rule with its cost taken from code after the response, unless the rule itself says how responses are
 * charged.
 */
export const byCode = (rule: Rule): Rule =>
  awaitsAnswer(rule) || rule.algorithm === "token-bucket"
    ? rule
    : { ...rule, costAfter: { code: true, max: OWED_MAX * rule.limit } };

/** Called if a response should state a cost and does not. */
type IsUnread = (said: string | undefined) => void;

/**
 * The cost once the headers of a response are known; `undefined` if it is known only at the end.
 * @param held the cost reserved for the request
 */
export function chargeFor(
  { count, costAfter, atOnce }: ResponseCharging,
  answer: AnswerTraits,
  held: number,
  isUnread: IsUnread,
): number | undefined {
  if (atOnce === true) return undefined;
  if (count !== undefined && !isCounted(count, answer)) return 0;
  if (costAfter === undefined) return held;
  if ("code" in costAfter)
    return "ownCost" in answer ? ownCost(costAfter, answer, held, isUnread) : undefined;
  if (isByLength(costAfter) && answer.sentBytes !== undefined)
    return costSaid(costAfter, String(answer.sentBytes), isUnread);
  const said = "header" in costAfter ? (answer.header(costAfter.header) ?? undefined) : undefined;
  if (answer.isEmpty === true && said === undefined) return held;
  return "field" in costAfter ? undefined : costSaid(costAfter, said, isUnread);
}

const isByLength = (cost: AnswerCost): boolean => "header" in cost && cost.header === "content-length";

/** Without a cost from code, the reserved cost is charged. */
const ownCost = (
  cost: AnswerCost,
  { ownCost }: Pick<AnswerTraits, "ownCost">,
  held: number,
  isUnread: IsUnread,
): number => (ownCost === undefined ? held : costSaid(cost, ownCost, isUnread));

/** The end of a response, as far as rules look at it. */
export interface ResponseEnd {
  /** False if the response broke off, for example because the client disconnected. */
  readonly isWhole: boolean;
  /** The last value of a field in the body, as written there. */
  said(field: string): string | undefined;
  /** As in `AnswerTraits`. */
  readonly ownCost?: string | undefined;
}

/** The cost at the end of a response, if `chargeFor` could not tell it. */
export function chargeAtEnd(
  { costAfter }: ResponseCharging,
  ending: ResponseEnd,
  held: number,
  isUnread: IsUnread,
): number {
  if (costAfter === undefined || "header" in costAfter) return 0;
  if ("code" in costAfter) return ownCost(costAfter, ending, held, isUnread);
  const last = ending.said(costAfter.field);
  if (ending.isWhole) return costSaid(costAfter, last, isUnread);
  // The rest of the response will never come, so at least the reserved cost is charged.
  return Math.max(held, last === undefined ? 0 : costSaid(costAfter, last, isUnread));
}

/**
 * The cost if the client disconnected before the response. Leaving early counts as a failed request, or
 * clients could guess passwords for free by not waiting. A cost that only the response states is charged as
 * reserved, as the work may have been done.
 */
export function chargeIfLeft({ count, costAfter, atOnce }: ResponseCharging, held: number): number {
  const isOfSuccess = count?.status?.every((one) => Math.floor(one < 10 ? one : one / 100) < 4) === true;
  return atOnce === true || (costAfter === undefined && isOfSuccess) ? 0 : held;
}

function costSaid({ max }: AnswerCost, said: string | undefined, isUnread: IsUnread): number {
  const cost = said !== undefined && /^\d+$/.test(said) ? Number(said) : Number.POSITIVE_INFINITY;
  if (cost > max) isUnread(said);
  return Math.min(cost, max);
}

const classOf = ({ status }: AnswerTraits): number => Math.floor(status / 100);
