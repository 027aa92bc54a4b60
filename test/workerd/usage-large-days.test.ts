/** A day with more clients than a collector handles in one step. */
import { runDurableObjectAlarm, runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { expect, it } from "vitest";
import { Collector } from "../../plugins/usage/collector.ts";
import { fetchOverview, findPage } from "../../plugins/usage/large-reports.ts";
import { HOUR_MS } from "../../plugins/usage/logic/parts.ts";
import type { UsageQuery } from "../../plugins/usage/logic/usage-query.ts";
import { fetchUsageReport } from "../../plugins/usage/report.ts";
import { getNextMonthStart, getPeriodStart } from "../../plugins/usage/utc-periods.ts";

const CLIENTS = 600;
const STEP_ROWS = 100;

it("the alarm finishes a day that was interrupted, and the month, a page and the overview have its usage", async () => {
  const hour = Math.floor(Date.now() / HOUR_MS);
  const from = getPeriodStart(hour - 5 * 24, "month");
  const period = { from, to: Math.min(hour, getNextMonthStart(from)), by: "month" } as const;
  const rows = Array.from({ length: CLIENTS }, (_, client) => [`${1_000 + client}`, 1 + client, 1] as const);
  const stub = env.KEY_OWNER.getByName("usage:a:large");
  const listMonths = () =>
    runInDurableObject(stub, (_object, { storage }) =>
      storage.sql.exec("SELECT DISTINCT month FROM usage_months").toArray(),
    );

  await runInDurableObject(stub, async (_object, { storage }) => {
    const collector = new Collector(storage.sql, undefined, STEP_ROWS);
    collector.ingest([{ source: "a", seq: 1, hour: from, rows }], from);
    collector.flush(hour);
    collector.compact();
    await storage.setAlarm(Date.now() + HOUR_MS);
  });
  expect(await listMonths()).toEqual([{ month: from + 1 }]);

  // The object's own collector starts from the storage, as after a restart.
  for (let alarms = 0; alarms < 3; alarms += 1) {
    await runDurableObjectAlarm(stub);
  }
  expect(await listMonths()).toEqual([{ month: from }]);
  // A report would hide a client that the month lists twice.
  const listed = await runInDurableObject(stub, (_object, { storage }) =>
    new Collector(storage.sql).read(period),
  );
  expect(listed).toHaveLength(CLIENTS);

  const keys = await findPage(env as never, "large", period, "1499");
  const readPage = (query: UsageQuery) => ({ ...query, large: { kind: "page", keys } }) as const;
  const reports = [
    await fetchUsageReport(env as never, "large", period),
    await fetchUsageReport(
      env as never,
      "large",
      period,
      undefined,
      async (query, ask) => (await ask(readPage(query))).rows,
    ),
    await fetchOverview(env as never, "large", period),
  ];
  expect(
    reports.map(({ usage }) => [usage.length, usage.reduce((sum, { rejected }) => sum + rejected, 0)]),
  ).toEqual([
    [CLIENTS, CLIENTS],
    [100, 100],
    [501, CLIENTS],
  ]);
});
