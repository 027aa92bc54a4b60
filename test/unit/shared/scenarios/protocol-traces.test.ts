/**
 * One trace for each mechanism of the protocol. Without its mechanism, each test exceeds a limit or rejects a
 * client wrongly. The last two tests record every message, so a change of the protocol shows as a diff of the
 * transcripts. To update them, run `npx vitest run --project unit test/unit/shared/scenarios/protocol-traces.test.ts --update`.
 */
import { describe, expect, it } from "vitest";
import { BLOCK_TTL } from "../../../../shared/isolate/bans/blocks.ts";
import { getAlgorithm } from "../../../../shared/owner/quota/algorithms.ts";
import { durationMs, epochMs } from "../../../../shared/time.ts";
import type { Isolate } from "../../../../simulation/simulator/isolate.ts";
import { CITY_PLACES } from "../../../../simulation/simulator/plan.ts";
import type { Request } from "../../../../simulation/simulator/request.ts";
import { Transcript } from "../../../../simulation/simulator/transcript.ts";
import { World } from "../../../../simulation/simulator/world.ts";
import { seededRandom } from "../../../../simulation/tools/random.ts";
import { readRules } from "../../../../simulation/tools/read-rules.ts";
import { NOW, POLICY } from "../../support/lease-request-fixtures.ts";
import { TestOwner } from "../../support/test-owner.ts";

const PLACES = ["LHR", "NRT"].flatMap((code) => CITY_PLACES.filter((place) => place.code === code));
/** The time in ms after which isolates are connected to their hubs and every message has arrived. */
const SETTLED_MS = 1_000;

/** Creates isolates at one POP, or in London and Tokyo with `far`. */
function createWorld(
  limit: number,
  isolates: number,
  fields: object = {},
  options: { sets?: number; far?: boolean } = {},
) {
  const { sets = 16, far = false } = options;
  const rule = { limit, window: "1m", threshold: 1, align: "clock", algorithm: "fixed-window", ...fields };
  const world = new World({ rules: readRules([rule]), places: PLACES, random: seededRandom(1) });
  const all = Array.from({ length: isolates }, (_, at) =>
    world.createIsolate(far ? at : 0, { table: { sets } }),
  );
  for (const isolate of all) {
    isolate.listen();
  }
  const settle = (ms = SETTLED_MS) => world.runUntil(world.scheduler.now + ms);
  const send = (at: number, cost = 1, client = "ip=c"): Request =>
    (all[at] as Isolate).request({ client, cost, rules: [0] }, () => {});
  settle();
  return { world, isolates: all, settle, send, owner: () => [...world.owners.values()][0] };
}

const admitted = (requests: readonly Request[]) => requests.map(({ decision }) => decision?.admitted);

