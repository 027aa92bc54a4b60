/** A deployment whose usage is too large for one report, because the collectors' limits are tiny. */
import { DAY, deploy, HOUR, MINUTE } from "./deployment.ts";
import { ADMIN_TOKEN } from "./requests.ts";

export const CUSTOMERS = 30;
export const DAYS = 4;

const constants = {
  USAGE_RESULT_ROWS_MAX: 25,
  SCANNED_ROWS_MAX: 60,
  PAGE_ROWS: 10,
  STEP_ROWS: 7,
  OVERVIEW_CLIENTS: 3,
};

/** Customer number `n` uses `n` units a day, from 2027-01-01. The last day is not flushed yet. */
export async function deployLargeUsage() {
  const site = await deploy({
    start: "2027-01-01T10:05Z",
    env: { ADMIN_TOKEN, KEY_DISPLAY: "plain" },
    rules: { api: { match: false, limit: 1_000, window: "1m", usage: true } },
    constants,
  });

  async function serve(): Promise<void> {
    const { limiter } = site.startIsolate();
    for (let customer = 1; customer <= CUSTOMERS; customer += 1) {
      await limiter.limit("api", `customer-${customer}`, { cost: customer });
    }
    await site.advance(2 * MINUTE);
  }

  for (let day = 0; day < DAYS; day += 1) {
    await site.advance(day === 0 ? 0 : DAY + HOUR);
    await serve();
  }
  return { site, serve };
}

/** Returns each key's allowed cost. */
export function sumByKey(rows: readonly { readonly key: string; readonly allowed: number }[]): object {
  const sums: Record<string, number> = {};
  for (const { key, allowed } of rows) {
    sums[key] = (sums[key] ?? 0) + allowed;
  }
  return sums;
}

/** The result of `sumByKey` after this many calls of `serve`. */
export const getExpectedSums = (rounds: number = DAYS): object =>
  Object.fromEntries(
    Array.from({ length: CUSTOMERS }, (_, index) => [`key=customer-${index + 1}`, rounds * (index + 1)]),
  );
