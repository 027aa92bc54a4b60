/**
 * Finds the ways in which a middleware does something other than its author probably meant. `onecount check`
 * reports them too.
 */
import { quote } from "../../../shared/quote.ts";
import { getDefinition, type RuleTable } from "../../../shared/rules/parsing/rule-table.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { startupSettings } from "../../engine/config/rule-reader.ts";
import type { RuleUses } from "../../engine/warnings/rule-uses.ts";
import type { RouteOptions } from "./options.ts";
import type { RuleSelection } from "./rule-selection.ts";

interface Route {
  readonly selection: RuleSelection;
  /** The rule that the middleware applies only because the limiter has no other. */
  readonly implicitRule: string | undefined;
  readonly options: RouteOptions;
  /** What all middlewares of the limiter apply. */
  readonly uses: RuleUses;
}

const APPLIES_ALL: unique symbol = Symbol.for("onecount.appliesAllRules");

/** Frameworks bundle a second copy of this package with their routes, so this state is on the global object. */
const allCopies = globalThis as { [APPLIES_ALL]?: true };

/** Records that a middleware of this limiter applies every matching rule, if the limiter was created during startup. */
export function recordAppliesAll(uses: RuleUses): void {
  if (startupSettings.some((settings) => settings.uses === uses)) {
    allCopies[APPLIES_ALL] = true;
  }
}

interface RouteWarnings {
  readonly warnings: readonly string[];
  /** By rule name. These apply only once the `key` function returns a key for that rule. */
  readonly keyWarnings: ReadonlyMap<string, string>;
}

/** @param table the rules as they are written */
export function findRouteWarnings(
  { selection, implicitRule, options, uses }: Route,
  allRules: readonly Rule[],
  table: RuleTable,
): RouteWarnings {
  const rules = allRules.filter(({ plan, isCandidate }) => plan?.name === undefined && !isCandidate);
  const applied = rules.filter(
    ({ name, match }) => selection.named.includes(name) || (selection.keepsOthers && match.paths.length > 0),
  );
  const warnings: string[] = [];
  const keyWarnings = new Map<string, string>();
  for (const rule of rules) {
    const { name, key, match, costAfter = {} } = rule;
    const definition = getDefinition(table, name);
    const own = options.rules?.[name];
    const warn = (problem: string): number => warnings.push(`rule ${quote(name)} ${problem}`);
    if (name === implicitRule) {
      warn(
        "limits every request, because it is the only rule and has no match. That stops when you add a second rule. " +
          "Give it a match, name it in the middleware, or set match to false if only calls use it",
      );
    }
    if (!applied.includes(rule)) {
      // Another limiter may apply a rule of the variable RULES.
      const isApplied =
        allCopies[APPLIES_ALL] ||
        uses.isApplied(name) ||
        startupSettings.some((other) => other.uses?.isApplied(name));
      if (match.paths.length > 0 && !isApplied) {
        warn(
          "matches requests, but no middleware applies it. Name it in one, or set match to false if only calls use it",
        );
      } else if (
        selection.keepsOthers &&
        applied.length === 0 &&
        definition &&
        definition.match === undefined
      ) {
        warn("has no match, so the middleware limits nothing. Give it a match, or name it in the middleware");
      }
      continue;
    }
    const hasOwnKey = definition?.key !== undefined || key.join() !== "ip";
    if (hasOwnKey && applied.length > 1 && options.key !== undefined && own?.key === undefined) {
      keyWarnings.set(
        name,
        `rule ${quote(name)} has the key ${key.join(", ")}, but the middleware's key function replaces it. ` +
          "Set the function for single rules instead, as in { rules: { NAME: { key } } }",
      );
    }
    if ((own?.costAfter ?? options.costAfter) !== undefined && !("code" in costAfter)) {
      warn(
        "cannot use costAfter, because it is a concurrency limit or reads its cost from the response. " +
          "Set the function for the other rules instead, as in { rules: { NAME: { costAfter } } }",
      );
    }
  }
  return { warnings, keyWarnings };
}
