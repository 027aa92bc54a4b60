/** Describes weak secrets, for the log and for `onecount check`. */
import { API_TOKEN_NAMES, type ApiTokenName } from "../rules/variables/variable-table.ts";

/** 16 random hex digits have 64 bits. */
const SECRET_LENGTH_MIN = 16;

/** Returns an empty string for a secret that is not set, or whose value is in the Secrets Store. */
const toText = (secret: unknown): string =>
  typeof secret === "string" || typeof secret === "number" ? String(secret).trim() : "";

/** Describes a secret that is set, but too short. */
export function describeShortSecret(secret: unknown, name: ApiTokenName | "KEY_SECRET"): readonly string[] {
  const { length } = toText(secret);
  if (length === 0 || length >= SECRET_LENGTH_MIN) {
    return [];
  }
  const caveat = name === "KEY_SECRET" ? ", and keep the old value in KEY_SECRET_PREVIOUS" : "";
  return [
    `${name} has fewer than ${SECRET_LENGTH_MIN} characters and can be guessed. Use 32 random bytes${caveat}`,
  ];
}

/**
 * Describes the tokens that are too short, or that equal a token of another kind. The first of equal tokens
 * sets the permissions.
 */
export const describeWeakTokens = (
  tokens: Readonly<Partial<Record<ApiTokenName, unknown>>>,
): readonly string[] =>
  API_TOKEN_NAMES.flatMap((name) => {
    const token = toText(tokens[name]);
    const first = API_TOKEN_NAMES.find((other) => toText(tokens[other]) === token) as ApiTokenName;
    // A token may equal its own successor, whose name ends in _NEXT.
    return token === "" || name.startsWith(first)
      ? describeShortSecret(token, name)
      : `${name} equals ${first}, so it has the permissions of ${first}. Give each token its own value`;
  });
