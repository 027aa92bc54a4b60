/** A middleware's functions `key`, `plan` and `limit`, which identify a customer and set its limit. */

import { createExecutionContext } from "cloudflare:test";
import { env, RpcStub } from "cloudflare:workers";
import { Hono } from "hono";
import { afterEach, describe, expect, it, vi } from "vitest";
import type { Env } from "../../platform/env.ts";
import { deployedConfig } from "../../presets/deployed-config.ts";
import { rateLimit } from "../../presets/hono.ts";
import { createLimiter, REFUSE } from "../../presets/library.ts";
import { PRESET_PLUGINS } from "../../presets/plugins.ts";
import { RateLimiter } from "../../presets/service-binding.ts";
import { buildConfig } from "../../worker/engine/config/config.ts";
import { type App, type Callbacks, freshApp, getFetch } from "./fresh-app.ts";
import { createRule, createRuleName } from "./fresh-worker.ts";

afterEach(() => vi.restoreAllMocks());

// With a threshold of 1, a new isolate calls the owner before it allows anything.
const RULE = createRule({ limit: 3, threshold: 1, limits: { pro: 6, like: { "team-*": 4 } } });

function createApp(callbacks: Callbacks, bindings: Record<string, unknown> = {}): App {
  const app = createLimiter().protect(() => new Response(null), { timeoutMs: 30_000, ...callbacks });
  return freshApp(getFetch(app), { RULES: { [createRuleName()]: RULE }, ...bindings });
}

const key = (): string => "ann";

/** Returns how many requests are allowed before the first rejection. */
async function countAllowed(app: App): Promise<number> {
  let allowed = 0;
  while (allowed < 20 && (await app.fetch()).status === 200) {
    allowed += 1;
  }
  return allowed;
}

function captureProblems(): () => readonly string[] {
  const { mock } = vi.spyOn(console, "error").mockImplementation(() => undefined);
  return () => mock.calls.map(([line]) => JSON.parse(line)).flatMap((line) => line.problem ?? line.problems);
}

/** Returns a factory for isolates of one Worker, and that Worker's service binding. */
async function deploy(bindings: Record<string, unknown> = {}, rules: object = { test: RULE }) {
  const variables = { KEY_SECRET: crypto.randomUUID(), RULES: rules };
  const all = { ...env, ...variables } as unknown as Env;
  vi.spyOn(deployedConfig, "for").mockReturnValue(await buildConfig(all, { plugins: PRESET_PLUGINS }));
  const ann: { limit: number | undefined } = { limit: undefined };
  // Limiters with identical bindings would share their state, so each isolate gets a copy of RULES.
  const startIsolate = () =>
    createApp({ key, limit: () => ann.limit }, { ...variables, RULES: { ...rules }, ...bindings });
  return { ann, startIsolate, api: new RateLimiter(createExecutionContext(), all) };
}

