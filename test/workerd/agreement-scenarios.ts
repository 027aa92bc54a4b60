/**
 * Scenarios that run in workerd and on the virtual platform with the same expectations, so that the two cannot drift
 * apart. Each waits only for events.
 */
import { expect } from "vitest";
import type { Env } from "../../platform/env.ts";
import { encodeReport } from "../../plugins/accuracy/logic/report.ts";
import { toEpochHour } from "../../plugins/usage/logic/parts.ts";
import type { createLimiter, RuleDefinition } from "../../presets/library.ts";
import { encodeAnnouncements } from "../../shared/protocol/announcements.ts";
import { getAuditorName } from "../../shared/rules/ids/owner-name.ts";
import { durationMs, epochMs } from "../../shared/time.ts";
import { connect, decodeFeedFrame } from "./black-box.ts";

export interface Runtime {
  readonly createLimiter: typeof createLimiter;
  readonly env: Pick<Env, "KEY_OWNER" | "REGION_HUB" | "KEY_SECRET">;
  now(): number;
  /** Resets an object, as `ctx.abort()` does. */
  reset(binding: "KEY_OWNER" | "REGION_HUB", name: string): Promise<void>;
}

interface OwnerCall {
  readonly owner: string;
  readonly reply: Promise<unknown>;
}

/** Creates a limiter with its own state, and the rule `api`. `nextCommand` resolves once an owner has a command. */
function startLimiter({ createLimiter, env }: Runtime, fields: object) {
  let onCommand = (_call: OwnerCall): void => {};
  const getByName = (owner: string) => {
    const stub = env.KEY_OWNER.getByName(owner);
    return {
      ask: (frame: Uint8Array) => stub.ask(frame),
      command(frame: Uint8Array) {
        const reply = Promise.resolve(stub.command(frame));
        const notify = onCommand;
        // The calls of one stub arrive in order.
        stub.inspect().then(
          () => notify({ owner, reply }),
          () => {},
        );
        return reply;
      },
    };
  };
  // In workerd, a busy machine would exceed the default deadline.
  const api = {
    limit: 1,
    window: "1h",
    threshold: 1,
    lease: 0,
    deadline: "10s",
    ...fields,
  } as RuleDefinition;
  const bindings = { ...env, KEY_OWNER: { getByName } };
  const nextCommand = () => new Promise<OwnerCall>((resolve) => (onCommand = resolve));
  return { limiter: createLimiter({ rules: { api }, env: bindings }), bindings, nextCommand };
}

const getError = (call: PromiseLike<unknown>): PromiseLike<unknown> =>
  call.then(
    () => undefined,
    (error) => error,
  );

