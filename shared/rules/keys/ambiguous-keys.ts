/** Handles a request that has several values for a part of its key. "A request pays under one key" in decisions.md explains why. */
import type { KeyPart } from "../../request/key-parts.ts";
import type { RuleSet } from "../rule-set.ts";
import type { CountedRequest } from "./request-key.ts";

/**
 * Returns the set, marked as rejected if one of its rules refuses the request's values. Call it after the application's
 * functions, because a key from a function is never ambiguous.
 * @param onCountedByAddress called for each rule that counts the request by its IP address instead
 */
export function refuseAmbiguousKeys(
  set: RuleSet,
  parsedRequest: CountedRequest,
  onCountedByAddress?: (ruleIndex: number, part: KeyPart) => void,
): RuleSet {
  let checked = set;
  for (const index of set.indexes) {
    const ambiguity = parsedRequest.findAmbiguity(index);
    if (ambiguity === undefined) {
      continue;
    }
    if (ambiguity.isRefused) {
      checked = checked.withAmbiguousKey(index, ambiguity.part);
    }
    if (checked.refusedBy === undefined) {
      onCountedByAddress?.(index, ambiguity.part);
    }
  }
  return checked;
}
