/** Summarises the decisions of one minute or hour for the map and the statistics. Pure. */
import type { Cell } from "../../../shared/protocol/dashboard-stream.ts";
import type { Overview } from "./overview.ts";

export interface PastDecisions {
  readonly rates: ReadonlyMap<string, number>;
  readonly requests: number;
  readonly denied: number;
  /** The fraction of requests that needed a round trip to an owner. */
  readonly waited: number | undefined;
}

export function summarizePastDecisions(cells: readonly Cell[], lengthMs: number): PastDecisions {
  const rates = new Map<string, number>();
  const seconds = lengthMs / 1_000;
  let [all, denied, waited] = [0, 0, 0];
  for (const [pop, , credit, owner, blocked, degraded, rejected] of cells) {
    const requests = credit + owner + blocked + degraded;
    rates.set(pop, (rates.get(pop) ?? 0) + requests / seconds);
    all += requests;
    denied += rejected;
    waited += owner + degraded;
  }
  return {
    ...{ rates, requests: all / seconds, denied: denied / seconds },
    waited: all === 0 ? undefined : waited / all,
  };
}

/** The map for a past time. Only requests are known, no clients. */
export const toPastOverview = (snapshot: Overview, { rates }: PastDecisions): Overview => ({
  ...snapshot,
  ...{ chosen: undefined, flows: [], pops: new Set(rates.keys()) },
});
