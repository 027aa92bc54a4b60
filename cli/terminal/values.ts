/**
 * Parses numeric option values. An invalid value ends the command with one line that states the valid range.
 */
import { quote } from "../../shared/quote.ts";
import { fail } from "./run.ts";

export function parseNumberOption(option: string, text: string, min: number, max: number): number {
  const value = /^\d+(\.\d+)?$/.test(text) ? Number(text) : Number.NaN;
  if (value >= min && value <= max) {
    return value;
  }
  return fail(`${option}: expected a number from ${min} to ${max}, got ${quote(text)}`);
}

export function parseIntegerOption(option: string, text: string, min: number, max: number): number {
  const value = parseDigits(text);
  if (value >= min && value <= max) {
    return value;
  }
  return fail(`${option}: expected a whole number from ${min} to ${max}, got ${quote(text)}`);
}

/** Returns `NaN` unless the text consists only of digits. */
export const parseDigits = (text: string): number => (/^\d+$/.test(text) ? Number(text) : Number.NaN);
