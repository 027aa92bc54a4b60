/** A deployment that records usage in January 2027, and compares every view of it with what its clients were told. */
import { expect } from "vitest";
import type { UsageReport } from "../../../plugins/usage/report-types.ts";
import { type DefaultWorker, type DeploymentOptions, deploy, MINUTE } from "./deployment.ts";
import { ADMIN_TOKEN, callApi } from "./requests.ts";

export const JANUARY = { from: "2027-01-01", to: "2027-02-01" } as const;

export async function deployUsage(options: DeploymentOptions<DefaultWorker> = {}) {
  const site = await deploy({
    start: "2027-01-02T00:05Z",
    env: { ADMIN_TOKEN, KEY_DISPLAY: "plain" },
    rules: { api: { limit: 1_000, window: "1m", usage: true } },
    ...options,
  });
  const totals: Record<string, { allowed: number; rejected: number }> = {};
  return {
    site,
    /** @param down the collector that is unreachable meanwhile */
    async send(key: string, cost: number, down?: "a" | "b"): Promise<void> {
      const heal = down && site.network.fail({ to: `usage:${down}:api` });
      const { success } = await site.startIsolate().limiter.limit("api", key, { cost });
      totals[key] ??= { allowed: 0, rejected: 0 };
      totals[key][success ? "allowed" : "rejected"] += cost;
      await site.advance(2 * MINUTE);
      heal?.();
    },
    async expectTotals(
      views: readonly ("hour" | "day" | "month" | "period")[] = ["month", "period", "day", "hour"],
    ): Promise<void> {
      await site.advanceTo("2027-02-01T02:00Z");
      const isolate = site.startIsolate();
      for (const [key, total] of Object.entries(totals)) {
        for (const by of views) {
          for (const filter of ["", `&key=${key}`]) {
            const query = new URLSearchParams({ rule: "api", ...JANUARY, by });
            const { usage }: UsageReport = (await callApi(isolate, `/v1/usage?${query}${filter}`)).body;
            const sum = (field: keyof typeof total): number =>
              usage.reduce((all, row) => all + (row.key === `key=${key}` ? row[field] : 0), 0);
            expect({ allowed: sum("allowed"), rejected: sum("rejected") }, `${key} by ${by}`).toEqual(total);
          }
        }
        expect(await isolate.limiter.usage("api", key, JANUARY)).toMatchObject({ ...total, final: true });
      }
    },
  };
}
