import { formatValue } from "../../shared/format-value.ts";
import { isTable } from "../../shared/table.ts";
import { LimiterError } from "./error.ts";

/**
 * Checks the options with which the application sets up a limiter or a middleware. Without this check, a misspelled
 * option would be ignored silently.
 */
export function checkOptionNames(
  options: unknown,
  names: readonly string[],
  subject: string,
  code: LimiterError["code"] = "invalid-config",
  format: (value: unknown) => string = formatValue,
): void {
  if (!isTable(options)) {
    throw new LimiterError(code, `${subject}: expected an object, got ${format(options)}`);
  }
  for (const name of Object.keys(options)) {
    if (!names.includes(name)) {
      throw new LimiterError(code, `${subject}: expected one of ${names.join(", ")}, got ${format(name)}`);
    }
  }
}
