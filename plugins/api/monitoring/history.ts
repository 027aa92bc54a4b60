/** Fetches the history from all hubs. Each hub stores the history of its own region. */

import type { Env } from "../../../platform/env.ts";
import { getHub } from "../../../platform/hub.ts";
import { withTimeout } from "../../../platform/timer.ts";
import { REGIONS } from "../../../shared/places/region.ts";
import type { DurationMs } from "../../../shared/time.ts";
import { durationMs } from "../../../shared/time.ts";
import { throwIfPluginMissing } from "../../../worker/engine/errors.ts";
import { parseHistoryQuery } from "../http/query-schemas.ts";

/** A hub that does not reply within this time is omitted. */
export const HISTORY_CALL_MAX: DurationMs = durationMs(3_000);

/**
 * `?from=` returns all events since that time, optionally for one `rule`. `?at=` returns the details of one
 * minute or hour.
 */
export async function fetchHistory(env: Env, query: Readonly<Record<string, unknown>>) {
  const { from = 0, at, rule } = parseHistoryQuery(query);
  const replies = REGIONS.map(async (region) => {
    const hub = getHub(env, region);
    const call: Promise<unknown> = at === undefined ? hub.history(from, rule) : hub.moment(at);
    return [region, await withTimeout(call, HISTORY_CALL_MAX).catch(throwIfPluginMissing)] as const;
  });
  // JSON leaves out a region that is `undefined`.
  return { regions: Object.fromEntries(await Promise.all(replies)) };
}
