/** The row of statistics above the map. */
import { byId, setText } from "./dom.ts";
import { formatApproxDuration, formatCount, formatPercent, formatRate } from "./format.ts";
import type { Overview } from "./overview.ts";
import type { PastDecisions } from "./past.ts";
import type { Series } from "./series.ts";

/** The periods over which rates and percentages are averaged. */
const RATE_SECONDS = 5;
const SHARE_SECONDS = 60;

const setStat = (name: string, text: string): void => setText(byId(`figure-${name}`, HTMLElement), text);

/** @param limited the number of limited clients, if known */
export function drawStats(overview: Overview, series: Series, limited: number | undefined): void {
  const recent = series.getTotals(RATE_SECONDS);
  const minute = series.getTotals(SHARE_SECONDS);
  const waited = minute.byDecision.owner + minute.byDecision.degraded;
  drawRates({
    ...{ requests: recent.all / RATE_SECONDS, denied: recent.denied / RATE_SECONDS },
    waited: minute.all < 0.5 ? undefined : waited / minute.all,
  });
  setStat("claimed", formatCount(overview.claimed));
  setStat("blocked", limited === undefined ? "–" : formatCount(limited));
  const propagation = byId("heard", HTMLElement);
  propagation.hidden = overview.skew === null;
  if (overview.skew !== null)
    setText(
      propagation,
      `Once a client is kept out, all POPs know within ${formatApproxDuration(overview.skew.medianMs)}, the slowest time within ${formatApproxDuration(overview.skew.worstMs)}.`,
    );
}

/** @param limited the number of clients that were limited then */
export function drawPastStats(past: PastDecisions, limited: number | undefined): void {
  drawRates(past);
  // History does not contain claims.
  setStat("claimed", "–");
  setStat("blocked", limited === undefined ? "–" : formatCount(limited));
}

function drawRates({
  requests,
  denied,
  waited,
}: Pick<PastDecisions, "requests" | "denied" | "waited">): void {
  setStat("requests", formatRate(requests));
  setStat("denied", formatRate(denied));
  setStat("waited", waited === undefined ? "–" : formatPercent(waited));
}