describe("a limit from code", () => {
  it.each([
    ["pro", 6],
    ["team-7", 4],
    ["unlisted", 3],
    ["constructor", 3],
    [null, 3],
  ])("for the plan %j allows %i requests", async (plan, allowed) => {
    expect(await countAllowed(createApp({ key: () => 7, plan: () => plan }))).toBe(allowed);
  });

  it.each([
    [null, 3],
    [3, 3],
    [8, 8],
    [1, 1],
    [0, 0],
  ])("that is %j allows %i requests", async (limit, allowed) => {
    expect(await countAllowed(createApp({ key: () => 7, limit: () => limit }))).toBe(allowed);
  });

  it("takes precedence over a plan header, and does not change a candidate's limit", async () => {
    const rule = {
      limit: 3,
      threshold: 1,
      limits: { by: "header:x-plan", pro: 6 },
      candidate: { limit: 1, window: "30d" },
    };
    const app = createApp({ key, plan: () => "free" }, { RULES: { test: createRule(rule) } });
    const { headers } = await app.fetch("/", { headers: { "x-plan": "pro" } });
    expect(headers.get("RateLimit-Policy")).toContain(";q=3;");
    expect((await app.fetch()).headers.get("x-onecount")).toContain("test.candidate");
  });

  it("can change with each request, without resetting the counter", async () => {
    const { ann, startIsolate } = await deploy();
    const app = startIsolate();
    expect(await countAllowed(app)).toBe(3);
    ann.limit = 5;
    expect(await countAllowed(app)).toBe(2);
    ann.limit = 9;
    expect((await app.fetch()).headers.get("RateLimit")).toContain(";r=3;");
    ann.limit = undefined;
    expect(await countAllowed(app)).toBe(0);
  });

  it("applies at a new isolate, even below the threshold", async () => {
    const { ann, startIsolate } = await deploy(
      {},
      { test: createRule({ limit: 3, threshold: 3, grace: 0 }) },
    );
    ann.limit = 1;
    expect([await countAllowed(startIsolate()), await countAllowed(startIsolate())]).toEqual([1, 0]);
  });

  it("yields to a manual override and a manual ban", async () => {
    const { ann, startIsolate, api } = await deploy();
    ann.limit = 5;
    await api.override("test", "ann", { limit: 7, seconds: 600 });
    const app = startIsolate();
    expect(await countAllowed(app)).toBe(7);
    ann.limit = undefined;
    expect(await countAllowed(app)).toBe(0);
    expect(await api.inspect("test", "ann")).toContainEqual(expect.objectContaining({ limit: 7, count: 7 }));
    await api.override("test", "ann", null);
    await api.block("test", "ann", 600);
    ann.limit = 15;
    expect(await countAllowed(startIsolate())).toBe(0);
  });

  it.each([0, 2])("applies again when a manual override of %i is removed", async (limit) => {
    const { ann, startIsolate, api } = await deploy();
    ann.limit = 8;
    await api.override("test", "ann", { limit, seconds: 600 });
    const app = startIsolate();
    expect(await countAllowed(app)).toBe(limit);
    await api.override("test", "ann", null);
    const policy = async () => (await app.fetch()).headers.get("RateLimit-Policy");
    await vi.waitFor(async () => expect(await policy()).toContain(";q=8;"), {
      interval: 250,
    });
  });

  it("neither lifts a long ban nor resets its escalation when the client returns", async () => {
    let now = Date.now();
    vi.spyOn(Date, "now").mockImplementation(() => now);
    const rules = { test: createRule({ limit: 1, window: "1m", threshold: 1, block_for: ["3h", "1d"] }) };
    const app = createApp({ key, limit: () => 2 }, { RULES: rules });
    const sendAfter = async (hours: number) => {
      now += hours * 3_600_000;
      return [await countAllowed(app), Number((await app.fetch()).headers.get("Retry-After")) / 3_600];
    };
    expect([await sendAfter(0), await sendAfter(2), await sendAfter(20)]).toEqual([
      [2, 3],
      [0, 1],
      [2, 24],
    ]);
  });

  it("needs no extra command to the owner, even for concurrent requests", async () => {
    let commands = 0;
    const getByName = (name: string) => ({
      ask: (frame: Uint8Array) => env.KEY_OWNER.getByName(name).ask(frame),
      command: (frame: Uint8Array) => {
        commands += 1;
        return env.KEY_OWNER.getByName(name).command(frame);
      },
    });
    const { ann, startIsolate } = await deploy({ KEY_OWNER: { getByName } });
    const app = startIsolate();
    // An isolate's first concurrent requests would each load the rules.
    await app.fetch();
    ann.limit = 10;
    const responses = await Promise.all(Array.from({ length: 15 }, () => app.fetch()));
    expect([responses.filter(({ ok }) => ok).length, commands]).toEqual([9, 0]);
  });

  it("applies while the owner is unreachable", async () => {
    vi.spyOn(console, "warn").mockImplementation(() => undefined);
    const fail = () => Promise.reject(new Error("unreachable"));
    const rules = { test: createRule({ limit: 3, threshold: 3, grace: 0, deadline: "100ms" }) };
    const KEY_OWNER = { getByName: () => ({ ask: fail, command: fail }) };
    expect(await countAllowed(createApp({ limit: () => 9 }, { RULES: rules, KEY_OWNER }))).toBe(9);
  });
});

