/** Validates the arguments of a middleware. It needs no rules, so that `connectLimiter` can use it too. */
import { formatValue } from "../../shared/format-value.ts";
import { isTable } from "../../shared/table.ts";
import { CALLBACK_NAMES, findTimeoutProblems, type RouteOptions } from "../http/middleware/options.ts";
import { checkOptionNames } from "./check-options.ts";
import { LimiterError } from "./error.ts";

export const createConfigError = (message: string): LimiterError =>
  new LimiterError("invalid-config", `Rate limit middleware: ${message}`);

/**
 * Throws if the arguments are invalid.
 * @param args the rule names, the options, or both
 */
export function parseRouteArguments(args: readonly unknown[]): {
  readonly names: readonly string[] | undefined;
  readonly options: RouteOptions;
} {
  const hasNames = !isTable(args[0]) && (args[0] !== undefined || args[1] !== undefined);
  const options = (args[hasNames ? 1 : 0] ?? {}) as RouteOptions;
  validateOptions(options);
  return { names: hasNames ? parseNames(args[0], Object.keys(options.rules ?? {})) : undefined, options };
}

function validateOptions(options: RouteOptions): void {
  const subject = "Rate limit middleware, options";
  checkOptionNames(options, [...CALLBACK_NAMES, "rules", "onDenied", "timeoutMs"], subject);
  const { rules = {}, timeoutMs, ...callbacks } = options;
  const [problem] = findTimeoutProblems(timeoutMs);
  if (problem !== undefined) {
    throw createConfigError(problem);
  }
  if (!isTable(rules)) {
    throw createConfigError(
      `rules: expected an object with functions for each rule, got ${formatValue(rules)}`,
    );
  }
  for (const [name, own = {}] of Object.entries(rules)) {
    checkOptionNames(own, CALLBACK_NAMES, `${subject} of rule ${formatValue(name)}`);
  }
  for (const [name, value] of [callbacks, ...Object.values(rules)].flatMap((own) =>
    Object.entries(own ?? {}),
  )) {
    if (value !== undefined && typeof value !== "function") {
      throw createConfigError(`${name}: expected a function, got ${formatValue(value)}`);
    }
  }
}

function parseNames(names: unknown, listed: readonly string[]): readonly string[] {
  const named: unknown[] = [names].flat();
  if (!named.every((name) => typeof name === "string")) {
    throw createConfigError(`expected the name of a rule or a list of names, got ${formatValue(names)}`);
  }
  const stray = listed.find((name) => !named.includes(name));
  if (stray !== undefined) {
    throw createConfigError(
      `rules: expected one of the middleware's rules (${named.join(", ")}), got ${formatValue(stray)}`,
    );
  }
  return named;
}
