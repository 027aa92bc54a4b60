/** Resolves the keys that code, API calls and operators supply as text. */
import { type KeyMessage, UNKNOWN_ADDRESS } from "../../keys/key.ts";
import { ClientAddress, IP_PREFIX } from "../../request/address.ts";
import { resemblesAddress, unwrapAddress } from "../../request/address-spelling.ts";
import { isAlias } from "../../request/caller.ts";
import { KEY_PART_TRAITS } from "../../request/key-part-kinds.ts";
import { decodePartValue, type KeyPart } from "../../request/key-parts.ts";
import {
  escapeKeyValue,
  formatKeyPart,
  formatLookupKey,
  looksLikeIpAddress,
  looksLikeRequestKey,
  parseKeyValues,
  unescapeKeyValue,
} from "../../request/key-text.ts";
import { CUSTOM_PREFIX, formatCustomKey, type KeyExtractor, PREFLIGHT_PREFIXES } from "./request-key.ts";

/** Stands for the key "", so that clients without a header or an id share one counter. */
export const EMPTY_KEY = "(empty)";

/** A key as it is counted, and in readable form. */
export interface ResolvedKey {
  readonly key: KeyMessage;
  readonly text: string;
}

/**
 * Resolves a key that a caller supplied for counting. Returns `undefined` for an empty string.
 *
 * A string in the format of `getKeyText` resolves to that key, even if its values are unescaped. So does a
 * bare IP address under a rule that counts by IP address. Any other string is a custom key. That includes
 * `key=bob`, because a user with that name must not spend bob's quota.
 */
export function resolveSuppliedKey(extractor: KeyExtractor, text: string): ResolvedKey | undefined {
  return text === ""
    ? undefined
    : (parseKeyText(extractor, text) ?? resolveCustomKey(groupAddresses(extractor, text)));
}

/**
 * Resolves a key that an operator entered to look up or change a client. It also accepts keys as they are
 * displayed, such as `key=bob`. Returns `undefined` if the string looks like a request's key but cannot
 * occur under this rule, so that no client would ever be counted by it.
 */
export function resolveLookupKey(extractor: KeyExtractor, text: string): ResolvedKey | undefined {
  return resolveWithPreflightPrefix(text, (keyText) => {
    if (keyText.startsWith(CUSTOM_PREFIX) && keyText !== CUSTOM_PREFIX) {
      return resolveCustomKey(unescapeKeyValue(keyText.slice(CUSTOM_PREFIX.length)));
    }
    const parsed = parseKeyText(extractor, keyText);
    if (parsed !== undefined) {
      const possible = hasPossibleValues(extractor, keyText) ? keyText : decodeKey(extractor, keyText);
      return possible === undefined ? undefined : parseKeyText(extractor, possible);
    }
    const address = unwrapAddress(keyText, extractor.rule.ipv6Prefix, extractor.rule.ipv4Prefix);
    const isForRequests = looksLikeRequestKey(keyText) || (extractor.isPlain && looksLikeIpAddress(keyText));
    // An application may use `203.0.113.9:443` as a key of its own, so the address is only an alternative.
    if (address !== undefined) {
      return isForRequests ? parseKeyText(extractor, IP_PREFIX + address) : resolveCustomKey(keyText);
    }
    const isInvalid =
      keyText === "" || keyText === CUSTOM_PREFIX || isForRequests || resemblesAddress(keyText);
    return isInvalid ? undefined : resolveCustomKey(groupAddresses(extractor, keyText));
  });
}

/** Resolves a key that lists the rule's parts, even if no request has its values. `limit` counts such a key. */
export const resolveExplicitKey = (extractor: KeyExtractor, text: string): ResolvedKey | undefined =>
  parseKeyText(extractor, text);

const isPossibleValue = ({ kind }: KeyPart, value: string): boolean =>
  KEY_PART_TRAITS[kind].values?.test(value) !== false;

/** False if a text lists the parts of a key, and no request can have one of the values. */
export const hasPossibleValues = ({ parts }: KeyExtractor, text: string): boolean =>
  (parseKeyValues(text, parts) ?? []).every((value, index) =>
    isPossibleValue(parts[index] as KeyPart, value),
  );

/**
 * Reads the values in a key as a client sends them, such as `ann%40example.com` in a cookie. Returns the key of such a
 * request in the explicit form, or `undefined` if no request has these values.
 */
