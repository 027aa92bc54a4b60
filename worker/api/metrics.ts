/** The counters of all regions' hubs, as Prometheus scrapes them. */

import type { Env } from "../../coordinator/env.ts";
import { within } from "../../coordinator/timer.ts";
import { REGIONS, type Region } from "../../shared/places/region.ts";
import type { AccuracyFigures, SignedChange } from "../../shared/telemetry/live.ts";
import { OPENMETRICS_TYPE, openMetrics, type RegionScrape } from "../../shared/telemetry/openmetrics.ts";
import type { DurationMs } from "../../shared/time.ts";
import { durationMs } from "../../shared/time.ts";

/** How long a scrape waits for a hub; Prometheus gives up after 10 s. */
export const METRICS_CALL_MAX: DurationMs = durationMs(4_000);

/** Asks all hubs at once. A hub that is out of reach is said to be so: its counters are missing, and come back whole. */
export async function metrics(
  env: Env,
  accuracy: readonly AccuracyFigures[],
  changes: Promise<readonly SignedChange[] | null>,
): Promise<Response> {
  const regions = await Promise.all(REGIONS.map((region) => scrape(env, region)));
  return new Response(openMetrics(regions, accuracy, (await changes) ?? []), {
    headers: { "Content-Type": OPENMETRICS_TYPE },
  });
}

/** Never rejects. */
export async function scrape({ REGION_HUB }: Pick<Env, "REGION_HUB">, region: Region): Promise<RegionScrape> {
  try {
    const hub = REGION_HUB.getByName(region, { locationHint: region });
    return [region, await within(hub.metrics(), METRICS_CALL_MAX)];
  } catch (error) {
    return [region, undefined, String(error)];
  }
}