describe("the mechanisms of the protocol", () => {
  it("write-ahead: an owner that restarts after every reply grants only 2 under a limit of 2", () => {
    const { settle, send, owner } = createWorld(2, 3);
    const requests = [0, 1, 2].map((at) => {
      const request = send(at);
      // The isolate has not yet reported that it allowed the request.
      while (request.decision === undefined) {
        settle(1);
      }
      const instance = owner()?.current;
      if (instance !== undefined) {
        owner()?.end(instance);
      }
      return request;
    });
    expect(admitted(requests)).toEqual([true, true, false]);
  });

  it("write-ahead: an owner that restarts after an isolate's second grant remembers both grants", () => {
    const { settle, send, owner } = createWorld(2, 2);
    const requests = [0, 0].map((at) => {
      const request = send(at);
      settle();
      return request;
    });
    const instance = owner()?.current;
    if (instance !== undefined) {
      owner()?.end(instance);
    }
    requests.push(send(1));
    settle();
    expect(admitted(requests)).toEqual([true, true, false]);
  });

  it("write-ahead: a rejection writes no row", () => {
    const { world, settle, send } = createWorld(1, 2);
    send(0);
    settle();
    const { rowsWritten, asks } = world.tally;
    for (let time = 0; time < 3; time += 1) {
      const denied = send(1);
      settle(BLOCK_TTL);
      expect(denied.decision).toMatchObject({ admitted: false });
    }
    expect(world.tally.asks).toBeGreaterThan(asks);
    expect(world.tally.rowsWritten).toBe(rowsWritten);
  });

  it("retry: a repeated lease request gets the same grant, and is counted once", () => {
    const owner = new TestOwner({ limit: 3 });
    const first = owner.getReply({ want: [1] });
    const again = owner.getReply({ want: [1] }, 5);
    expect([first.credit, again.credit]).toEqual([1, 1]);
    expect(owner.inspect(5).count).toBe(1);
  });

  it("an isolate that evicted a client uses a new source id, and does not get its old grant again", () => {
    const { settle, send, isolates } = createWorld(2, 2, {}, { sets: 1 });
    const requests = [send(0), send(1)];
    settle();
    for (let other = 0; other < 24; other += 1) {
      send(0, 1, `ip=other-${other}`);
    }
    expect(isolates[0]?.clients.table.replacements).toBeGreaterThan(0);
    settle();
    requests.push(send(0));
    settle();
    expect(admitted(requests)).toEqual([true, true, false]);
  });

  it("costs are sent as a list, so a cost of 1 is granted after a cost of 3 that does not fit", () => {
    const owner = new TestOwner({ limit: 4 });
    const { credit, retryMs } = owner.getReply({ want: [2, 3, 1] });
    expect([credit, retryMs.length]).toEqual([3, 1]);
    expect(retryMs[0]).toBeGreaterThan(0);
    const { settle, send } = createWorld(4, 1);
    const requests = [2, 3, 1].map((cost) => send(0, cost));
    settle();
    expect(admitted(requests)).toEqual([true, false, true]);
  });

  it("a grant that arrives after its window has ended does not count in the next window", () => {
    const { world, settle, send } = createWorld(2, 2);
    const end = Math.ceil(world.scheduler.now / 60_000) * 60_000;
    for (const { fromOwner } of world.links) {
      fromOwner.delayMs = 150;
    }
    world.runUntil(end - 100);
    const late = send(0);
    world.runUntil(end + 300);
    expect(late.decision).toMatchObject({ admitted: true });
    for (const { fromOwner } of world.links) {
      fromOwner.delayMs = 0;
    }
    const next = [send(0), send(1), send(1)];
    settle();
    expect(admitted(next).filter((isAllowed) => isAllowed)).toHaveLength(2);
  });

  it("a reply that was sent before a ban and arrives after it does not lift the ban", () => {
    const { world, settle, send, isolates } = createWorld(5, 1);
    send(0);
    settle();
    for (const { fromOwner } of world.links) {
      fromOwner.delayMs = 150;
    }
    send(0);
    settle(20);
    const until = epochMs(world.scheduler.now + 30_000);
    world.command(0, 0, "ip=c", { kind: "block", until }, () => {});
    settle();
    const { decision } = send(0);
    expect(decision).toMatchObject({ admitted: false, how: "blocked" });
    expect(Math.abs((decision?.retryAt ?? 0) - until)).toBeLessThan(200);
    expect(isolates[0]?.waiting.size).toBe(0);
  });

  it("a client stays banned for at most BLOCK_TTL if the announcement of its unblock is lost", () => {
    const { world, settle, send } = createWorld(5, 1);
    const until = epochMs(world.scheduler.now + 50_000);
    world.command(0, 0, "ip=c", { kind: "block", until }, () => {});
    settle();
    expect(send(0).decision).toMatchObject({ how: "blocked" });
    for (const { fromHub } of world.links) {
      fromHub.cut = true;
    }
    world.command(0, 0, "ip=c", { kind: "unblock" }, () => {});
    settle();
    expect(send(0).decision).toMatchObject({ how: "blocked" });
    settle(BLOCK_TTL);
    const again = send(0);
    settle();
    expect(again.decision).toMatchObject({ admitted: true, how: "owner" });
  });

  it("deadline: a request queued behind a slow lease request gets a new deadline with its own lease request", () => {
    const { world, settle, send } = createWorld(5, 1, { deadline: "200ms", on_failure: "closed", lease: 0 });
    for (const { fromOwner } of world.links) {
      fromOwner.delayMs = 150;
    }
    const first = send(0);
    settle(31);
    const behind = send(0);
    settle(210);
    expect(admitted([first, behind])).toEqual([true, undefined]);
    settle();
    expect(behind.decision).toMatchObject({ admitted: true, how: "owner" });
  });

  it("a cost fits at the stated time and not 1 ms earlier, under every algorithm", () => {
    const wrong: string[] = [];
    for (const name of ["fixed-window", "sliding-window", "token-bucket"] as const) {
      for (const lengthMs of [1_000, 1_001, 60_000]) {
        for (let limit = 1; limit <= 12; limit += 1) {
          for (let spent = 1; spent <= 2 * limit; spent += 1) {
            const grid = { lengthMs: durationMs(lengthMs), offsetMs: durationMs(0) };
            const policy = { ...POLICY, algorithm: name, limit, grid };
            const algorithm = getAlgorithm(policy);
            const slots: Parameters<typeof algorithm.add>[0] = [];
            for (let unit = 0; unit < spent; unit += 1) {
              algorithm.add(slots, { at: epochMs(NOW + 7 * unit), cost: 1 }, policy, epochMs(NOW + 7 * unit));
            }
            const now = epochMs(NOW + 7 * spent);
            const countedAt = (at: number) => algorithm.count(slots, [], policy, epochMs(at));
            const at = algorithm.whenAtMost(limit - 1, slots, [], policy, now);
            if (countedAt(at) >= limit) {
              wrong.push(`${name} ${limit} ${spent} ${lengthMs}: full at ${at - now}`);
            }
            if (at > now && countedAt(at - 1) < limit) {
              wrong.push(`${name} ${limit} ${spent} ${lengthMs}: early`);
            }
          }
        }
      }
    }
    expect(wrong).toEqual([]);
  });
});

