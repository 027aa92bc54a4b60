/** `limiter.attempt`, in one Worker and through `connectLimiter`. */
import { describe, expect, it } from "vitest";
import { createLogin, SETUPS } from "../support/attempts.ts";
import { deploy, MINUTE, type Rules, SECOND } from "../support/deployment.ts";
import type { RequestOptions } from "../support/isolate.ts";

const FAILURES = { match: false, limit: 3, window: "15m", count: "failures" } as const;
const LOGIN: Rules = { ip: { ...FAILURES, block_for: "1h" }, account: { ...FAILURES, limit: 5 } };
const PREFLIGHT = { method: "OPTIONS", headers: { "Access-Control-Request-Method": "POST" } };

const tally = (outcomes: readonly string[]): Record<string, number> =>
  Object.fromEntries(outcomes.map((name) => [name, outcomes.filter((other) => other === name).length]));

const inParallel = async (count: number, run: (index: number) => Promise<string>) =>
  tally(await Promise.all(Array.from({ length: count }, (_, index) => run(index))));

async function inTurn(
  count: number,
  run: (index: number) => Promise<string>,
): Promise<Record<string, number>> {
  const outcomes: string[] = [];
  for (let index = 0; index < count; index += 1) {
    outcomes.push(await run(index));
  }
  return tally(outcomes);
}

