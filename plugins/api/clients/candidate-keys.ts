/** Operators identify a client by a bare value, without naming the key part that a rule reads it from. */
import { formatLookupKey } from "../../../shared/request/key-text.ts";
import { findUngroupedKey } from "../../../shared/rules/keys/supplied-key.ts";
import type { RuleHandle } from "../../../worker/engine/rule-handle.ts";

/**
 * Lists the keys of a rule that a value may correspond to. A request that lacks the rule's key part is
 * counted by its IP address.
 */
export function listCandidateKeys(handle: RuleHandle, text: string): readonly string[] {
  const [part = ""] = handle.rule.key;
  if (text.startsWith(`${part}=`)) {
    return [text, ...handle.listAlternatives(text, true)];
  }

  const ungrouped = findUngroupedKey(handle.extractor, text) ?? [];
  const explicit = handle.rule.key.length === 1 ? formatLookupKey(part, text) : `${part}=${text}`;
  return [explicit, text, `ip=${text}`].concat(handle.listAlternatives(text, true), ungrouped);
}
