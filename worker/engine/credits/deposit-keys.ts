/** Finds the counters whose credits a request may take. */
import { unescapeKeyValue } from "../../../shared/request/key-text.ts";
import { CUSTOM_PREFIX, type KeyExtractor } from "../../../shared/rules/keys/request-key.ts";
import { listAlternativeKeys, resolveLookupKey } from "../../../shared/rules/keys/supplied-key.ts";

const AUTHORIZATION = "header:authorization=";
export const BEARER = `${AUTHORIZATION}Bearer `;

/**
 * Lists the other counters that may have got a purchase for the same bare value as this key. A custom key is never among
 * them, because a client could otherwise take a user's credits by sending that user's id in a header.
 * @param text a key in its explicit form
 */
export function listDepositKeys(extractor: KeyExtractor, text: string): readonly string[] {
  if (text.startsWith(CUSTOM_PREFIX)) {
    return listAlternativeKeys(extractor, unescapeKeyValue(text.slice(CUSTOM_PREFIX.length)), false, false)
      .flatMap((key) => resolveLookupKey(extractor, key)?.text ?? [])
      .filter((key) => key !== text);
  }

  if (extractor.parts.length > 1 || !text.startsWith(AUTHORIZATION)) {
    return [];
  }
  const [own, other] = text.startsWith(BEARER) ? [BEARER, AUTHORIZATION] : [AUTHORIZATION, BEARER];
  const token = text.slice(own.length);
  return token.includes(" ") ? [] : [other + token];
}
