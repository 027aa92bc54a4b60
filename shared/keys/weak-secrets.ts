/** Describes missing or weak secrets, for the log and for rule validation. */
import type { ApiTokenName } from "../rules/variable-table.ts";

/** 16 random hex digits have 64 bits. */
const TOKEN_LENGTH_MIN = 16;

export const NO_KEY_SECRET =
  "KEY_SECRET is not set: client keys are hashed with a public default. Run: wrangler secret put KEY_SECRET";

/**
 * Describes a token that is too short; `undefined` if it is long enough or not set.
 * @param name the variable's name
 */
export function describeShortToken(token: unknown, name: ApiTokenName): string | undefined {
  if (typeof token !== "string" && typeof token !== "number") return undefined;
  const { length } = String(token).trim();
  if (length === 0 || length >= TOKEN_LENGTH_MIN) return undefined;
  return `${name} has fewer than ${TOKEN_LENGTH_MIN} characters and can be guessed. Generate a token with: openssl rand -hex 32`;
}
