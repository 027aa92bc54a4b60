/** The HTTP API, with collectors whose tables the benchmark can fill. */
import type { Env } from "../../../platform/env.ts";
import type { KeyOwnerMethods } from "../../../platform/object-methods.ts";
import { api } from "../../../plugins/api/index.ts";
import { Collector } from "../../../plugins/usage/collector.ts";
import { COLLECTORS, getCollectorName } from "../../../plugins/usage/logic/collectors.ts";
import { HOUR_MS, type UsagePart } from "../../../plugins/usage/logic/parts.ts";
import { getPeriodStart } from "../../../plugins/usage/utc-periods.ts";
import { createLimiter } from "../../../presets/library.ts";
import { KeyOwner } from "../../../presets/objects.ts";

/** Some of a day's clients. Client number `i` uses `1 + i % 97` units in each of its hours. */
export interface Batch {
  readonly day: number;
  readonly first: number;
  readonly count: number;
  /** The number of all clients. Their keys are spread evenly, like hashes. */
  readonly clients: number;
  readonly hours: number;
}

const getKeyDistance = (clients: number): number => Math.floor(2 ** 32 / clients);

export class FilledOwner extends KeyOwner {
  /** Writes rows as a flush does. */
  fill({ day, first, count, clients, hours }: Batch): void {
    const { sql } = this.ctx.storage;
    // This creates the tables.
    new Collector(sql).hasJournal;
    const text = JSON.stringify({ ...Array.from({ length: hours }, () => ["N", 0, []]) });
    sql.exec(
      `WITH RECURSIVE n(i) AS (SELECT CAST(?1 AS INTEGER) UNION ALL SELECT i + 1 FROM n WHERE i + 1 < ?1 + ?2) INSERT INTO usage
       SELECT ?3, printf('%08x%08x', i * ?4, i), 'key=customer-' || i, ?5 * (1 + i % 97), 0, replace(?6, '"N"', 1 + i % 97) FROM n`,
      ...[first, count, day, getKeyDistance(clients), hours, text],
    );
  }

  readFirstUnsummedDay(): number {
    const [row] = this.ctx.storage.sql.exec("SELECT value FROM usage_state WHERE name = 'summed'");
    return Number(row?.value ?? 0);
  }
}

/** Returns a part in which the clients use one more unit. Consecutive clients are far apart in the table. */
function createPart({ first, count, clients }: Batch): UsagePart {
  const toHex = (value: number): string => value.toString(16).padStart(8, "0");
  const rows = Array.from({ length: count }, (_, index) => {
    const client = ((first + index) * 7_919) % clients;
    return [toHex(client * getKeyDistance(clients)) + toHex(client), 1, 0, `key=customer-${client}`] as const;
  });
  return { source: `source-${first}`, seq: 1, hour: Math.floor(Date.now() / HOUR_MS), rows, hasSplit: true };
}

const limiter = createLimiter({
  rules: { api: { match: false, limit: 1_000, window: "1m", usage: true } },
  plugins: [api],
});

type CollectorStub = Pick<FilledOwner, "fill" | "readFirstUnsummedDay"> &
  Pick<KeyOwnerMethods, "used" | "usage">;

const ACTIONS: Readonly<Record<string, (collector: CollectorStub, batch: Batch) => unknown>> = {
  "/fill": (collector, batch) => collector.fill(batch),
  "/deliver": (collector, batch) => collector.used(JSON.stringify([createPart(batch)])),
  "/summed": (collector) => collector.readFirstUnsummedDay(),
  async "/month"(collector) {
    const hour = Math.floor(Date.now() / HOUR_MS);
    const { rows } = await collector.usage({
      from: getPeriodStart(hour, "month"),
      to: hour + 1,
      by: "month",
    });
    return rows === null ? "refused" : `${rows.length} rows`;
  },
};

const handler = limiter.protect(() => new Response());

export default {
  async fetch(request, env, ctx): Promise<Response> {
    const { pathname } = new URL(request.url);
    if (pathname === "/ping") {
      return new Response("pong");
    }
    const action = ACTIONS[pathname];
    if (action === undefined) {
      return handler.fetch(request, env, ctx);
    }

    const batch: Batch = await request.json();
    const results: unknown[] = [];
    for (const id of COLLECTORS) {
      const collector = env.KEY_OWNER.getByName(getCollectorName("api", id)) as object as CollectorStub;
      results.push(await action(collector, batch));
      // A ping can now tell the steps of the two collectors apart.
      await scheduler.wait(50);
    }
    return Response.json(results);
  },
} satisfies ExportedHandler<Env>;
