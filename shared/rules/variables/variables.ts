/**
 * Variables with a fixed set of values. Any other value leaves the default in force, so that a typo cannot
 * disable anything.
 */

import { KEY_DISPLAYS } from "../../keys/display.ts";
import { quote } from "../../quote.ts";
import { formatMismatch } from "../parsing/mismatch.ts";

/** Parses common spellings of true and false, ignoring case. Returns `undefined` for anything else. */
export function parseBoolean(value: unknown): boolean | undefined {
  if (typeof value === "boolean") {
    return value;
  }
  if (typeof value !== "string" && typeof value !== "number") {
    return undefined;
  }
  const text = String(value);
  if (/^(true|on|yes|1)$/i.test(text)) {
    return true;
  }
  return /^(false|off|no|0)$/i.test(text) ? false : undefined;
}

const BOOLEAN_VALUES = ["true", "false"];

/** The jurisdictions to which all Durable Objects can be restricted, as Cloudflare names them. */
export const JURISDICTIONS = ["eu", "us", "fedramp", "fedramp-high"] as const;
export type Jurisdiction = (typeof JURISDICTIONS)[number];

/**
 * The quota headers to send: one of the IETF drafts, the `X-RateLimit-*` headers (`legacy`), those together
 * with draft-10 (`both`), draft-10 only for clients that are near a limit or rejected (`near`), or none.
 */
export const HEADER_STYLES = [
  "draft-10",
  "draft-12",
  "draft-7",
  "draft-6",
  "legacy",
  "both",
  "near",
  "none",
] as const;

export type HeaderStyle = (typeof HEADER_STYLES)[number];

/** The allowed values of each variable. */
export const ENUM_VARIABLES: Readonly<Record<string, readonly string[]>> = {
  HEADERS: HEADER_STYLES,
  KEY_DISPLAY: KEY_DISPLAYS,
  JURISDICTION: JURISDICTIONS,
  DENIED_DETAILS: BOOLEAN_VALUES,
  WRITE_ANALYTICS: BOOLEAN_VALUES,
  ENFORCE: BOOLEAN_VALUES,
  DEBUG_HEADERS: BOOLEAN_VALUES,
  SERVER_TIMING: BOOLEAN_VALUES,
  FAIL_CLOSED_ON_BAD_CONFIG: BOOLEAN_VALUES,
};

export interface VariableProblem {
  readonly name: string;
  readonly found: string;
  readonly allowed: string;
}

export const findVariableProblems = (vars: Readonly<Record<string, unknown>>): readonly VariableProblem[] =>
  Object.entries(ENUM_VARIABLES).flatMap(([name, validValues]) => {
    const value = vars[name];
    const isValid =
      value === undefined ||
      (validValues === BOOLEAN_VALUES
        ? parseBoolean(value) !== undefined
        : validValues.includes(value as string));
    return isValid ? [] : [{ name, found: quote(value), allowed: `one of ${validValues.join(", ")}` }];
  });

export const formatVariableProblem = ({ name, found, allowed }: VariableProblem): string =>
  `${name}: ${formatMismatch(allowed, found)}`;
