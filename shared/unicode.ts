/**
 * Unicode properties such as `\p{C}` are expensive in a new isolate. V8 expands each one to hundreds of ranges, and
 * does so for a regular expression literal while it parses the bundle, even if the literal is never used. Nearly all
 * configuration is ASCII, so these expressions are built from strings, and only for other text.
 */

export const isPrintableAscii = (text: string): boolean => !/[^ -~]/.test(text);

/** @param characters the content of a character class */
export const createUnicodePattern = (characters: string): RegExp => new RegExp(`[${characters}]`, "gu");

/**
 * True if the text has a character of the class.
 * @param characters the content of a character class. The result is false for a text in printable ASCII.
 */
export const hasUnicodeCharacter = (text: string, characters: string): boolean =>
  !isPrintableAscii(text) && createUnicodePattern(characters).test(text);
