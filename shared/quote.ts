import { formatValue } from "./format-value.ts";
import { createUnicodePattern, isPrintableAscii } from "./unicode.ts";

/**
 * Characters that can disguise a text or disturb its surroundings: control and format characters, separators,
 * lone surrogates, invisible characters, blanks other than the plain space, and right-to-left characters,
 * which change the order of the text around them.
 */
const UNSAFE =
  "\\p{C}\\p{Zl}\\p{Zp}\\p{Default_Ignorable_Code_Point}" +
  "\\u00a0\\u1680\\u2000-\\u200a\\u202f\\u205f\\u2800\\u3000" +
  "\\u0590-\\u08ff\\ufb1d-\\ufdff\\ufe70-\\ufeff\\u{10800}-\\u{10fff}\\u{1e800}-\\u{1efff}";

let unsafePattern: RegExp | undefined;

const escapeChar = (char: string): string =>
  Array.from(
    { length: char.length },
    (_, i) => `\\u${char.charCodeAt(i).toString(16).padStart(4, "0")}`,
  ).join("");

/** Escapes unsafe characters, as in `\u202e`. JSON stays valid and keeps its meaning. */
export function escapeUnsafe(text: string): string {
  if (isPrintableAscii(text)) {
    return text;
  }
  unsafePattern ??= createUnicodePattern(UNSAFE);
  return text.replace(unsafePattern, escapeChar);
}

/** Formats an untrusted value as short JSON on one line, safe for terminals and logs. Never throws. */
export const quote = (value: unknown): string => escapeUnsafe(formatValue(value));
