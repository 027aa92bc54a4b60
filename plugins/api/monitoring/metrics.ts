/** Serves the counters of all regions' hubs for Prometheus. */

import type { Env } from "../../../platform/env.ts";
import { isFreePlanExhausted, isOverloaded } from "../../../platform/errors.ts";
import { getHub } from "../../../platform/hub.ts";
import { withTimeout } from "../../../platform/timer.ts";
import { REGIONS, type Region } from "../../../shared/places/region.ts";
import type { AttributedRuleChange } from "../../../shared/protocol/manual-change.ts";
import type { DurationMs } from "../../../shared/time.ts";
import { durationMs } from "../../../shared/time.ts";
import { throwIfPluginMissing } from "../../../worker/engine/errors.ts";
import type { AccuracyStats } from "../../accuracy/logic/messages.ts";
import { formatOpenMetrics, OPENMETRICS_TYPE, type RegionScrape } from "../../metrics/logic/openmetrics.ts";
import { type DeployedRule, mergeShedding } from "../../metrics/logic/shedding.ts";

/** How long a scrape waits for a hub; Prometheus gives up after 10 s. */
export const METRICS_CALL_MAX: DurationMs = durationMs(4_000);

/**
 * Queries all hubs in parallel. An unreachable hub is reported as such. Its counters are missing from this
 * scrape, and return with their full values later.
 */
export async function buildMetricsResponse(
  env: Env,
  accuracy: readonly AccuracyStats[],
  changes: Promise<readonly AttributedRuleChange[] | null>,
  rules: readonly DeployedRule[],
): Promise<Response> {
  const regions = await Promise.all(REGIONS.map((region) => scrapeHub(env, region)));
  for (const [, , error] of regions) {
    throwIfPluginMissing(error);
  }
  const periods = regions.flatMap(([, metrics]) => metrics?.shedding ?? []);
  const isShedding = new Map(rules.map(({ name }) => [name, false]));
  for (const [name, { until }] of mergeShedding(periods, rules)) {
    isShedding.set(name, until > Date.now());
  }
  return new Response(formatOpenMetrics(regions, accuracy, (await changes) ?? [], isShedding), {
    headers: { "Content-Type": OPENMETRICS_TYPE },
  });
}

/** Never rejects. */
export async function scrapeHub(env: Pick<Env, "REGION_HUB">, region: Region): Promise<RegionScrape> {
  try {
    const hub = getHub(env, region);
    return [region, await withTimeout(hub.metrics(), METRICS_CALL_MAX)];
  } catch (error) {
    const cause = isFreePlanExhausted(error)
      ? "free-plan"
      : isOverloaded(error)
        ? "overloaded"
        : "unreachable";
    return [region, undefined, String(error), cause];
  }
}
