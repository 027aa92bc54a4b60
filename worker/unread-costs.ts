/**
 * Warns about responses whose cost is missing or invalid. Each rule is logged once, because every response
 * may be affected.
 */
import { quote } from "../shared/quote.ts";
import { formatCostSource } from "../shared/rules/response-cost.ts";
import type { Rule } from "../shared/rules/rule.ts";
import { writeLog } from "./log.ts";

export class UnreadCostWarnings {
  readonly #logged = new Set<string>();

  /** @param rawCost the invalid cost, or `undefined` if the response has none */
  warnOnce({ name, costAfter }: Rule, rawCost: string | undefined): void {
    if (costAfter === undefined || this.#logged.has(name)) return;
    this.#logged.add(name);
    const found = rawCost === undefined ? "nothing" : quote(rawCost);
    const problem = `${formatCostSource(costAfter)}: expected an integer from 0 to ${costAfter.max}, got ${found}. The maximum was charged`;
    writeLog("warn", () => ({ event: "unread-cost", rule: name, problem }));
  }
}