export const SCENARIOS: Readonly<Record<string, (runtime: Runtime) => Promise<void>>> = {
  async "quota that running requests have reserved is not taken for spent by an owner that has lost its memory"(
    runtime,
  ) {
    const cost = { by: "response-header:x-tokens", hold: 8_000, max: 8_000 };
    const rule = { limit: 20_000, window: "30d", cost };
    const [first, second] = [startLimiter(runtime, rule), startLimiter(runtime, rule)];
    const send = ({ limiter }: typeof first, work: () => Promise<void>) =>
      limiter
        .protect(
          (_: Request) => work().then(() => new Response(null, { headers: { "x-tokens": "500" } })),
          "api",
          {
            key: () => "running",
          },
        )
        .fetch(new Request("https://site.example/"));
    let finish = (): void => {};
    const finished = new Promise<void>((resolve) => (finish = resolve));
    const running: Promise<Response>[] = [];
    while (running.length < 2) {
      await new Promise<void>((onStart) =>
        running.push(
          send(first, async () => {
            onStart();
            await finished;
          }),
        ),
      );
    }
    const [{ owner }] = await Promise.all([first.nextCommand(), first.limiter.peek("api", "running")]);
    await runtime.reset("KEY_OWNER", owner);
    const { status, headers } = await send(second, async () => {});
    finish();
    await Promise.all(running);
    expect([status, headers.get("Retry-After")]).toEqual([429, "1"]);
  },

  async "concurrent calls of two limiters share one counter, which survives a reset and serves a higher plan"(
    runtime,
  ) {
    const rule = { limit: 3, limits: { by: "code", pro: 5 } };
    const [first, second] = [startLimiter(runtime, rule), startLimiter(runtime, rule)];
    const results = await Promise.all(
      [first, second, first, second, first].map(({ limiter }) => limiter.limit("api", "ann")),
    );
    expect(results.filter(({ success }) => success)).toHaveLength(3);
    const [{ owner }] = await Promise.all([first.nextCommand(), first.limiter.peek("api", "ann")]);
    await runtime.reset("KEY_OWNER", owner);
    const { limiter } = startLimiter(runtime, rule);
    expect(await limiter.limit("api", "ann", { plan: "pro" })).toMatchObject({ success: true, remaining: 1 });
  },

  async "a queued request is served once a reservation is canceled"(runtime) {
    const { limiter, bindings, nextCommand } = startLimiter(runtime, {
      limit: 1,
      algorithm: "token-bucket",
      over: "wait",
      wait_max: "25s",
    });
    const app = limiter.protect(() => new Response("ok"), "api", { key: () => "ann" });
    const reservation = await limiter.reserve("api", "ann");
    const queued = nextCommand();
    const response = app.fetch(
      new Request("https://site.example/"),
      bindings as never,
      { waitUntil() {} } as never,
    );
    await queued;
    await reservation.cancel();
    expect(await (await response).text()).toBe("ok");
  },

  async "a reset fails a pending call with durableObjectReset"(runtime) {
    const { limiter, nextCommand } = startLimiter(runtime, { limit: 1 });
    const reservation = await limiter.reserve("api", "ann");
    const queued = nextCommand();
    const waiting = getError(limiter.reserve("api", "ann", { wait: "25s" }));
    const { owner, reply } = await queued;
    await runtime.reset("KEY_OWNER", owner);
    const error = await getError(reply);
    expect(error).toHaveProperty("durableObjectReset", true);
    expect(error).not.toHaveProperty("retryable");
    await reservation.cancel();
    await waiting;
  },

  async "a stub stays broken after a reset between its calls"({ env, reset }) {
    const stub = env.KEY_OWNER.getByName("agreement-stub");
    await stub.inspect();
    await reset("KEY_OWNER", "agreement-stub");
    expect(await getError(stub.inspect())).toBeDefined();
  },

  async "credits that precede the first request pay for it"(runtime) {
    const { limiter } = startLimiter(runtime, { window: "month", key: ["header:x-first-purchase"] });
    await limiter.topUp("api", "k1", 10, { carryOver: true, idempotencyKey: "payment" });
    expect(await limiter.reserve("api", "k1", { cost: 11 })).toMatchObject({ success: true, remaining: 0 });
  },

  async "removing a missing override keeps the limit from code"(runtime) {
    const { limiter } = startLimiter(runtime, { window: "month", key: ["header:x-no-override"] });
    await limiter.limit("api", "ann", { limit: 7 });
    await limiter.removeOverride("api", "ann");
    expect(await limiter.topUp("api", "ann", 1)).toMatchObject({ remaining: 7 });
  },

  async "a path pattern does not match the digits of an escape"(runtime) {
    const { limiter, bindings } = startLimiter(runtime, { limit: 0, match: { path: "/*0" } });
    const app = limiter.protect(() => new Response("ok"), { key: () => "ann" });
    const getStatus = async (path: string) => {
      const request = new Request(`https://site.example${path}`);
      return (await app.fetch(request as never, bindings as never, { waitUntil() {} } as never)).status;
    };
    expect([await getStatus("/%C2%B0"), await getStatus("/%C2%B00")]).toEqual([200, 429]);
  },

  async "during an outage, a rejection ends with the fixed window"({ createLimiter, env }) {
    const getByName = () => ({ ask: () => Promise.reject(new Error("unreachable")) });
    const limiter = createLimiter({
      rules: { api: { limit: 1, window: "24h", algorithm: "fixed-window", align: "clock" } },
      env: { ...env, KEY_OWNER: { getByName } },
    });
    // One of three calls is rejected, even if midnight falls between them.
    const limit = () => limiter.limit("api", "ann");
    const results = [await limit(), await limit(), await limit()];
    const reset = results.find(({ success }) => !success)?.reset;
    expect(reset && new Date(reset).toISOString().slice(11)).toBe("00:00:00.000Z");
  },

  async "a browser is served under its plan, although the lookup fails"(runtime) {
    const { limiter, bindings } = startLimiter(runtime, { window: "month", limits: { by: "code", pro: 4 } });
    await limiter.limit("api", "browser", { plan: "pro" });
    const plan = () => Promise.reject(new Error("database"));
    const app = limiter.protect(() => new Response("ok"), "api", { key: () => "browser", plan });
    const send = async (init: RequestInit) =>
      (
        await app.fetch(
          new Request("https://site.example/", init) as never,
          bindings as never,
          { waitUntil() {} } as never,
        )
      ).status;
    const preflight = { method: "OPTIONS", headers: { "Access-Control-Request-Method": "GET" } };
    for (const status of [200, 200, 200, 429]) {
      expect([await send(preflight), await send({})]).toEqual([200, status]);
    }
  },

  async "a waiting reservation is rejected when its request is aborted"(runtime) {
    const { limiter, nextCommand } = startLimiter(runtime, { limit: 1 });
    await limiter.reserve("api", "aborted");
    const connection = new AbortController();
    const request = new Request("https://site.example/", { signal: connection.signal });
    const queued = nextCommand();
    const waiting = limiter.reserve("api", "aborted", { wait: "10m", request });
    await queued;
    connection.abort();
    expect((await waiting).success).toBe(false);
  },

  async "an error that an object throws arrives as remote"({ env }) {
    const error = await getError(env.REGION_HUB.getByName("agreement").listEntries(undefined as never));
    expect(error).toMatchObject({ name: "TypeError", remote: true });
  },

  async "a hub's socket delivers frames in order, and closes with the hub's code or at a reset"({
    env,
    reset,
  }) {
    const hub = env.REGION_HUB.getByName("agreement-sockets");
    const open = async () => {
      const { socket, next } = await connect(hub, "/watch?schema=3", decodeFeedFrame);
      return {
        socket,
        next,
        closed: new Promise((resolve) => socket.addEventListener("close", ({ code }) => resolve(code))),
      };
    };
    const [first, second] = [await open(), await open()];
    const claim = { key: "a".repeat(32), ruleVersion: "0".repeat(16), epoch: 1, version: 1, recall: [] };
    await hub.announce(encodeAnnouncements([{ ...claim, claimedMs: durationMs(600_000) }]));
    expect([await first.next(), await first.next()]).toMatchObject([
      { news: [] },
      { news: [{ key: claim.key }] },
    ]);
    first.socket.send("invalid");
    expect(await first.closed).toBe(1008);
    await reset("REGION_HUB", "agreement-sockets");
    expect(await second.closed).toBe(1006);
  },

  async "a collector's tables survive a reset, and count repeated usage once"({ env, now, reset }) {
    const name = "usage:a:agreement";
    const hour = toEpochHour(epochMs(now()));
    for (const seq of [1, 1, 2]) {
      await env.KEY_OWNER.getByName(name).used(
        JSON.stringify([{ source: "a", seq, hour, rows: [["0a", 7, 1]] }]),
      );
      await reset("KEY_OWNER", name);
    }
    const { rows } = await env.KEY_OWNER.getByName(name).usage({ from: hour, to: hour + 1, by: "hour" });
    expect(rows).toEqual([["0a", hour, 14, 2, null, undefined]]);
  },

  async "an auditor's rows survive a reset"({ env, reset }) {
    const grid = { lengthMs: durationMs(60_000), offsetMs: durationMs(0) };
    const rule = {
      version: "a".repeat(16),
      name: "api",
      algorithm: "fixed-window",
      limit: 9,
      threshold: 4,
      grid,
    } as const;
    const name = getAuditorName(rule.version);
    expect(await env.KEY_OWNER.getByName(name).accuracy()).toBeNull();
    await env.KEY_OWNER.getByName(name).observe(
      encodeReport({ source: "a", seq: 1, rule, stepMs: durationMs(1_000), windows: [] }),
    );
    await reset("KEY_OWNER", name);
    expect(await env.KEY_OWNER.getByName(name).accuracy()).toMatchObject({ rule: "api", admitted: 0 });
  },
};
