/** Summarises the decisions of one minute or hour for the map and the statistics. Pure. */
import type { Cell } from "../../../metrics/logic/messages.ts";
import type { DecisionTotals } from "./series.ts";

export interface PastDecisions extends DecisionTotals {
  /** Requests per second, by POP. */
  readonly rates: ReadonlyMap<string, number>;
}

export function summarizePastDecisions(cells: readonly Cell[], lengthMs: number): PastDecisions {
  const rates = new Map<string, number>();
  const byDecision = { credit: 0, owner: 0, blocked: 0, degraded: 0 };
  let [all, denied] = [0, 0];
  for (const [pop, , credit, owner, blocked, degraded, rejected] of cells) {
    const requests = credit + owner + blocked + degraded;
    rates.set(pop, (rates.get(pop) ?? 0) + (1_000 * requests) / lengthMs);
    all += requests;
    denied += rejected;
    byDecision.credit += credit;
    byDecision.owner += owner;
    byDecision.blocked += blocked;
    byDecision.degraded += degraded;
  }
  return { rates, byDecision, all, denied };
}
