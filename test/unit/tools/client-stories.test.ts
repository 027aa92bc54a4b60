/** What one client meets, in virtual time: each test is a story that once ended badly. */
import { expect, it } from "vitest";
import { readRules } from "../../../loadtest/clients/rules.ts";
import type { Isolate } from "../../../loadtest/simulator/isolate.ts";
import { builtInPlaces } from "../../../loadtest/simulator/places.ts";
import { CITY_PLACES } from "../../../loadtest/simulator/plan.ts";
import { Witness } from "../../../loadtest/simulator/witness.ts";
import { World } from "../../../loadtest/simulator/world.ts";
import { seededRandom } from "../../../loadtest/tools/random.ts";
import type { Decision } from "../../../shared/isolate/decision.ts";
import { SET_SIZE } from "../../../shared/isolate/entry.ts";
import type { CommandAction } from "../../../shared/protocol/commands.ts";
import type { LeaseRequest } from "../../../shared/protocol/messages.ts";
import { epochMs } from "../../../shared/time.ts";

const LONDON = CITY_PLACES.filter(({ code }) => code === "LHR");

type Answered = Decision & { readonly waitedMs: number; readonly again: number };

/** One isolate, and what became of each request: when it was answered after how long, and how. */
function london(rules: readonly object[]) {
  const world = new World({ rules: readRules(rules), places: LONDON, random: seededRandom(1) });
  const isolate = world.bear(0);
  isolate.listen();
  world.runUntil(world.agenda.now + 1_000);
  const answers: Answered[] = [];
  const request = (client = "ip=c", cost = 1) => {
    const came = world.agenda.now;
    isolate.request({ client, cost, rules: rules.map((_, index) => index) }, ({ decision }) => {
      if (decision === undefined) throw new Error("no rule was read");
      const { now } = world.agenda;
      answers.push({ waitedMs: now - came, again: decision.retryAt - isolate.now(), ...decision });
    });
  };
  /** So many requests, evenly; then what is under way comes in. */
  const send = (count: number, everyMs: number) => {
    for (let sent = 0; sent < count; sent += 1) {
      request();
      world.runUntil(world.agenda.now + everyMs);
    }
    world.runUntil(world.agenda.now + 1_000);
  };
  return { world, isolate, answers, request, send };
}

const admitted = (answers: readonly Answered[]) => answers.filter((answer) => answer.admitted).length;
const longest = (answers: readonly Answered[]) => Math.max(...answers.map(({ waitedMs }) => waitedMs));

it("an owner is out of reach: no request of a busy client waits longer than a deadline", () => {
  const rule = { limit: 1_000, window: "1m", threshold: 1, deadline: "200ms", on_failure: "local" };
  const { world, answers, send } = london([rule]);
  for (const { toOwner } of world.links) toOwner.cut = true;
  send(600, 3);
  expect(answers).toHaveLength(600);
  expect(longest(answers)).toBeLessThanOrEqual(201);
});

it("a bucket at four times its rate: who finds it empty is denied, and waits for no later drop", () => {
  const rule = { algorithm: "token-bucket", limit: 1_000, window: "1m", burst: 20, threshold: 1 };
  const { answers, send } = london([rule]);
  send(1_000, 15);
  expect(answers).toHaveLength(1_000);
  expect(answers.filter(({ degraded }) => degraded !== undefined)).toEqual([]);
  expect(longest(answers)).toBeLessThan(500);
});

it("the first request too many bars its client, which hears for how long", () => {
  const rule = { limit: 10, window: "1m", threshold: 4, lease: "auto", block_for: "10m" };
  const { answers, send } = london([rule]);
  send(300, 1_000);
  expect(admitted(answers)).toBe(10);
  const first = answers.find((answer) => !answer.admitted);
  expect(first?.again).toBeGreaterThan(599_000);
});

it("a denial under one rule wakes no owner under another that has admitted silently", () => {
  const { world, answers, request } = london([
    { limit: 100, window: "1m", threshold: 50 },
    { limit: 1, window: "1m", threshold: 1 },
  ]);
  for (let client = 0; client < 10; client += 1)
    for (let sent = 0; sent < 2; sent += 1) request(`ip=${client}`);
  world.runUntil(world.agenda.now + 5_000);
  expect(admitted(answers)).toBe(10);
  expect(world.owners.size).toBe(10);
});