describe.each(SETUPS)("%s", (setup) => {
  async function start(rules: Rules = LOGIN) {
    const site = await deploy({ rules, worker: (scope) => createLogin(setup, scope) });
    const isolates = site.startIsolates(4);
    const [isolate] = isolates;
    const send = async (query: string, options?: RequestOptions, index = 0): Promise<string> =>
      (await (isolates[index % 4] ?? isolate).fetch(`/?${query}`, options)).text();
    const call = (keys: object, password = "wrong", ms?: number): Promise<string> =>
      isolate.run(({ logIn }) => logIn(keys, password, undefined, ms));
    return { site, isolate, send, call };
  }

  it("counts wrong passwords and errors, but no right passwords", async () => {
    const { send } = await start();
    expect(await inTurn(10, () => send("password=right"))).toEqual({ in: 10 });
    expect(await inTurn(2, () => send("password=throw"))).toEqual({ threw: 2 });
    expect(await inTurn(2, () => send("password=wrong"))).toEqual({ wrong: 1, blocked: 1 });
    expect(await send("password=right", { ip: "203.0.113.2" })).toBe("in");
  });

  it.each([
    ["successes", { in: 3, limit: 1 }, { wrong: 4 }],
    [undefined, { in: 3, limit: 1 }, { wrong: 3, limit: 1 }],
    [{ status: [401] }, { in: 4 }, { wrong: 3, limit: 1 }],
  ] as const)("follows count = %j", async (count, right, wrong) => {
    const { call } = await start({ account: { ...FAILURES, count } });
    expect(await inTurn(4, () => call({ account: "ann" }, "right"))).toEqual(right);
    expect(await inTurn(4, () => call({ account: "bob" }))).toEqual(wrong);
  });

  it("checks only as many parallel guesses as the account allows, and charges no rejected one", async () => {
    const { send, isolate } = await start();
    const guess = (index: number) => send("email=ann&password=wrong", { ip: `198.51.100.${index}` }, index);
    expect(await inParallel(40, guess)).toEqual({ wrong: 5, limit: 35 });
    expect(await send("email=ann&password=right")).toBe("limit");
    expect((await isolate.limiter.peek("ip", "203.0.113.1")).remaining).toBe(3);
  });

  it("serves all parallel right passwords, without a ban", async () => {
    const { send } = await start();
    expect(await inParallel(12, (index) => send("email=ann&password=right", {}, index))).toEqual({ in: 12 });
    expect(await inTurn(3, () => send("email=ann&password=wrong"))).toEqual({ wrong: 3 });
  });

  it("counts each call of a batch, also in a preflight", async () => {
    const { isolate } = await start({ ip: FAILURES });
    const request = isolate.createRequest("/", PREFLIGHT);
    const batch = await isolate.run(({ logIn }) => inParallel(50, () => logIn({ ip: request }, "wrong")));
    expect(batch).toEqual({ wrong: 3, limit: 47 });
    expect((await isolate.limiter.peek("ip", "203.0.113.1")).remaining).toBe(0);
  });

  it("ignores the rule's match", async () => {
    const { send } = await start({ ip: { ...FAILURES, match: { path: "/login", methods: ["POST"] } } });
    expect(await inTurn(4, () => send("password=wrong"))).toEqual({ wrong: 3, limit: 1 });
  });

  it("shares its counters with limit, peek, reset and block, for each form of a key", async () => {
    const { isolate, call } = await start({ account: FAILURES });
    const request = isolate.createRequest("/", { ip: "2001:db8::1" });
    const { limiter } = isolate;
    const pairs = [
      ["ann", "ann"],
      [7, "7"],
      ["", ""],
      [request, "2001:db8::2"],
      ["2001:db8:1::1", "2001:db8:1::2"],
      [
        [request, "bob"],
        [request, "bob"],
      ],
    ] as const;
    for (const [key, same] of pairs) {
      expect(await call({ account: { key, cost: 2 } })).toBe("wrong");
      expect((await limiter.peek("account", same)).remaining).toBe(1);
      await limiter.limit("account", same);
      expect(await call({ account: key }, "right")).toBe("limit");
      await limiter.reset("account", same);
      expect(await call({ account: key }, "right")).toBe("in");
      await limiter.block("account", same, "1h");
      expect(await call({ account: key }, "right")).toBe("blocked");
    }
  });

  it("shares its counters with a middleware that has a key function", async () => {
    const { isolate, send } = await start({ ip: { ...FAILURES, limit: 4 }, account: FAILURES });
    const guess = () =>
      isolate.run(({ limiter }, ctx) => {
        const options = { rules: { account: { key: () => "ann" } } };
        const check = limiter.protect(() => new Response(null, { status: 401 }), ["ip", "account"], options);
        return check.fetch(isolate.createRequest("/") as never, isolate.env as never, ctx);
      });
    await guess();
    await guess();
    expect(await inTurn(2, () => send("email=ann&password=wrong"))).toEqual({ wrong: 1, limit: 1 });
    expect(await inTurn(2, () => send("email=bob&password=wrong"))).toEqual({ wrong: 1, limit: 1 });
  });

  it("holds a slot while the work runs, however it ends", async () => {
    const { site, call } = await start({
      job: { match: false, algorithm: "concurrent", limit: 1, hold_max: "1h" },
    });
    for (const [password, outcome] of [
      ["right", "in"],
      ["wrong", "wrong"],
      ["throw", "threw"],
    ]) {
      const running = call({ job: "ann" }, password, 5 * MINUTE);
      await site.advance(4 * MINUTE);
      expect(await call({ job: "ann" })).toBe("limit");
      expect(await running).toBe(outcome);
    }
    expect(await call({ job: "ann" }, "right")).toBe("in");
  });

  it("keeps the reservations of slow checks, and charges only their failures", async () => {
    const { site, send } = await start({ ip: FAILURES });
    const slow = inParallel(3, (index) =>
      send(`password=${index ? "right" : "wrong"}&ms=${5 * MINUTE}`, {}, index),
    );
    await site.advance(4 * MINUTE);
    expect(await send("password=wrong", {}, 3)).toBe("limit");
    expect(await slow).toEqual({ wrong: 1, in: 2 });
    await site.advance(SECOND);
    expect(await inTurn(3, () => send("password=wrong"))).toEqual({ wrong: 2, limit: 1 });
  });

  it.each([
    ["failures", "wrong", 2 * SECOND, 2],
    ["failures", "right", 2 * SECOND, 3],
    // Cloudflare cancels this check, so its outcome is unknown.
    ["failures", "right", MINUTE, 2],
    ["successes", "wrong", 2 * SECOND, 3],
    // The disconnect may have caused the error.
    ["successes", "throw", 2 * SECOND, 2],
  ] as const)(
    "under %s, a disconnect during a check (%s, %i ms) leaves %i",
    async (count, password, ms, remaining) => {
      const { site, isolate, send } = await start({ ip: { ...FAILURES, count } });
      const client = new AbortController();
      const sent = send(`password=${password}&ms=${ms}`, { signal: client.signal }).catch(() => "left");
      await site.advance(1.5 * SECOND);
      client.abort();
      expect(await sent).toBe("left");
      await site.advance(40 * SECOND);
      expect((await isolate.limiter.peek("ip", "203.0.113.1")).remaining).toBe(remaining);
    },
  );

  it("does not run the work of a client that has disconnected while it waited", async () => {
    const { site, isolate, send } = await start({ ip: { ...FAILURES, limit: 1 } });
    const running = send(`password=right&ms=${4 * SECOND}`);
    await site.advance(SECOND);
    const client = new AbortController();
    const waiting = send("password=wrong", { signal: client.signal }).catch(() => "left");
    await site.advance(2 * SECOND);
    client.abort();
    expect(await Promise.all([running, waiting])).toEqual(["in", "left"]);
    await site.advance(10 * SECOND);
    expect(isolate.worker.checks.started).toBe(1);
  });

  it("follows on_failure in an outage", async () => {
    const { site, call } = await start({ open: FAILURES, closed: { ...FAILURES, on_failure: "closed" } });
    site.network.cut({ to: "owner" });
    expect(await call({ closed: "ann" }, "right")).toBe("unavailable");
    expect(await inTurn(4, () => call({ open: "ann" }))).toEqual({ wrong: 3, limit: 1 });
  });

  it.each([
    [{ ip: "ann", acount: "ann" }, {}, /unknown rule "acount"; the rules are ip, account/],
    [{ ip: undefined }, {}, /^keys: expected/],
    [{ ip: null }, {}, /^key: expected a string, a number or a Request/],
    [{ ip: { key: "ann", cots: 2 } }, {}, /"cots"/],
    [{ ip: "ann" }, { failed: undefined }, /^failed: expected a function/],
    [{ ip: "ann" }, { failedWith: true }, /^failedWith: expected a function/],
    [{ ip: "ann" }, { window: "1h" }, /^options: expected one of failed, failedWith, request/],
    [{ ip: "ann" }, { request: "/" }, /^request: expected a Request/],
  ])("throws for %j and %j before the work runs", async (keys, options, message) => {
    const { isolate } = await start();
    let runs = 0;
    const attempt = isolate.limiter.attempt(keys as never, () => (runs += 1), {
      failed: () => true,
      ...options,
    } as never);
    await expect(attempt).rejects.toMatchObject({
      code: "invalid-argument",
      message: expect.stringMatching(message),
    });
    expect(runs).toBe(0);
  });

  it("awaits failed, and takes its error for a failure", async () => {
    const { isolate } = await start({ account: FAILURES });
    const { limiter } = isolate;
    const result = await limiter.attempt({ account: "ann" }, () => 7, { failed: async () => false });
    expect(result).toStrictEqual({ value: 7, rejection: undefined });
    const failed = () => Promise.reject(new Error("bug"));
    await expect(limiter.attempt({ account: "ann" }, () => 7, { failed })).rejects.toThrow("bug");
    expect((await limiter.peek("account", "ann")).remaining).toBe(2);
  });

  describe("with failedWith", () => {
    const fail = (error: Error) => () => Promise.reject(error);
    const options = {
      failed: () => false,
      failedWith: async (error: unknown) => error instanceof RangeError,
    };

    it.each([
      ["failures", 3, 2],
      [{ status: ["4xx", "5xx"] }, 3, 2],
      ["successes", 3, 3],
      [undefined, 2, 1],
    ] as const)("count = %j leaves %i after another error, and then %i", async (count, other, failure) => {
      const { limiter } = (await start({ account: { ...FAILURES, count } })).isolate;
      for (const [error, remaining] of [
        [new TypeError("database"), other],
        [new RangeError("password"), failure],
      ] as const) {
        await expect(limiter.attempt({ account: "ann" }, fail(error), options)).rejects.toBe(error);
        expect((await limiter.peek("account", "ann")).remaining).toBe(remaining);
      }
    });

    it("an error of failed or of failedWith is a failure", async () => {
      const { limiter } = (await start({ account: FAILURES })).isolate;
      const bug = fail(new TypeError("bug"));
      const attempts = [
        () => limiter.attempt({ account: "ann" }, () => 7, { ...options, failed: bug }),
        () =>
          limiter.attempt({ account: "ann" }, fail(new Error("database")), { ...options, failedWith: bug }),
      ];
      for (const attempt of attempts) {
        await expect(attempt()).rejects.toThrow("bug");
      }
      expect((await limiter.peek("account", "ann")).remaining).toBe(1);
    });

    it.each([
      [false, 3],
      [true, 2],
    ])("if the client has disconnected (%s), another error leaves %i", async (disconnects, remaining) => {
      const { site, isolate, send } = await start({ ip: FAILURES });
      const client = new AbortController();
      const sent = send(`password=outage&ms=${2 * SECOND}`, { signal: client.signal }).catch(() => "left");
      await site.advance(1.5 * SECOND);
      if (disconnects) {
        client.abort();
      }
      expect(await sent).toBe(disconnects ? "left" : "threw");
      await site.advance(40 * SECOND);
      expect((await isolate.limiter.peek("ip", "203.0.113.1")).remaining).toBe(remaining);
    });
  });

  it("reports a rule under which it can never count", async () => {
    const forbidden = { ...FAILURES, count: { status: [403] } };
    const marked = { ...FAILURES, count: { headers: { "x-login": "failed" } } };
    const { site, call } = await start({ account: FAILURES, forbidden, marked });
    await inTurn(2, () => call({ account: "ann", forbidden: "ann", marked: "ann" }));
    const problem = expect.stringContaining("never counted");
    expect(site.logs("ineffective-call")).toMatchObject([
      { rule: "forbidden", problem },
      { rule: "marked", problem },
    ]);
  });

  it("without a request, ends its background work as soon as limit does", async () => {
    const { site } = await start({ account: { ...FAILURES, limit: 1_000 } });
    const [first, second] = [site.startIsolate(), site.startIsolate()];
    await first.limiter.limit("account", "ann");
    const ofLimit = await first.drain();
    await second.limiter.attempt({ account: "bob" }, () => 0, { failed: () => true });
    expect(await second.drain()).toBeLessThanOrEqual(ofLimit + SECOND);
    expect(second.cancelledInvocations).toBe(0);
  });

  it("neither throws for a huge key nor lets it pass", async () => {
    const { call } = await start({ account: { ...FAILURES, limit: 1 } });
    const keys = { account: "a".repeat(4_100_000) };
    const expected = setup === "service" ? { "too-large": 2 } : { wrong: 1, limit: 1 };
    expect(await inTurn(2, () => call(keys))).toEqual(expected);
  });
});
