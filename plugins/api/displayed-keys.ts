/** Responses show the key `user:bob` as `key=user:bob`. The routes that count take that text for the name of another client. */

import { unescapeKeyValue } from "../../shared/request/key-text.ts";
import { CUSTOM_PREFIX } from "../../shared/rules/keys/request-key.ts";
import { resolveLookupKey, resolveSuppliedKey } from "../../shared/rules/keys/supplied-key.ts";
import type { Call } from "../../worker/operations/call.ts";
import type { RuleLookup } from "../../worker/operations/rule-names.ts";

/** Returns the field `warning` if a call has such a key. The call still counts, because a user can choose that name. */
export function warnIfDisplayed(rules: RuleLookup, calls: readonly Call[]): { readonly warning?: string } {
  const call = calls.find(({ key }) => key.startsWith(CUSTOM_PREFIX) && key !== CUSTOM_PREFIX);
  if (call === undefined) {
    return {};
  }

  // The bare key may stand for a request's counter instead, as an IP address does.
  const [{ extractor }] = rules.listByName(call.rule);
  const bare = unescapeKeyValue(call.key.slice(CUSTOM_PREFIX.length));
  const isSameClient =
    resolveSuppliedKey(extractor, bare)?.text === resolveLookupKey(extractor, call.key)?.text;
  const advice = isSameClient ? `pass ${JSON.stringify(bare)}` : "use the middleware that counts it";
  return {
    warning: `this key has its own counter. For the client that responses show as ${JSON.stringify(call.key)}, ${advice}`,
  };
}