describe("a function", () => {
  it("can refuse a request, and can supply the key although there is no limit", async () => {
    expect((await createApp({ key: () => REFUSE }).fetch()).status).toBe(403);
    const app = createApp({ key: () => "all", limit: () => undefined });
    await countAllowed(app);
    expect((await app.fetch("/", { ip: "192.0.2.1" })).status).toBe(429);
  });

  it("can return an RPC result, which is not a native Promise", async () => {
    const getProblems = captureProblems();
    const echo = new RpcStub((value?: string) => value) as unknown as (value?: string) => never;
    expect(await countAllowed(createApp({ key: () => echo("ann"), plan: () => echo("pro") }))).toBe(6);
    expect(await countAllowed(createApp({ key: () => echo(), plan: () => echo() }))).toBe(3);
    expect(getProblems()).toEqual([]);
  });

  it.each([
    ["500", { "500": 6 }, 6],
    ["1", { "2": 6 }, 3],
    ["4711", { like: { "47*": 6 } }, 6],
    ["free", { pro: 6 }, 3],
  ])("with the plan %j is not logged if the plans are %j", async (plan, plans, allowed) => {
    const getProblems = captureProblems();
    const rules = { [createRuleName()]: createRule({ limit: 3, threshold: 1, limits: plans }) };
    expect(await countAllowed(createApp({ key, plan: () => plan }, { RULES: rules }))).toBe(allowed);
    expect(getProblems()).toEqual([]);
  });

  it("with a fractional limit is logged, and gets the next integer", async () => {
    const getProblems = captureProblems();
    expect(await countAllowed(createApp({ key, limit: () => 4.5 }))).toBe(5);
    expect(getProblems()).toEqual([expect.stringContaining("The limit 5 applies instead")]);
  });

  it.each([-1, -0.5, NaN, Infinity])(
    "with the invalid limit %s is logged, and the key still applies",
    async (limit) => {
      const getProblems = captureProblems();
      const app = createApp({ key, limit: () => limit });
      expect(await countAllowed(app)).toBe(3);
      expect((await app.fetch("/", { ip: "192.0.2.1" })).status).toBe(429);
      expect(getProblems()).toEqual([
        expect.stringMatching(`returned the limit ${limit}, not an integer from 0 .*, or "unlimited"`),
      ]);
    },
  );

  it.each([
    ["limit", "pro", 'returned "pro", not a number, "unlimited" or undefined'],
    ["limit", false, 'returned false, not a number, "unlimited" or undefined'],
    ["plan", { plan: "pro" }, "not a string or undefined"],
    ["key", {}, "not a string, a number, REFUSE or undefined"],
  ])("%s that returns %j is logged once, and the rule's limit applies", async (name, value, problem) => {
    const getProblems = captureProblems();
    expect(await countAllowed(createApp({ key, [name]: () => value }))).toBe(3);
    expect(getProblems()).toEqual([expect.stringContaining(problem)]);
  });

  it.each(["key", "plan", "limit"])(
    "%s that never resolves is logged, and the rule's limit applies",
    async (name) => {
      const getProblems = captureProblems();
      const app = createApp({ timeoutMs: 5, [name]: () => new Promise(() => {}) });
      expect((await app.fetch("/", { method: "POST", body: "{}" })).status).toBe(200);
      expect(await countAllowed(app)).toBe(2);
      expect(getProblems()).toEqual(["took longer than timeoutMs (5 ms)"]);
    },
  );
});

it.each(["the limiter's copy", "Hono's context"])(
  "a slow upload cannot bypass a key function that reads the body from %s",
  async (from) => {
    const app = new Hono();
    app.use(
      rateLimit(createLimiter({ rules: { test: createRule({ limit: 1, threshold: 1 }) } }), {
        timeoutMs: 20,
        key: (c, { body }) => (from === "Hono's context" ? c.req.text() : body.text()),
      }),
    );
    app.all("*", async (c) => c.text(await c.req.text()));
    const limitedApp = freshApp((request, env, ctx) => app.fetch(request, env as object, ctx as never));
    expect(await (await limitedApp.fetch("/", { method: "POST", body: "ann" })).text()).toBe("ann");
    const body = new ReadableStream({
      async pull(controller) {
        await scheduler.wait(100);
        controller.enqueue(new TextEncoder().encode("ann"));
        controller.close();
      },
    });
    expect((await limitedApp.fetch("/", { method: "POST", body, ip: "192.0.2.1" })).status).toBe(429);
  },
);