function decodeKey(extractor: KeyExtractor, text: string): string | undefined {
  const { parts } = extractor;
  const isBare =
    parts.length === 1 &&
    !looksLikeRequestKey(text) &&
    ![CUSTOM_PREFIX, ...PREFLIGHT_PREFIXES].some((prefix) => text.startsWith(prefix));
  const decoded = (isBare ? [text] : parseKeyValues(text, parts))?.map((sent, index) => {
    const part = parts[index] as KeyPart;
    const value = decodePartValue(part, sent);
    if (value === undefined || !isPossibleValue(part, value) || (isBare && part.kind === "all")) {
      return undefined;
    }
    // A path keeps the escapes of its URL.
    return `${part.text}=${part.kind === "path" ? value.replaceAll("&", "%26") : escapeKeyValue(value)}`;
  });
  return decoded?.includes(undefined) ? undefined : decoded?.join("&");
}

/** Writes a JSON list as `limit` does. Returns `undefined` for any other text. */
function normalizeList(text: string): string | undefined {
  try {
    return text.startsWith("[")
      ? JSON.stringify(JSON.parse(text).map((item: unknown) => `${item}` || EMPTY_KEY))
      : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Lists the counters that a text names if it is decoded, in the form of `resolveLookupKey`. They belong to other clients,
 * so only a search may use them. Otherwise a user named `%61nn` could get ann banned.
 * @param known the keys to leave out, in that form
 */
export function listDecodedKeys(
  extractor: KeyExtractor,
  text: string,
  known: readonly string[],
): readonly string[] {
  const resolve = (key: string): string | undefined => resolveLookupKey(extractor, key)?.text;
  // The path `/100%` is displayed as `/100%25`, which is a path too.
  const displayed = text.replace(/(?<=^|&)path=[^&]*/, (path) => path.replaceAll("%25", "%"));
  const keys = [extractor.isPlain ? text : decodeKey(extractor, text), normalizeList(text), displayed];
  const byCounter = new Map(
    keys.flatMap((key = text) => (key === text ? [] : [[resolve(key), key] as const])),
  );
  for (const counter of [undefined, ...known.map(resolve)]) {
    byCounter.delete(counter);
  }
  return [...byCounter.values()];
}

/** True if a request can lack a part of the key. It is then counted by its IP address. */
const hasOptionalPart = ({ parts }: KeyExtractor): boolean => parts.some((part) => "name" in part);

/**
 * Lists the keys under which requests may count a bare value, besides the key that the value resolves to. They are in
 * the form of `resolveLookupKey`. A key in the form in which it is displayed, such as `ip=…`, has none.
 * @param isLookup true if `text` is resolved by `resolveLookupKey`, for which `key=…` is an explicit form too
 * @param hasKeyFunction true if a middleware's function supplies keys for the rule
 */
export function listAlternativeKeys(
  extractor: KeyExtractor,
  text: string,
  isLookup: boolean,
  hasKeyFunction: boolean,
): readonly string[] {
  const keys = listRequestKeys(extractor, text, isLookup, hasKeyFunction);
  const list = normalizeList(text) ?? text;
  // Only the exact JSON of a list names it. A call counts its numbers and its empty items in another form.
  const isList = list !== text && JSON.stringify(JSON.parse(text).filter(isKeyItem)) === text;
  return isList ? [...keys, formatCustomKey(groupAddresses(extractor, list))] : keys;
}

/**
 * A call counts `[request, "ann"]` as `["ip=203.0.113.9","ann"]`. For a list with the bare IP address, this returns that
 * key in the form of `resolveLookupKey`.
 */
export function listKeysWithRequest(extractor: KeyExtractor, text: string): readonly string[] {
  const items: readonly string[] = JSON.parse(normalizeList(text) ?? "[]");
  const index = items.findIndex(looksLikeIpAddress);
  return index < 0
    ? []
    : [
        formatCustomKey(
          groupAddresses(extractor, JSON.stringify(items.with(index, IP_PREFIX + items[index]))),
        ),
      ];
}

const isKeyItem = (item: unknown): boolean => typeof item === "string" || Number.isFinite(item);

function listRequestKeys(
  extractor: KeyExtractor,
  text: string,
  isLookup: boolean,
  hasKeyFunction: boolean,
): readonly string[] {
  // A function's key, and the value of a header, are counted as they are written.
  const isGrouped = groupAddresses(extractor, text) !== text;
  if (isGrouped && hasKeyFunction) {
    return [formatCustomKey(text)];
  }
  const own = (isLookup ? resolveLookupKey : resolveSuppliedKey)(extractor, text)?.text;
  const custom = formatCustomKey(text);
  const address =
    looksLikeIpAddress(text) && parseIpKey(extractor, IP_PREFIX + text)
      ? text
      : isLookup &&
        !text.startsWith(IP_PREFIX) &&
        unwrapAddress(text, extractor.rule.ipv6Prefix, extractor.rule.ipv4Prefix);
  if (extractor.isPlain) {
    return [
      ...(address && own === custom ? [IP_PREFIX + address] : []),
      // The IP address that a function returns is a custom key, unless it is the address of the connection.
      ...(address && hasKeyFunction ? [formatCustomKey(address)] : []),
    ];
  }
  if (own !== custom && !isGrouped) {
    return [];
  }
  const [part, ...otherParts] = extractor.parts as [KeyPart, ...KeyPart[]];
  if (text === "all" && `${extractor.rule.key}` === text) {
    return ["all=1"];
  }
  const isValue = otherParts.length === 0 && part.kind !== "all" && isPossibleValue(part, text);
  // An API key is usually sent as a bearer token.
  const isToken = part.text === "header:authorization" && !text.includes(" ");
  const values = isValue ? (isToken ? [text, `Bearer ${text}`] : [text]) : [];
  // Only an operator can mean the client with this IP address, because code may pass on a value that another
  // client has chosen.
  const isCountedByIp = isLookup && address && hasOptionalPart(extractor);
  return [
    ...values.map((value) => formatLookupKey(part.text, value)),
    ...(isCountedByIp ? [IP_PREFIX + address] : []),
  ];
}

/**
 * True if a text becomes a custom key, although it seems to be meant for requests: it is malformed, it is in
 * an explicit form that does not apply, or it is a single value under a key of several parts. Also true for
 * an operator's key that ordinary requests do not have, such as an IP address under `key: ["ip", "path"]`.
 * The parameters are as above.
 */
export function isMisleadingKey(
  extractor: KeyExtractor,
  text: string,
  isLookup: boolean,
  hasKeyFunction: boolean,
): boolean {
  const [custom, displayed] = [formatCustomKey(text), resolveLookupKey(extractor, text)?.text];
  const isAddress = displayed?.startsWith(IP_PREFIX) && !displayed.includes("&");
  if (isLookup && isAddress) {
    return !extractor.isPlain && !hasOptionalPart(extractor);
  }
  if ((isLookup ? displayed : resolveSuppliedKey(extractor, text)?.text) !== custom) {
    return false;
  }
  if (displayed !== custom) {
    return true;
  }
  // A list of values arrives as JSON.
  if (extractor.isPlain || hasKeyFunction || (text.startsWith("[") && !resemblesAddress(text))) {
    return false;
  }
  return (
    extractor.parts.length > 1 || (isLookup && listAlternativeKeys(extractor, text, true, false).length === 0)
  );
}

/** Describes the formats that `resolveLookupKey` accepts, for error messages. */
export function describeKeyFormat(extractor: KeyExtractor): string {
  const customForm = "key=… for a key that your code passes";
  const { ipv4Prefix } = extractor.rule;
  const address = `an IP address, ${ipv4Prefix ? `an IPv4 network of size /${ipv4Prefix}, ` : ""}an IPv6 network of size /`;
  if (extractor.isPlain) {
    return `${address}${extractor.rule.ipv6Prefix}, or ${customForm}`;
  }
  if (`${extractor.rule.key}` === "all") {
    return `the key all, or ${customForm}`;
  }
  const parts = extractor.parts.map(({ text }) => `${text}=${text === "all" ? 1 : "…"}`).join("&");
  const fallback = hasOptionalPart(extractor) ? ", ip=… for a client that is counted by IP address" : "";
  return `${parts}${fallback}, or ${customForm}`;
}

function parseKeyText(extractor: KeyExtractor, text: string): ResolvedKey | undefined {
  // A client that lacks a key part is counted by IP address, so `ip=…` is valid under every rule.
  const isBare =
    extractor.isPlain && !text.startsWith(IP_PREFIX) && text !== UNKNOWN_ADDRESS && !isAlias(text);
  const client = parseIpKey(extractor, isBare ? IP_PREFIX + text : text);
  if (client !== undefined) {
    return {
      key: client.toKey(extractor.rule.ipv6Prefix, extractor.rule.ipv4Prefix),
      text: IP_PREFIX + extractor.formatAddress(client),
    };
  }
  const canonical = canonicalizeParts(extractor, text);
  return canonical === undefined ? undefined : { key: canonical, text: canonical };
}

/**
 * Parses `ip=203.0.113.9`, `ip=2001:db8::1`, `ip=2001:db8::/64` or `ip=unknown`. Returns `undefined` for
 * other strings.
 */
function parseIpKey(extractor: KeyExtractor, text: string): ClientAddress | undefined {
  if (!text.startsWith(IP_PREFIX)) {
    return undefined;
  }
  const value = text.slice(IP_PREFIX.length);
  const isIPv6 = value.includes(":");
  const prefix = isIPv6 ? extractor.rule.ipv6Prefix : extractor.rule.ipv4Prefix;
  const suffix = `/${prefix}`;
  const isRange = prefix !== undefined && value.endsWith(suffix);
  const client = new ClientAddress().read(isRange ? value.slice(0, -suffix.length) : value);
  if (value === UNKNOWN_ADDRESS) {
    return client;
  }
  if (isAlias(value)) {
    client.alias = value;
    return client;
  }
  return client.bytes === 0 || (isRange && isIPv6 && client.bytes === 4) ? undefined : client;
}

/**
 * Returns the canonical form of a string that lists all parts of the key, or `undefined` for other strings.
 */
function canonicalizeParts(extractor: KeyExtractor, text: string): string | undefined {
  const values = extractor.isPlain ? undefined : parseKeyValues(text, extractor.parts);
  const partTexts = values?.map((value, index) => {
    const part = extractor.parts[index] as KeyPart;
    if (part.kind !== "ip") {
      return formatKeyPart(part, value);
    }
    const client = parseIpKey(extractor, IP_PREFIX + value);
    return client && IP_PREFIX + extractor.formatAddress(client);
  });
  return partTexts?.includes(undefined) ? undefined : partTexts?.join("&");
}

/** An item of a JSON list that could be an IP address. Inside a string, its quotation marks would be escaped. */
const LISTED_ADDRESS = /(?<=[[,]"(?:ip=)?)[\da-f.:]{3,45}(?="[,\]])/gi;

/** In a key list, which arrives as JSON, replaces each IP address with the network that counts as one client. */
function groupAddresses({ rule }: KeyExtractor, text: string): string {
  if (!text.startsWith('["')) {
    return text;
  }
  return text.replace(
    LISTED_ADDRESS,
    (item) => new ClientAddress().read(item).format(rule.ipv6Prefix, rule.ipv4Prefix) ?? item,
  );
}

/**
 * Version 0.3.0 counted a key list as it was written. Returns that key in its explicit form, if it differs from
 * today's. That version had no `ipv4_prefix`, so it has stored nothing for a rule with that field.
 */
export const findUngroupedKey = (extractor: KeyExtractor, text: string): string | undefined =>
  extractor.rule.ipv4Prefix || groupAddresses(extractor, text) === text ? undefined : formatCustomKey(text);

function resolveCustomKey(key: string): ResolvedKey {
  const text = formatCustomKey(key);
  return { key: text, text };
}

/** Resolves a key that may have a preflight prefix, and keeps that prefix. */
function resolveWithPreflightPrefix(
  text: string,
  resolve: (keyText: string) => ResolvedKey | undefined,
): ResolvedKey | undefined {
  const prefix = PREFLIGHT_PREFIXES.find((candidate) => text.startsWith(candidate));
  if (prefix === undefined) {
    return resolve(text);
  }
  const resolved = resolve(text.slice(prefix.length));
  return resolved && { key: prefix + resolved.text, text: prefix + resolved.text };
}

/**
 * Returns the text of a key that a call passes. A list becomes JSON, so that no part can imitate two.
 * @param formatOther converts a part that is neither a string nor a finite number
 */
export function formatKey(key: unknown, formatOther: (part: unknown) => string): string {
  const formatPart = (part: unknown): string =>
    typeof part === "string" ? part || EMPTY_KEY : Number.isFinite(part) ? String(part) : formatOther(part);
  return Array.isArray(key) ? JSON.stringify(key.map(formatPart)) : formatPart(key);
}
