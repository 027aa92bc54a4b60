/** A day of a site, from a log that has less: what it takes of the platform, by the rule for all its requests. */
import { describe, expect, it } from "vitest";
import type { LogEntry } from "../../../cli/logs/entry.ts";
import { dayOf, playDay } from "../../../loadtest/replay/busy-day.ts";
import { parseRules } from "../../../shared/rules/rule.ts";
import { epochMs } from "../../../shared/time.ts";

const DAY = 86_400_000;
/** Two days with 50 clients, of whom each comes four times within a minute. */
const entries: LogEntry[] = Array.from({ length: 400 }, (_, index) => ({
  at: epochMs(20_000 * DAY + Math.floor(index / 200) * DAY + (index % 200) * 100_000 + (index % 4) * 1_000),
  wholeSecond: true,
  client: `192.0.2.${Math.floor((index % 200) / 4)}`,
  request: { method: "GET", target: "/" },
}));

describe("a day made of a log", () => {
  it("has as many requests as wished, in order, and no client comes more often than on one day of the log", () => {
    const day = dayOf(entries, 1_000);
    expect(day).toHaveLength(1_000);
    expect(day.map(({ at }) => at)).toEqual(day.map(({ at }) => at).toSorted((a, b) => a - b));
    expect((day.at(-1)?.at ?? 0) - (day[0]?.at ?? 0)).toBeLessThan(DAY);
    const visits = new Map<string, number>();
    for (const { client } of day) visits.set(client, (visits.get(client) ?? 0) + 1);
    expect(visits.size).toBe(250);
    expect(new Set(visits.values())).toEqual(new Set([4]));
  });

  it("takes calls and rows of owners for each request with threshold = 1, and hardly any without", async () => {
    const day = dayOf(entries, 400);
    const site = { requests: 400, isolates: 3, spread: 1 };
    const { rules } = parseRules(
      [1, 5].map((threshold) => ({ name: `t${threshold}`, limit: 60, window: "1h", threshold })),
    );
    const [asked, quiet] = await Promise.all(rules.map((rule) => playDay(day, rule, site)));
    // Connections and reports are the same for both. With the first rule each client has an account, whose alarm rings once.
    expect((asked?.objectRequests ?? 0) - (quiet?.objectRequests ?? 0)).toBeGreaterThan(400);
    expect((asked?.rowsWritten ?? 0) - (quiet?.rowsWritten ?? 0)).toBeGreaterThan(400);
    expect(quiet?.objectRequests).toBeGreaterThan(0);
  });
});
