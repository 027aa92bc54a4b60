/**
 * Variables with a fixed set of values. Any other value leaves the default in force, so that a typing error
 * cannot switch anything off.
 */

import { HEADER_STYLES } from "../headers.ts";
import { KEY_DISPLAYS } from "../keys/display.ts";
import { quote } from "../quote.ts";

/** Reads common spellings of on and off, in any case; `undefined` for anything else. */
export function readSwitch(value: unknown): boolean | undefined {
  if (typeof value === "boolean") return value;
  if (typeof value !== "string" && typeof value !== "number") return undefined;
  const word = String(value);
  if (/^(true|on|yes|1)$/i.test(word)) return true;
  return /^(false|off|no|0)$/i.test(word) ? false : undefined;
}

const SWITCH = ["true", "false"];

/** Jurisdictions that can hold all objects, by Cloudflare's names. */
export const JURISDICTIONS = ["eu", "us", "fedramp", "fedramp-high"] as const;
export type Jurisdiction = (typeof JURISDICTIONS)[number];

/** The allowed values of each variable. */
export const VARIABLES: Readonly<Record<string, readonly string[]>> = {
  HEADERS: HEADER_STYLES,
  KEY_DISPLAY: KEY_DISPLAYS,
  JURISDICTION: JURISDICTIONS,
  DENIED_DETAILS: SWITCH,
  ENFORCE: SWITCH,
  DEBUG_HEADERS: SWITCH,
  SERVER_TIMING: SWITCH,
  FAIL_CLOSED_ON_BAD_CONFIG: SWITCH,
};

export interface VariableProblem {
  readonly name: string;
  readonly found: string;
  readonly allowed: string;
}

export const variableProblems = (vars: Readonly<Record<string, unknown>>): readonly VariableProblem[] =>
  Object.entries(VARIABLES).flatMap(([name, words]) => {
    const value = vars[name];
    const isRight =
      value === undefined ||
      (words === SWITCH ? readSwitch(value) !== undefined : words.includes(value as string));
    return isRight ? [] : [{ name, found: quote(value), allowed: `one of ${words.join(", ")}` }];
  });

export const formatVariable = ({ name, found, allowed }: VariableProblem): string =>
  `${name}: found ${found}; allowed is ${allowed}`;
