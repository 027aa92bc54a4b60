/** Compares a limited client's demand with its quota, and predicts the effect of unblocking it. Pure. */
import { isConcurrencyLimit } from "../../../../shared/algorithms/table.ts";
import { forecastUnblock, type UnblockForecast } from "../../logic/unblock-forecast.ts";
import { formatApproxDuration, formatCount, roundToTwoDigits } from "../format.ts";
import { formatQuota } from "../phrases.ts";
import type { LimitedRow } from "./denial-history.ts";

/**
 * Clients that respect their retry time send requests in bursts. After this time, an average over their
 * denials is meaningful.
 */
const STEADY_MS = 30_000;
/** A client without a denial in this time has stopped or slowed down. */
const RECENT_MS = 60_000;

/** The demand is estimated for at most this many times as long as it was observed. A burst says nothing about a month. */
const EXTRAPOLATION_MAX = 360;
const OBSERVED_MIN_MS = 1_000;
/** Hubs measure the current rate over this time. */
const RATE_MS = 5_000;

/** Returns `undefined` if the demand is unknown. */
export function getForecast(row: LimitedRow, now: number): UnblockForecast | undefined {
  const { quota: clientQuota, perSecond, denied, since, last, blocked } = row;
  if (clientQuota === undefined || clientQuota.isWindowUnknown || isConcurrencyLimit(clientQuota.algorithm)) {
    return undefined;
  }
  // A region's `perSecond` is not updated until its next report, which may be long after the client has
  // stopped.
  if (last <= now - RECENT_MS) {
    return undefined;
  }
  const observedMs = Math.max(OBSERVED_MIN_MS, last - since);
  if (clientQuota.windowMs > EXTRAPOLATION_MAX * observedMs) {
    return undefined;
  }

  // The current rate is that of a few seconds, so a long window needs the average.
  const isRateUseful = perSecond > 0 && clientQuota.windowMs <= EXTRAPOLATION_MAX * RATE_MS;
  const average = observedMs >= STEADY_MS || perSecond > 0 ? (1_000 * denied) / observedMs : 0;
  const deniedPerSecond = isRateUseful ? perSecond : average;
  return deniedPerSecond > 0
    ? forecastUnblock(clientQuota, deniedPerSecond, blocked !== undefined)
    : undefined;
}

/** `about 180 per minute`. Empty if the demand is unknown. */
export function describeDemand(row: LimitedRow, now: number): string {
  const demand = getForecast(row, now)?.demand;
  return demand === undefined || row.quota === undefined ? "" : formatApproxRate(demand, row.quota);
}

/** Describes the expected effect of unblocking the client. */
export function describeForecast(row: LimitedRow, { demand, allowedForMs }: UnblockForecast): string {
  if (row.quota === undefined) {
    return "";
  }
  const summary = `This client sends ${formatApproxRate(demand, row.quota)}, and its limit is ${formatCount(row.quota.limit)}.`;
  return allowedForMs === null
    ? `${summary} At this rate it stays under the limit.`
    : `${summary} At this rate it is over the limit again after about ${formatApproxDuration(allowedForMs).replace(".0", "")}.`;
}

const formatApproxRate = (demand: number, clientQuota: NonNullable<LimitedRow["quota"]>): string =>
  `about ${formatQuota({ ...clientQuota, limit: roundToTwoDigits(demand) })}`;
