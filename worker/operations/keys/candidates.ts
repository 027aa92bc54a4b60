/**
 * Finds the counters that a key may stand for. Under `key: ["header:x-api-key"]`, requests count the API key k1 as
 * `header:x-api-key=k1`, but `limit("api", "k1")` counts it as `key=k1`. Counting never changes. Instead, a command
 * goes to all candidates, and a read, a refund or a deposit of credits uses the one that is in use.
 */

import type { CommandResult } from "../../../shared/protocol/command-result.ts";
import { quote } from "../../../shared/quote.ts";
import { suggestAddressFix } from "../../../shared/request/address-spelling.ts";
import { describeKeyFormat } from "../../../shared/rules/keys/supplied-key.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { BadRequest } from "../../engine/errors.ts";
import { writeLog } from "../../engine/log.ts";
import type { RuleHandle } from "../../engine/rule-handle.ts";
import { type Call, resolveCall, type Scope } from "../call.ts";
import type { Counter } from "../counter.ts";

export type Candidates = readonly [Counter, ...Counter[]];

/**
 * The first candidate is the counter that the key itself names. An unambiguous key has no other.
 * @param isLookup true if the key may be in the form in which it is displayed, such as `key=bob`
 */
export function listCandidates(scope: Scope, call: Call, isLookup = false): Candidates {
  const first = resolveCall(scope, call, isLookup);
  const others = call.byHash ? [] : first.handle.listAlternatives(call.key, isLookup, call.isComposite);
  return [first, ...others.map((key) => resolveCall(scope, { ...call, key }, true))];
}

/** Higher than any count. */
const RANK_REPORTED = 2 ** 50;

/**
 * Rates the evidence that a counter is in use. 0 means none. A count alone is weak evidence, because `setCount`
 * sets that of every candidate. Only requests make an isolate contact the owner. Credits rank below requests that
 * still count, and above all other evidence. Of two spellings of a token, the one that holds the credits ranks higher.
 */
export function rankUse(account: CommandResult): number {
  const { claimedBy, sources, count, found, credits } = account;
  const requests = claimedBy !== "" || sources > 0 ? (count > 0 ? 8 : 1) : 0;
  const funds = credits === undefined ? 0 : (count > 0 ? 4 : 2) + (credits > 0 ? 0.5 : 0);
  if (requests + funds > 0) {
    return RANK_REPORTED + requests + funds;
  }
  return count + Number(found === true);
}

/** True if `setCount` has given both their count, and neither has requests. Either may then come into use. */
export const haveSameSetCount = (one: CommandResult | undefined, other: CommandResult | undefined): boolean =>
  [one, other].every(
    (account) =>
      account?.isSetCount &&
      account.count > 0 &&
      account.count === one?.count &&
      rankUse(account) < RANK_REPORTED,
  );

/** Returns the first item with the highest rank. */
export const pickInUse = <Item>(items: readonly Item[], rank: (item: Item) => number): Item =>
  items.reduce((best, item) => (rank(item) > rank(best) ? item : best));

/** The error for an operator's key that no client of the rule can have. */
export const createKeyError = ({ extractor, rule }: RuleHandle, key: string): BadRequest =>
  new BadRequest(
    `key: the rule ${quote(rule.name)} expects ${describeKeyFormat(extractor)}, got ${quote(key)}${suggestAddressFix(key)}`,
  );

/** Logs why a change has no effect on requests, and returns that reason. */
export function warnIneffective({ name }: Rule, problem: string): string {
  writeLog("warn", () => ({ event: "ineffective-call", rule: name, problem }));
  return problem;
}
