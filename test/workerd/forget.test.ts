/** Erasing a client deletes its data in every object, and data that was still in transit does not bring it back. */
import { evictDurableObject, runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { expect, it, onTestFinished, vi } from "vitest";
import type { Report } from "../../plugins/metrics/logic/report.ts";
import { toEpochHour } from "../../plugins/usage/logic/parts.ts";
import type { UsageResultRow } from "../../plugins/usage/logic/usage-query.ts";
import { createLimiter } from "../../presets/library.ts";
import { REGIONS } from "../../shared/places/region.ts";
import { getAuditorName } from "../../shared/rules/ids/owner-name.ts";
import { after, durationMs, epochMs } from "../../shared/time.ts";
import { createRule, freshWorker } from "./fresh-worker.ts";
import { buildReport, RULE } from "./reports.ts";

const [ANN, BOB] = ["00112233445566778899aabbccddeeff", "ffeeddccbbaa99887766554433221100"];

it("a hub erases one client's rejections, manual changes and timeline, and keeps those of other clients", async () => {
  const hub = env.REGION_HUB.getByName("forgetting");
  const since = epochMs(Date.now() - 60_000);
  const createDenial = (hash: string, from = since): NonNullable<Report["denied"]>[number] => ({
    rule: RULE,
    hash,
    label: `key=${hash}`,
    others: [],
    since: from,
    last: epochMs(Date.now()),
    denied: 7,
  });
  const report = (seq: number, ...clients: NonNullable<Report["denied"]>) =>
    hub.report(buildReport(seq, 0, { denied: clients }));
  const listHashes = async (): Promise<readonly string[]> => {
    await evictDurableObject(hub);
    const { episodes } = await hub.history(0);
    return episodes.map(({ hash }) => hash);
  };
  await report(1, createDenial(ANN), createDenial(BOB));
  for (const hash of [ANN, BOB]) {
    await hub.changed({ at: Date.now(), by: "a", what: "block", rule: "login", hash, key: hash });
  }
  expect(await hub.forget([ANN])).toBe(2);
  expect(await hub.forget([ANN])).toBe(0);
  // Isolates resend their counts for as long as the rejections continue.
  await report(2, createDenial(ANN), createDenial(BOB));
  await evictDurableObject(hub);
  await report(3, createDenial(ANN), createDenial(BOB));
  expect(await hub.forget([ANN])).toBe(0);
  expect(await hub.forget([BOB])).toBe(2);
  // Later activity is recorded again.
  await report(4, createDenial(ANN, after(epochMs(Date.now()), durationMs(1))));
  expect(await hub.forget([ANN])).toBe(1);
  expect(await listHashes()).toEqual([]);
});

it("both collectors erase a client's usage, and neither replication nor a late report restores it", async () => {
  const [a, b] = ["a", "b"].map((which) => env.KEY_OWNER.getByName(`usage:${which}:forgetting`));
  if (a === undefined || b === undefined) {
    throw new Error("no collectors");
  }
  const now = toEpochHour(epochMs(Date.now()));
  const part = (seq: number, hour: number) => ({
    source: "isolate",
    seq,
    hour,
    rows: [
      ["ann", 5, 1, "ip=203.0.113.9"],
      ["bob", 2, 0],
    ],
  });
  const parts = [part(1, now - 30), part(2, now - 1)];
  await a.used(JSON.stringify(parts));
  const query = { from: now - 31, to: now + 1, by: "month" } as const;
  const listUsage = async (collector: typeof a): Promise<readonly string[]> => {
    const rows = (await collector.usage(query)).rows as readonly UsageResultRow[];
    // At the start of a month, a client has two rows.
    const sum = (client: string) =>
      rows.reduce((total, [key, , admitted]) => total + (key === client ? admitted : 0), 0);
    return rows.map(([key, , , , label]) => `${key} ${sum(key)} ${label}`);
  };
  expect(await a.forget(["ann"])).toBe(
    new Set([now - 30, now - 1].map((hour) => Math.floor(hour / 24))).size,
  );
  expect(await b.forget(["ann"])).toBe(0);
  // The second collector catches up from the first, and an isolate resends its unacknowledged usage.
  await b.used(JSON.stringify([part(3, now)]));
  await b.used((await a.usageSince('{"usage":{}}')).parts);
  for (const collector of [a, b]) {
    await collector.used(JSON.stringify([...parts, part(3, now)]));
    await evictDurableObject(collector);
    const all = await listUsage(collector);
    expect(new Set(all)).toEqual(new Set(["bob 6 null"]));
    expect(JSON.stringify(await collector.usageSince('{"usage":{}}'))).not.toMatch(/ann|203/);
  }
});

it("an auditor erases nothing for an unknown client", async () => {
  expect(await env.KEY_OWNER.getByName(getAuditorName(RULE)).forget([ANN.slice(0, 16)])).toBe(0);
});

it("hubs erase the reasons of a client's bans that have ended", async () => {
  const ADMIN_TOKEN = "the token of this test";
  const reason = crypto.randomUUID();
  const worker = await freshWorker({ RULES: { test: createRule() }, ADMIN_TOKEN });
  const command = async (route: string, fields = {}) => {
    const response = await worker.fetch(`/_onecount/v1/${route}`, {
      method: "POST",
      headers: { Authorization: `Bearer ${ADMIN_TOKEN}` },
      body: JSON.stringify({ key: "192.0.2.31", ...fields }),
    });
    return response.json();
  };
  const countRowsWithReason = async (): Promise<number> => {
    const hubs = REGIONS.map((region) => env.REGION_HUB.getByName(region));
    const rows = await Promise.all(
      hubs.map((hub) => runInDurableObject(hub, (_, { storage }) => [...storage.kv.list()])),
    );
    return rows.flat().filter((row) => JSON.stringify(row).includes(reason)).length;
  };

  vi.useFakeTimers({ toFake: ["Date"], now: Date.now() - 120_000 });
  onTestFinished(() => void vi.useRealTimers());
  for (const rule of ["*", "test"]) {
    await command("block", { rule, seconds: 60, reason });
  }
  await expect.poll(countRowsWithReason, { timeout: 20_000 }).toBeGreaterThanOrEqual(2 * REGIONS.length);

  vi.useRealTimers();
  expect(await command("forget", { rule: "*" })).toMatchObject({ complete: true });
  await expect.poll(countRowsWithReason, { timeout: 20_000 }).toBe(0);
});

it("limiter.forget erases one rule's counter and credits, and keeps the same key under another rule", async () => {
  const quota = { match: false, limit: 10, window: "month", usage: true } as const;
  const limiter = createLimiter({ rules: { user: quota, team: quota } });
  const id = crypto.randomUUID();
  for (const rule of ["user", "team"] as const) {
    await limiter.topUp(rule, id, 5, { carryOver: true });
    await limiter.limit(rule, id, { cost: 3 });
  }

  expect(await limiter.forget("user", id)).toMatchObject({ complete: true, found: { rules: ["user"] } });
  expect(await limiter.peek("user", id)).toMatchObject({ used: 0, limit: 10 });
  expect(await limiter.peek("team", id)).toMatchObject({ used: 3, limit: 15, credits: 5 });
});
