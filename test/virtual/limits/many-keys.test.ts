/** An exact or fail-closed rule asks its owners, however many keys arrive at once. */
import { describe, expect, it } from "vitest";
import type { LimitResult, RuleDefinition } from "../../../presets/library.ts";
import { type DefaultWorker, deploy, type Isolate } from "../support/deployment.ts";

const ONCE_A_DAY = { match: { path: "/" }, limit: 1, window: "24h" } as const;

const times = <T>(length: number, create: (index: number) => T): T[] =>
  Array.from({ length }, (_, index) => create(index));

function count(outcomes: readonly (string | number)[]): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const outcome of outcomes) {
    counts[outcome] = (counts[outcome] ?? 0) + 1;
  }
  return counts;
}

function getOutcome({ success, source, reason }: LimitResult): string {
  if (reason === "unavailable") {
    return reason;
  }
  return `${success ? "allowed" : "rejected"}${source === "fallback" ? " by fallback" : ""}`;
}

/** Asks about all users at once, in one invocation. */
async function runJob(
  isolate: Isolate<DefaultWorker>,
  users: number,
  cost = 1,
): Promise<Record<string, number>> {
  const results = await isolate.run(({ limiter }) =>
    Promise.all(times(users, (user) => limiter.limit("mail", `user-${user}`, { cost }))),
  );
  return count(results.map(getOutcome));
}

it.each<[string, number, RuleDefinition]>([
  ["an exact, fail-closed rule", 500, { ...ONCE_A_DAY, on_failure: "closed" }],
  ["an exact rule with shared owners", 500, { ...ONCE_A_DAY, owners: 1 }],
  ["a fail-closed rule with a local allowance", 250, { limit: 20, window: "24h", on_failure: "closed" }],
])("a job that runs twice under %s allows each of %i users once", async (_, users, mail) => {
  const site = await deploy({ rules: { mail } });
  site.network.callsPerInvocation = 10_000;
  expect(await runJob(site.startIsolate(), users, Number(mail.limit))).toEqual({ allowed: users });
  expect(await runJob(site.startIsolate(), users, Number(mail.limit))).toEqual({ rejected: users });
});

it("700 IP addresses that arrive at 200 per second get five of ten logins each", async () => {
  const site = await deploy({ rules: { login: { limit: 5, window: "15m" } } });
  const isolates = site.startIsolates(2);
  const allowed: Promise<number>[] = [];
  for (let client = 0; client < 700; client++) {
    const ip = `11.${client & 255}.${client >> 8}.1`;
    const attempts = isolates.map((isolate) => {
      const request = isolate.createRequest("/", { ip });
      return isolate.run(({ limiter }) => Promise.all(times(5, () => limiter.limit("login", request))));
    });
    allowed.push(
      Promise.all(attempts).then((results) => results.flat().filter(({ success }) => success).length),
    );
    await site.advance(5);
  }
  expect(count(await Promise.all(allowed))).toEqual({ 5: 700 });
});

describe("in an isolate that cannot take more waiting requests", () => {
  /** One source can have 16 waiting requests and 80 deferred ones. */
  const constants = { WAITERS_MAX_ALL: 16, BACKLOG_MAX: 100 };

  it.each([
    ["waiter limit", constants],
    ["record limit", { HOT_KEYS_MAX: 16 }],
    ["table size", { SETS: 2 }],
  ])("keys beyond the %s wait their turn", async (_, constants) => {
    const isolate = (await deploy({ rules: { mail: ONCE_A_DAY }, constants })).startIsolate();
    expect(await runJob(isolate, 60)).toEqual({ allowed: 60 });
    expect(await runJob(isolate, 60)).toEqual({ rejected: 60 });
  });

  it("a deferred request counts once under each of its rules, and once in the usage", async () => {
    const rules = { all: { limit: 40, window: "day", usage: true }, mail: ONCE_A_DAY } as const;
    const site = await deploy({ rules, constants });
    const { limiter } = site.startIsolate();
    const results = await Promise.all(times(50, (user) => limiter.limitAll({ all: "all", mail: user })));
    expect(count(results.map(getOutcome))).toEqual({ allowed: 40, rejected: 10 });
    await site.advance(60_000);
    expect(await limiter.usage("all", "all")).toMatchObject({ allowed: 40, rejected: 10 });
  });

  it("on_failure decides deferred requests once their calls have failed", async () => {
    const site = await deploy({ rules: { mail: ONCE_A_DAY }, constants });
    site.network.cut({ to: "owner" });
    expect(await runJob(site.startIsolate(), 60)).toEqual({ "allowed by fallback": 60 });
  });

  it("a deferred request gives up if its turn does not come", async () => {
    const site = await deploy({ rules: { mail: { ...ONCE_A_DAY, deadline: "10s" } }, constants });
    site.network.cut({ to: "owner" });
    expect(await runJob(site.startIsolate(), 60)).toEqual({ "allowed by fallback": 32, unavailable: 28 });
  });

  it.each(["middleware", "call"])(
    "a client of a %s that invents keys gets no free pass, and gets nobody else rejected",
    async (api) => {
      const mail = { ...ONCE_A_DAY, key: ["header:x-key"] } as const;
      const site = await deploy({ rules: { mail }, constants });
      const send = async (isolate: Isolate<DefaultWorker>, ip: string, key: string): Promise<number> => {
        const request = isolate.createRequest("/", { ip, headers: { "x-key": key } });
        if (api === "middleware") {
          return (await isolate.fetch(request)).status;
        }
        const { success, reason } = await isolate.limiter.limit("mail", key, { request });
        return success ? 200 : reason === "unavailable" ? 503 : 429;
      };
      const [flooded, other] = site.startIsolates(2);
      await send(other, "198.51.100.1", "exhausted");
      const flood = times(150, (key) => send(flooded, "198.51.100.1", `invented-${key}`));
      const exhausted = ["198.51.100.1", "192.0.2.1"].map((ip) => send(flooded, ip, "exhausted"));
      const legitimate = times(10, (user) => send(flooded, `203.0.113.${user}`, `user-${user}`));
      expect(count(await Promise.all(flood))).toEqual({ 200: 96, 503: 54 });
      expect(await Promise.all(exhausted)).toEqual([503, 429]);
      expect(count(await Promise.all(legitimate))).toEqual({ 200: 10 });
    },
  );
});

it("new keys that fill an isolate's records do not cost a busy client its lease", async () => {
  const rules = { mail: ONCE_A_DAY, api: { limit: 100, window: "1m", exact: true } } as const;
  const isolate = (await deploy({ rules, constants: { HOT_KEYS_MAX: 16 } })).startIsolate();
  const outcomes: string[] = [];
  for (let sent = 0; sent < 100; sent++) {
    if (sent === 20) {
      await runJob(isolate, 60);
    }
    outcomes.push(
      getOutcome(await isolate.limiter.limit("api", "ann", { request: isolate.createRequest() })),
    );
  }
  expect(count(outcomes)).toEqual({ allowed: 100 });
});