it("two requests that need the last of two rules: one gets both, neither keeps what the other needs", () => {
  const rule = { limit: 1, window: "1m", threshold: 1 };
  const longer = { ...rule, window: "2m" };
  for (let client = 0; client < 20; client += 1) {
    const { world, answers, request } = london([rule, longer]);
    const other = world.bear(0);
    other.listen();
    request(`ip=${client}`);
    world.runUntil(world.agenda.now + client / 2);
    let isOther = false;
    other.request({ client: `ip=${client}`, cost: 1, rules: [0, 1] }, ({ decision }) => {
      isOther = decision?.admitted === true;
    });
    world.runUntil(world.agenda.now + 5_000);
    expect(admitted(answers) + Number(isOther)).toBe(1);
  }
});

it("what is left is right after a request that waited, and long after the limit was full", () => {
  const { world, answers, send } = london([{ limit: 5, window: "1m", threshold: 1 }]);
  send(6, 1_000);
  const left = () => answers.map(({ quotas }) => quotas[0]?.remaining);
  expect(left()).toEqual([4, 3, 2, 1, 0, 0]);
  world.runUntil(world.agenda.now + 180_000);
  send(1, 0);
  expect(left().at(-1)).toBe(4);
});

it("a steady client in a fixed window does not ask with every request towards its end", () => {
  const rule = { algorithm: "fixed-window", align: "clock", limit: 600, window: "1m", lease: "auto" };
  const { world, send } = london([{ ...rule, threshold: 4 }]);
  world.runUntil(Math.ceil(world.agenda.now / 60_000) * 60_000);
  send(56, 1_000);
  expect(world.tally.calls).toBeLessThanOrEqual(6);
});

it("a bucket is not full again because its owner was out of reach for longer than a window", () => {
  const rule = { algorithm: "token-bucket", limit: 1, window: "1s", burst: 10, threshold: 1 };
  const { world, answers, request } = london([rule]);
  for (let sent = 0; sent < 10; sent += 1) request();
  while (answers.length < 10) world.step();
  for (const { toOwner } of world.links) toOwner.cut = true;
  world.runUntil(world.agenda.now + 2_500);
  for (const { toOwner } of world.links) toOwner.cut = false;
  world.runUntil(world.agenda.now + 2_500);
  for (let sent = 0; sent < 10; sent += 1) request();
  world.runUntil(world.agenda.now + 1_000);
  expect([admitted(answers), answers.length]).toEqual([15, 20]);
});

/** Somebody gives the client a limit of so much for so long, which is known everywhere a second later; null takes it back. */
function limit({ world }: ReturnType<typeof london>, most: number | null, ms: number): void {
  const until = epochMs(world.agenda.now + ms);
  const action: CommandAction =
    most === null ? { kind: "override", limit: null } : { kind: "override", limit: most, until };
  world.command(0, 0, "ip=c", action, () => {});
  world.runUntil(world.agenda.now + 1_000);
}

it("who is full under a lower limit hears when that ends, and is let in then", () => {
  const story = london([{ limit: 10, window: "1m", threshold: 1 }]);
  limit(story, 2, 20_000);
  story.send(3, 0);
  expect(story.answers.map((answer) => answer.admitted)).toEqual([true, true, false]);
  expect(story.answers[2]?.again).toBeLessThanOrEqual(19_000);
  story.world.runUntil(story.world.agenda.now + 18_000);
  story.send(9, 0);
  expect(admitted(story.answers)).toBe(10);
});

it("a cost above a lower limit is denied while that lasts, and no longer", () => {
  const story = london([{ limit: 10, window: "1m", threshold: 4, lease: "auto" }]);
  const { world, answers, request } = story;
  limit(story, 2, 10_000);
  for (const pauseMs of [10_000, 1_000]) {
    request("ip=c", 3);
    world.runUntil(world.agenda.now + pauseMs);
  }
  expect(answers.map((answer) => answer.admitted)).toEqual([false, true]);
  expect(longest(answers)).toBeLessThan(100);
});

it("a cost that only a higher limit has room for is admitted while that lasts", () => {
  const story = london([{ limit: 2, window: "1m", threshold: 1 }]);
  const { world, answers, request } = story;
  limit(story, 10, 10_000);
  for (const pauseMs of [10_000, 1_000]) {
    request("ip=c", 5);
    world.runUntil(world.agenda.now + pauseMs);
  }
  expect(answers.map((answer) => answer.admitted)).toEqual([true, false]);
});

it("once another limit is taken back, no owner is asked for the first requests in a window any more", () => {
  const story = london([{ limit: 100, window: "1m", threshold: 8 }]);
  story.send(1, 0);
  limit(story, 200, 3_600_000);
  limit(story, null, 0);
  story.world.runUntil(story.world.agenda.now + 180_000);
  const { calls } = story.world.tally;
  story.send(7, 1_000);
  expect([admitted(story.answers), story.world.tally.calls]).toEqual([8, calls]);
});

