/** Parses `CORS_ORIGINS`. */
import { quote } from "../../../shared/quote.ts";
import type { VariableProblem } from "../../../shared/rules/variables/variables.ts";

/** The origins that may read a rejection. */
export interface CorsPolicy {
  readonly allowsAnyOrigin: boolean;
  /** Explicitly listed origins, which may also read the responses to requests with credentials. */
  readonly origins: ReadonlySet<string>;
}

const ALLOWED = "*, none, or a comma-separated list of origins such as https://app.example.com";

/**
 * Matches an `Origin` header as browsers and apps send it, with an optional trailing slash. Apps use custom
 * schemes.
 */
const ORIGIN = /^[a-z][a-z\d+.-]*:\/\/[^\s/?#@*]+\/?$/i;

/** Parses `CORS_ORIGINS`. An invalid entry allows nothing, and the others still apply. */
export function parseCorsOrigins(value: unknown): CorsPolicy & { readonly invalid: readonly unknown[] } {
  const list: readonly unknown[] =
    typeof value === "string" ? (value.match(/[^\s,]+/g) ?? []) : [value ?? "*"].flat();
  const entries = list.length === 1 && list[0] === "none" ? [] : list;
  return {
    allowsAnyOrigin: entries.includes("*"),
    origins: new Set(entries.flatMap((entry) => normalizeOrigin(entry) ?? [])),
    invalid: entries.filter((entry) => entry !== "*" && normalizeOrigin(entry) === undefined),
  };
}

export const findCorsProblems = (value: unknown): readonly VariableProblem[] =>
  parseCorsOrigins(value).invalid.map((entry) => ({
    name: "CORS_ORIGINS",
    found: quote(entry),
    allowed: ALLOWED,
  }));

/** Returns an origin as browsers send it: in lower case, without the scheme's default port. */
function normalizeOrigin(value: unknown): string | undefined {
  if (typeof value !== "string" || !ORIGIN.test(value) || !URL.canParse(value)) {
    return undefined;
  }
  const { origin } = new URL(value);
  // The parser ends the host at a backslash, which would turn a regular expression into another origin.
  return origin === "null" || value.includes("\\") ? value.toLowerCase().replace(/\/$/, "") : origin;
}
