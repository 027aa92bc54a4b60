/** Formats keys as readable text, and parses the keys that users type. */
import { isNamedKind, KEY_PART_KINDS } from "./key-part-kinds.ts";
import { type KeyPart, normalizePartValue } from "./key-parts.ts";
import { shortenKeyValue } from "./shorten-key.ts";

const PERCENT = 0x25;
const AMPERSAND = 0x26;
const HEX_DIGITS = "0123456789abcdef";
const ARGUMENTS_MAX = 1_024;
const MAY_NEED_ESCAPE = /[%&]|[^ -~]/;

const needsEscape = (code: number): boolean =>
  code < 0x7f
    ? code < 0x20 || code === PERCENT || code === AMPERSAND
    : code < 0xa0 || (code >= 0xd800 && code < 0xe000);

/**
 * Escapes `%`, `&`, control characters and lone surrogates. An `&` could make a value look like the next
 * part, and control characters could move a terminal's cursor.
 */
export function escapeKeyValue(whole: string): string {
  const value = shortenKeyValue(whole);
  if (!MAY_NEED_ESCAPE.test(value)) {
    return value;
  }
  // `replace` with a function is far slower if a client sends nothing but such characters.
  let text = "";
  const codes: number[] = [];
  for (let at = 0; at < value.length; at++) {
    const code = value.codePointAt(at) as number;
    if (code > 0xffff) {
      codes.push(value.charCodeAt(at), value.charCodeAt(++at));
    } else if (!needsEscape(code)) {
      codes.push(code);
    } else {
      codes.push(PERCENT);
      for (let shift = code > 0xff ? 12 : 4; shift >= 0; shift -= 4) {
        codes.push(HEX_DIGITS.charCodeAt((code >> shift) & 0xf));
      }
    }
    if (codes.length >= ARGUMENTS_MAX) {
      text += String.fromCharCode(...codes.splice(0));
    }
  }
  return text + String.fromCharCode(...codes);
}

/** The escapes that `escapeKeyValue` writes. */
const ESCAPES = /%(?:2[56]|[01][\da-f]|7f|[89][\da-f]|d[89a-f][\da-f]{2})/g;
/**
 * Paths and hosts keep the escapes of their URL. There `%25` is part of the value, unless another escape
 * follows.
 */
const URL_ESCAPES = /%(?:26|25(?=[\da-f]{2}))/gi;
/** Characters that `escapeKeyValue` never leaves in a value. */
const ALWAYS_ESCAPED = /&|[^ -~\xa0-\ud7ff\ue000-\u{10ffff}]/u;

/** Reverses `escapeKeyValue`. A text that `escapeKeyValue` could not have produced is taken literally. */
export function unescapeKeyValue(text: string, escapes = ESCAPES): string {
  const isEscaped = !ALWAYS_ESCAPED.test(text) && !text.replace(escapes, "").includes("%");
  if (!isEscaped) {
    return text;
  }
  return text.replace(escapes, (sequence) => String.fromCharCode(Number.parseInt(sequence.slice(1), 16)));
}

/**
 * Returns the key that names a part's value in a lookup. Without the escapes, `a%26b` would name the client `a&b`. The
 * path `/100%` stays as it is, because `/100%25` is another path.
 */
export function formatLookupKey(part: string, value: string): string {
  const isLiteral = part === "path" && /%(?![\da-f]{2})/i.test(value);
  return `${part}=${isLiteral ? value : escapeKeyValue(value)}`;
}

/**
 * Parses a text such as `ip=203.0.113.9&path=/a` into one value for each part. Returns `undefined` if the
 * text does not match, or if it is ambiguous because a value contains an `&`.
 */
export function parseKeyValues(text: string, parts: readonly KeyPart[]): readonly string[] | undefined {
  const values: string[] = [];
  let rest = `&${text}`;
  for (let index = parts.length - 1; index >= 0; index -= 1) {
    const name = `&${parts[index]?.text}=`;
    const at = index === 0 && rest.startsWith(name) ? 0 : rest.lastIndexOf(name);
    const isUnambiguous = index === 0 ? at === 0 : at > 0 && rest.indexOf(name) === at;
    if (!isUnambiguous || rest.length === at + name.length) {
      return undefined;
    }
    values.unshift(rest.slice(at + name.length));
    rest = rest.slice(0, at);
  }
  return values;
}

/** Formats a part as `name=value`, with the value in canonical form. */
export function formatKeyPart(part: Exclude<KeyPart, { kind: "ip" }>, raw: string): string {
  const isUrlPart = part.kind === "path" || part.kind === "host";
  const value = unescapeKeyValue(raw, isUrlPart ? URL_ESCAPES : ESCAPES);
  // Escaping a header's value first is safe, because escaped characters do not take part in its canonical
  // form.
  const text =
    part.kind === "header"
      ? normalizePartValue(part, escapeKeyValue(value))
      : escapeKeyValue(normalizePartValue(part, value));
  return `${part.text}=${text}`;
}

const REQUEST_KEY_START: RegExp = new RegExp(
  `^(?:${KEY_PART_KINDS.map((kind) => (isNamedKind(kind) ? `${kind}:[^=]+` : kind)).join("|")})=`,
);

/** True if a text begins like the readable key of a request, under any rule. */
export const looksLikeRequestKey = (text: string): boolean => REQUEST_KEY_START.test(text);

/** True for a text that looks like an IP address or a CIDR range. */
export const looksLikeIpAddress = (text: string): boolean =>
  /^(?:\d+(?:\.\d+){2,}|[\da-f]*:[\da-f]*:[\da-f:.]*)(?:\/\d+)?$/i.test(text);