it("a bucket's debt outlives a lower limit", () => {
  const rule = { algorithm: "token-bucket", limit: 10, window: "1m", threshold: 1 };
  const story = london([rule]);
  story.send(10, 0);
  limit(story, 1, 10_000);
  limit(story, null, 0);
  story.send(5, 0);
  expect(admitted(story.answers)).toBe(10);
});

it("a quiet client whose count was reset by hand, and who is blocked a moment later, is blocked everywhere", () => {
  const { world, answers, send } = london([{ limit: 10, window: "1m", threshold: 8, owners: 1 }]);
  const command = (client: string, action: CommandAction): void => {
    world.command(0, 0, client, action, () => {});
    world.runUntil(world.agenda.now + 1_000);
  };
  command("ip=c", { kind: "reset" });
  // Their owner looks through its rows.
  command("ip=d", { kind: "reset" });
  command("ip=c", { kind: "block", until: epochMs(world.agenda.now + 60_000) });
  send(2, 100);
  expect(admitted(answers)).toBe(0);
});

it("thirty isolates that each admit a few silently stop soon after the limit is used up, though nobody asks", () => {
  const places = builtInPlaces(30);
  const rules = readRules([{ limit: 60, window: "1m", threshold: 4 }]);
  const world = new World({ rules, places, random: seededRandom(3) });
  const isolates = places.map((_, place) => world.bear(place, { table: { sets: 64 } }));
  let admitted = 0;
  for (let sent = 0; sent < 500; sent += 1) {
    for (const isolate of isolates) isolate.listen();
    isolates[(7 * sent) % 30]?.request({ client: "ip=c", rules: [0], cost: 1 }, ({ decision }) => {
      admitted += Number(decision?.admitted);
    });
    world.runUntil(world.agenda.now + 100);
  }
  // Each has admitted three before the first one asks. The guarantee would allow 60 + 29 × 5.
  expect(admitted).toBeGreaterThanOrEqual(90);
  expect(admitted).toBeLessThanOrEqual(125);
});

it("who is barred and asks for more than one unit is told to come when that fits: to come earlier would bar him anew", () => {
  const { world, answers, request, send } = london([
    { limit: 4, window: "10m", threshold: 1, block_for: "1m" },
  ]);
  send(4, 60_000);
  send(1, 0);
  request("ip=c", 3);
  expect(admitted(answers)).toBe(4);
  world.runUntil(world.agenda.now + (answers.at(-1)?.again ?? 0));
  request("ip=c", 3);
  world.runUntil(world.agenda.now + 1_000);
  expect(answers.at(-1)?.admitted).toBe(true);
});

it("the owner of the first of two rules is gone: requests that wait for the second are admitted up to the limit together", () => {
  const rule = { limit: 3, window: "1m", threshold: 1, on_failure: "local" };
  const { world, answers, request } = london([rule, { ...rule, limit: 100 }]);
  const [first] = world.rules;
  world.deathOf = ({ name }) => (name.startsWith(first?.version ?? "") ? "before" : undefined);
  for (let sent = 0; sent < 6; sent += 1) request();
  world.runUntil(world.agenda.now + 5_000);
  expect([admitted(answers), answers.length]).toEqual([3, 6]);
});

it("who is known no more, because strangers pushed him out, gets no silent credit anew while others wait either", () => {
  const { world } = london([{ limit: 5, window: "1m", threshold: 3, grace: 0 }]);
  const [other] = world.isolates;
  const crowded = world.bear(0, { table: { sets: 1 } });
  const asks: LeaseRequest[] = [];
  world.witness = new (class extends Witness {
    override sent(isolate: Isolate, ask: LeaseRequest): void {
      if (isolate === crowded && ask.key === world.hashers[0]?.hash("ip=c")) asks.push(ask);
    }
  })();
  const come = (isolate: Isolate | undefined, client: string, cost: number): void => {
    isolate?.request({ client, cost, rules: [0] }, () => {});
  };
  come(other, "ip=c", 3);
  for (const client of ["ip=c", ...Array.from({ length: 2 * SET_SIZE }, (_, one) => `ip=${one}`)])
    come(crowded, client, 2);
  world.runUntil(world.agenda.now + 1_000);
  expect(asks).toEqual([]);
  // Two are left, as far as his owner knows.
  come(crowded, "ip=c", 3);
  come(crowded, "ip=c", 1);
  world.runUntil(world.agenda.now + 1_000);
  expect(asks).toMatchObject([{ want: [3] }, { spent: 0, want: [1] }]);
});
