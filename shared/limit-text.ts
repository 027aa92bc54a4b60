/** A limit that is written as text, which is the type of most variables of a Worker. */

export const DIGITS: RegExp = /^\d+$/;

/** Converts digits to a number. Any other value is returned unchanged, so that the caller validates it. */
export const convertDigits = (limit: unknown): unknown =>
  typeof limit === "string" && DIGITS.test(limit) ? Number(limit) : limit;
