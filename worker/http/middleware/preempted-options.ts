/** Reports the options of a middleware that come too late, because an earlier one applies the same rule by its `match`. */
import { quote } from "../../../shared/quote.ts";
import { DECIDING_OPTIONS } from "../../../shared/rules/deciding-options.ts";
import { warnMisplacedOnce } from "../../engine/warnings/misplaced.ts";
import type { LimiterResult } from "./limiter-result.ts";
import type { RouteOptions } from "./options.ts";
import type { RoutePlan } from "./route-plan.ts";

const hasOption = (options: RouteOptions, rule: string, name: (typeof DECIDING_OPTIONS)[number]): boolean =>
  (options[name] ?? (options.rules?.[rule] as RouteOptions | undefined)?.[name]) !== undefined;

/** @param previous the result of the middlewares that the request has passed */
export function warnOfPreemptedOptions(plan: RoutePlan, previous: LimiterResult | undefined): void {
  const { selection, options, rules } = plan;
  for (let result = previous; result !== undefined; result = result.previous) {
    const { middleware, counted, config } = result.requestContext;
    const earlier = (middleware as { readonly plan?: RoutePlan }).plan;
    if (earlier?.selection.keepsOthers !== true) {
      continue;
    }

    for (const { rule } of counted) {
      const { name } = rule;
      const option = DECIDING_OPTIONS.find(
        (each) => hasOption(options, name, each) && !hasOption(earlier.options, name, each),
      );
      if (option === undefined || rule.isCandidate || earlier.selection.named.includes(name)) {
        continue;
      }

      const isApplied = selection.keepsOthers
        ? rules.some((own) => own.name === name)
        : selection.named.includes(name);
      if (isApplied) {
        warnMisplacedOnce(
          config,
          `rule ${quote(name)} is decided by an earlier middleware, such as protect, without the option ${option}. ` +
            "Set match to false and use rateLimit on the same paths, or pass the option to protect",
        );
      }
    }
  }
}
