/** The memory of all hubs, each of which has that of its own region. */
import type { Env } from "../../coordinator/env.ts";
import { within } from "../../coordinator/timer.ts";
import { REGIONS } from "../../shared/places/region.ts";
import { quote } from "../../shared/quote.ts";
import type { DurationMs } from "../../shared/time.ts";
import { durationMs } from "../../shared/time.ts";
import { BadRequest } from "./limit-request.ts";

/** A hub that does not answer in time is left out. */
export const HISTORY_CALL_MAX: DurationMs = durationMs(3_000);

/** `?from=` asks for all that happened since then, with `rule` of one rule, and `?at=` for one minute or hour. */
export async function history({ REGION_HUB }: Env, query: Readonly<Record<string, unknown>>) {
  const { from = "0", at, rule } = query;
  const time = Number(at ?? from);
  if (!/^\d+$/.test(String(at ?? from)) || !Number.isSafeInteger(time))
    throw new BadRequest(`the query: found ${quote(at ?? from)}; allowed is Unix time in milliseconds`);
  const told = REGIONS.map(async (region) => {
    const hub = REGION_HUB.getByName(region, { locationHint: region });
    const call: Promise<unknown> =
      at === undefined ? hub.history(time, rule as string | undefined) : hub.moment(time);
    return [region, await within(call, HISTORY_CALL_MAX).catch(() => undefined)] as const;
  });
  // JSON leaves out a region that is `undefined`.
  return { regions: Object.fromEntries(await Promise.all(told)) };
}
