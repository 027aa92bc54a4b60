/** Compares a limited client's demand with its quota, and predicts the effect of unblocking it. Pure. */
import { isConcurrencyLimit } from "../../../shared/algorithms/table.ts";
import { forecastUnblock, type UnblockForecast } from "../logic/unblock-forecast.ts";
import type { LimitedRow } from "./denial-history.ts";
import { formatApproxDuration, formatCount, roundToTwoDigits } from "./format.ts";
import { formatQuota } from "./phrases.ts";

/**
 * Clients that respect their retry time send requests in bursts. After this time, an average over their
 * denials is meaningful.
 */
const STEADY_MS = 30_000;
/** A client without a denial in this time has stopped or slowed down. */
const RECENT_MS = 60_000;

/** Returns `undefined` if the demand is unknown. */
export function getForecast(row: LimitedRow, now: number): UnblockForecast | undefined {
  const { quota: clientQuota, perSecond, denied, since, last, blocked } = row;
  if (clientQuota === undefined || isConcurrencyLimit(clientQuota.algorithm)) return undefined;
  // A region's `perSecond` is not updated until its next report, which may be long after the client has
  // stopped.
  if (last <= now - RECENT_MS) return undefined;
  const isSteady = last - since >= STEADY_MS;
  const deniedPerSecond = perSecond > 0 ? perSecond : isSteady ? (1_000 * denied) / (last - since) : 0;
  return deniedPerSecond > 0
    ? forecastUnblock(clientQuota, deniedPerSecond, blocked !== undefined)
    : undefined;
}

/** `asks for about 180 a minute, 100 a minute allowed`. Empty for an unknown rule. */
export function describeDemand(row: LimitedRow, now: number): string {
  if (row.quota === undefined) return "";
  const demand = getForecast(row, now)?.demand;
  const allowed = `${formatQuota(row.quota)} allowed`;
  return demand === undefined ? allowed : `asks for ${formatApproxRate(demand, row.quota)}, ${allowed}`;
}

/** Describes the expected effect of unblocking the client, for the unblock dialog. */
export function describeForecast(row: LimitedRow, { demand, allowedForMs }: UnblockForecast): string {
  if (row.quota === undefined) return "";
  const summary = `It asks for ${formatApproxRate(demand, row.quota)} and may have ${formatCount(row.quota.limit)}`;
  return allowedForMs === null
    ? `It asks for ${formatApproxRate(demand, row.quota)}, which the limit allows: it stays let in.`
    : `${summary}: at this pace it is limited again after about ${formatApproxDuration(allowedForMs).replace(".0", "")}.`;
}

const formatApproxRate = (demand: number, clientQuota: NonNullable<LimitedRow["quota"]>): string =>
  `about ${formatQuota({ ...clientQuota, limit: roundToTwoDigits(demand) })}`;
