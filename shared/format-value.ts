import { encodeLimit } from "./unlimited.ts";

/** The longest string that is shown. It leaves space for an explanation on the same terminal line. */
const QUOTED_MAX = 60;

/** Formats a value from the application's own code as short JSON on one line. For an untrusted value, use `quote`. */
export function formatValue(value: unknown): string {
  // Nested values are described, not printed. That keeps messages short, and makes cycles and toJSON methods
  // harmless.
  if (Array.isArray(value)) {
    return value.length === 0 ? "an empty list" : `a list of ${value.length}`;
  }
  if (value === undefined) {
    return "nothing";
  }
  if (typeof value === "function") {
    return "a function";
  }
  if (value instanceof Date) {
    return `a date (${value.toJSON() ?? "invalid"})`;
  }
  if (typeof value === "object" && value !== null) {
    return "an object";
  }
  if (typeof value === "bigint") {
    return `${value}n`;
  }
  if (typeof value !== "string") {
    return String(value);
  }
  const truncated = value.length > QUOTED_MAX ? `${value.slice(0, QUOTED_MAX)}…` : value;
  return JSON.stringify(truncated);
}

export const formatCount = (count: number, unit: string): string =>
  `${encodeLimit(count)} ${unit}${count === 1 ? "" : "s"}`;