describe("a transcript", () => {
  it("shows seven requests at one isolate under a limit of 6: local allowance, claim and rejection", async () => {
    const rule = { limit: 6, window: "1m", threshold: 4, lease: "auto", grace: "auto" };
    await expect(recordTranscript(rule, [0, 0, 0, 0, 0, 0, 0])).toMatchFileSnapshot(
      "transcripts/one-isolate.txt",
    );
  });

  it("shows a lease in London being revoked for a request in Tokyo", async () => {
    const rule = { limit: 5, window: "1m", threshold: 1, lease: "auto" };
    await expect(recordTranscript(rule, [0, 0, 1, 1, 1, 1])).toMatchFileSnapshot("transcripts/recall.txt");
  });
});

/** Sends a request every half second to the given isolates, and returns the transcript of all messages. */
function recordTranscript(rule: object, requests: readonly number[]): string {
  const lines: string[] = [];
  const world = new World({
    rules: readRules([{ ...rule, align: "clock", spread: "off" }]),
    places: PLACES,
    random: seededRandom(1),
    // This grants a lease after fewer requests than in production.
    leaseAfter: 0,
  });
  const isolates = PLACES.map((_, place) => world.createIsolate(place));
  for (const isolate of isolates) {
    isolate.listen();
  }
  world.runUntil(world.scheduler.now + SETTLED_MS);
  world.observer = new Transcript(world, (line) => lines.push(line));
  for (const at of requests) {
    isolates[at]?.request({ client: "ip=c", rules: [0], cost: 1 }, () => {});
    world.runUntil(world.scheduler.now + 500);
  }
  return `${lines.join("\n")}\n`;
}
