/** A deployment evicts isolates without warning. The client's remaining quota must stay usable. */
import { describe, expect, it } from "vitest";
import { getMaxLeased } from "../../../shared/rules/bounds/lease-limits.ts";
import { durationMs } from "../../../shared/time.ts";
import { drawBelow } from "../../../simulation/tools/random.ts";
import { cases } from "../../length.ts";
import { HOUR, MINUTE, SECOND } from "../support/deployment.ts";
import type { Rule } from "./plain-object/case.ts";
import { type Client, runClient } from "./plain-object/client.ts";

const RUNS = [0, 1, 2].slice(0, cases(3));
const HOURLY = { algorithm: "sliding-window", window: "1h", threshold: 1 } as const;

async function sendSequentially(client: Client, requests: number, isolates = 1): Promise<void> {
  for (let sent = 0; sent < requests; sent += 1) {
    await client.send({ isolate: sent % isolates });
  }
}

describe.each([
  { gapMs: 12, waits: false },
  { gapMs: 100, waits: false },
  { gapMs: 12, waits: true },
])("a client that sends every $gapMs ms (sequentially: $waits)", ({ gapMs, waits }) => {
  it.each([20, 60, 300])(
    "loses at most the maximum lease of %i per minute, and waits for a second",
    async (limit) => {
      const rules: Rule[] = [{ algorithm: "sliding-window", window: "1m", limit, threshold: 4 }];
      for (const isolates of [2, 4]) {
        for (const run of RUNS) {
          await runClient({ rules, isolates }, run, async (client) => {
            const { site, random, exchanges } = client;
            const end = site.now + MINUTE - 2 * SECOND;
            const evictsAfter = 1 + drawBelow(random, limit / 2);
            for (let sent = 0; sent < 2 * limit && site.now < end; sent += 1) {
              if (sent === evictsAfter) {
                await site.advance(500);
                client.evict(0);
              }
              client.start({ isolate: sent < evictsAfter ? 0 : 1 + drawBelow(random, isolates - 1) });
              if (waits) {
                await client.drain();
              }
              await site.advance(gapMs * (0.5 + random()));
            }
            await client.drain();

            const description = JSON.stringify({ isolates, run });
            const lost = Math.min(limit, exchanges.length) - client.allowed.length;
            expect(lost, description).toBeLessThanOrEqual(getMaxLeased(limit, durationMs(MINUTE)));
            // These waited for a revocation that got no reply. Any other wait is shorter.
            const slow = exchanges.filter(({ arrivedAt, decidedAt }) => decidedAt - arrivedAt > 400);
            expect(slow.length, description).toBeLessThanOrEqual(waits ? 1 : SECOND / gapMs);
          });
        }
      }
    },
  );
});

describe.each([10, 20, 100, 1_000])("with a limit of %i per hour", (limit) => {
  /** Evicts each isolate once it has earned a lease. Returns the part of the limit that the client cannot use. */
  const measureLoss = (evictions: number, afterMs: number, run: number): Promise<number> =>
    runClient({ rules: [{ ...HOURLY, limit }], isolates: 1 }, run, async (client) => {
      for (let eviction = 0; eviction < evictions; eviction += 1) {
        await sendSequentially(client, 8);
        await client.site.advance(afterMs);
        client.evict(0);
      }
      while ((await client.send()).isAllowed) {}
      return limit - client.allowed.length;
    });

  it.each([1, 3, 6])(
    "%i evictions right after a request lose at most the maximum lease, and cause no overshoot",
    async (evictions) => {
      for (const run of RUNS) {
        const lost = await measureLoss(evictions, 0, run);
        expect(lost).toBeLessThanOrEqual(getMaxLeased(limit, durationMs(HOUR)));
        expect(lost).toBeGreaterThanOrEqual(0);
      }
    },
  );

  it("three evictions, each a second after a request, lose no quota", async () => {
    for (const run of RUNS) {
      expect(await measureLoss(3, SECOND, run)).toBe(0);
    }
  });
});

describe.each(["sliding-window", "fixed-window"] as const)("under a %s", (algorithm) => {
  const rules: Rule[] = [{ ...HOURLY, algorithm, limit: 100 }];

  // A lease lasts up to a sixteenth of the window, and then counts for one window.
  it("the whole limit is available 1.07 windows after an eviction", () =>
    runClient({ rules, isolates: 2 }, 0, async (client) => {
      await sendSequentially(client, 30);
      client.evict(0);
      await client.site.advance(1.07 * HOUR);
      await sendSequentially(client, 101, 2);
      expect(client.allowed.length).toBe(30 + 100);
    }));

  it.each(RUNS)("evictions cause no overshoot, even if the owner is far away (run %i)", (run) =>
    runClient({ rules, isolates: 4 }, run, async (client) => {
      // The first request creates the owner in Tokyo.
      await client.send({ isolate: 3 });
      for (const afterMs of [0, 20, 200, 700]) {
        for (const isolate of [0, 2]) {
          for (let sent = 0; sent < 4; sent += 1) {
            client.start({ isolate });
          }
          await client.site.advance(afterMs);
          client.evict(isolate);
        }
      }
      await client.drain();

      await sendSequentially(client, 150, 4);
      expect(client.allowed.length).toBeLessThanOrEqual(100);
      expect(client.allowed.length).toBeLessThan(client.exchanges.length);
    }),
  );
});
