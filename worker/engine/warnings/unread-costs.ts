/**
 * Reports requests that were charged an estimate, because their cost could not be read. The metrics count
 * each of them. Each problem is logged once for a rule, because every response may be affected.
 */
import { quote } from "../../../shared/quote.ts";
import { formatCostSource, type UnreadCause } from "../../../shared/rules/costs/response-cost.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { writeLog } from "../log.ts";

/** Why the reserved cost was charged. */
const PROBLEMS: Readonly<Record<Exclude<UnreadCause, "invalid">, string>> = {
  "no-cost": "costAfter returned no cost, for example because the response reports no usage",
  "cut-short": "the response was cut short before it reported its cost",
  "no-response": "there was no response, because the client disconnected",
  "no-argument": "settle got undefined as the cost, for example because the response reports no usage",
};

export class UnreadCostWarnings {
  readonly #logged = new Set<string>();
  readonly #count: (() => void) | undefined;

  constructor(count?: () => void) {
    this.#count = count;
  }

  /** @param rawCost for the cause `invalid`: the cost, or `undefined` if the response has none */
  report({ name, costAfter }: Rule, cause: UnreadCause, rawCost?: string): void {
    this.#count?.();
    if (cause !== "invalid") {
      this.warnOnce(name, cause, `${PROBLEMS[cause]}. The reserved cost was charged`);
    } else if (costAfter !== undefined) {
      const found = rawCost === undefined ? "nothing" : quote(rawCost);
      const problem = `${formatCostSource(costAfter)}: expected an integer from 0 to ${costAfter.max}, got ${found}. The maximum was charged`;
      this.warnOnce(name, cause, problem);
    }
  }

  warnOnce(rule: string, cause: string, problem: string): void {
    const id = `${cause} ${rule}`;
    if (!this.#logged.has(id)) {
      writeLog("warn", () => ({ event: "unread-cost", rule, problem }));
    }
    this.#logged.add(id);
  }
}
