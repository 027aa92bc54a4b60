/** Observers, and the errors for plug-ins that the Worker lacks. */
import { createExecutionContext } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { Hono } from "hono";
import { AutoRouter } from "itty-router";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { api } from "../../plugins/api/isolate.ts";
import { metrics } from "../../plugins/metrics/isolate.ts";
import { usage, usageObjects } from "../../plugins/usage/index.ts";
import { UsageMeter } from "../../plugins/usage/meter.ts";
import { createLimiter, type DecisionEvent, type LimiterOptions, type Observer } from "../../presets/core.ts";
import { rateLimit } from "../../presets/hono.ts";
import { rateLimit as ittyRateLimit } from "../../presets/itty.ts";
import { createLimiter as createPresetLimiter } from "../../presets/library.ts";
import { buildConfig } from "../../worker/engine/config/config.ts";
import type { PluginDefinition } from "../../worker/engine/hooks/plugin-hooks.ts";
import { createRule, createRuleName } from "./fresh-worker.ts";

const ADMIN_TOKEN = "a token that nobody guesses, for a test";
const respond = (): Response => new Response("ok");

interface App {
  fetch(request: never, env: never, ctx: ExecutionContext): Response | Promise<Response>;
}

/** Each call has its own KEY_SECRET, and therefore its own limiter and counters. */
function createClient(getApp: () => App, rule: Record<string, unknown> = {}, name = "test") {
  const bindings = {
    ...env,
    ADMIN_TOKEN,
    KEY_SECRET: crypto.randomUUID(),
    RULES: { [name]: createRule({ limit: 3, threshold: 1, ...rule }) },
  };
  const send = async (path = "/page", init: RequestInit = {}): Promise<Response> => {
    const headers = { "CF-Connecting-IP": "203.0.113.9", Authorization: `Bearer ${ADMIN_TOKEN}` };
    const request = new Request(`https://site.example${path}`, { headers, ...init });
    return getApp().fetch(request as never, bindings as never, createExecutionContext());
  };
  const sendMany = async (count: number): Promise<number[]> => {
    const statuses: number[] = [];
    while (statuses.length < count) {
      statuses.push((await send()).status);
    }
    return statuses;
  };
  return { bindings, send, sendMany };
}

function createCoreClient(plugins: LimiterOptions["plugins"], rule?: Record<string, unknown>) {
  const app = createLimiter({ plugins }).protect(respond);
  return createClient(() => app, rule);
}

function createRecorder(): Observer & { events: DecisionEvent[] } {
  return {
    name: "recorder",
    events: [],
    onDecision(event) {
      this.events.push(event);
    },
  };
}

/** Collects the error log. */
function captureErrors(): (event: string) => Record<string, unknown>[] {
  const logged = vi.spyOn(console, "error").mockImplementation(() => {});
  logged.mockClear();
  return (event) =>
    logged.mock.calls
      .filter(([line]) => String(line).includes(`"event":"${event}"`))
      .map(([line]) => JSON.parse(String(line)) as Record<string, unknown>);
}

const LIMITED = [200, 200, 200, 429, 429];

describe("an observer", () => {
  it("receives each decision once, with a key hash that the API accepts", async () => {
    const recorder = createRecorder();
    const { send, sendMany } = createCoreClient([recorder, recorder, api]);
    expect(await sendMany(5)).toEqual(LIMITED);
    expect(recorder.events.map(({ allowed }) => allowed)).toEqual([true, true, true, false, false]);
    const last = recorder.events.at(-1);
    expect(last).toEqual({
      allowed: false,
      reason: "limit",
      waitedMs: 0,
      rule: "test",
      cost: 1,
      how: "blocked",
      request: { method: "GET", path: "/page" },
      keyHash: expect.stringMatching(/^[0-9a-f]{32}$/),
      pop: expect.any(String),
      time: expect.any(Number),
      quotas: [{ rule: "test", limit: 3, remaining: 0, resetAt: expect.any(Number) }],
    });
    const inspected = await send("/_onecount/v1/inspect", {
      method: "POST",
      body: JSON.stringify({ rule: "test", key: last?.keyHash, by: "hash" }),
    });
    expect(await inspected.json()).toMatchObject({ accounts: [{ count: 3 }] });
  });

  it("receives the rejection of a client on a deny list", async () => {
    const recorder = createRecorder();
    expect(await createCoreClient([recorder], { deny: ["203.0.113.9"] }).sendMany(1)).toEqual([403]);
    expect(recorder.events).toMatchObject([{ allowed: false, reason: "denied", rule: "test" }]);
  });

  it.each(["limit", "reserve"] as const)("learns why %s was rejected", async (method) => {
    const recorder = createRecorder();
    const limiter = createLimiter({ plugins: [recorder], env: createCoreClient([]).bindings });
    await limiter.block("test", "bob", "1h");
    for (const [key, cost] of [
      ["ann", 4],
      ["ann", 3],
      ["ann", 1],
      ["bob", 1],
    ] as const) {
      await limiter[method]("test", key, { cost });
    }
    expect(recorder.events.map(({ reason }) => reason)).toEqual(["too-large", undefined, "limit", "blocked"]);
  });

  it("learns how long a call has waited", async () => {
    const recorder = createRecorder();
    const limiter = createLimiter({ plugins: [recorder], env: createCoreClient([]).bindings });
    await limiter.reserve("test", "ann", { cost: 3 });
    await limiter.reserve("test", "ann", { wait: "50ms" });
    expect(recorder.events[1]?.waitedMs).toBeGreaterThan(0);
  });

  it.each<[string, (plugins: Observer[]) => App]>([
    ["the preset", (plugins) => createPresetLimiter({ plugins }).protect(respond)],
    ["Hono", (plugins) => new Hono().use(rateLimit(createLimiter({ plugins }))).get("*", respond)],
    [
      "itty-router",
      (plugins) => AutoRouter({ ...ittyRateLimit(createLimiter({ plugins })) }).get("*", respond),
    ],
  ])("works with %s", async (_, createApp) => {
    const recorder = createRecorder();
    const app = createApp([recorder]);
    expect(await createClient(() => app).sendMany(5)).toEqual(LIMITED);
    expect(recorder.events).toHaveLength(5);
  });

  it("receives the decisions for WebSocket messages", async () => {
    const recorder = createRecorder();
    const { bindings } = createCoreClient([]);
    await createLimiter({ plugins: [recorder], env: bindings }).limit("test", "ann", {
      connection: {},
      cost: 2,
    });
    expect(recorder.events).toMatchObject([{ allowed: true, cost: 2, request: undefined }]);
  });

  it.each<[string, Observer["onDecision"], number]>([
    ["throws", () => JSON.parse("{"), 1],
    ["rejects", () => Promise.reject(new Error("down")), 1],
    ["throws a value that has no text", () => Promise.reject(Object.create(null)), 0],
    ["never finishes", () => new Promise(() => {}), 0],
    ["returns a response", respond, 0],
    ["changes the event", (event) => Object.assign(event, { allowed: !event.allowed }), 1],
    ["changes a quota", ({ quotas }) => Object.assign(quotas[0] ?? {}, { remaining: 99 }), 1],
    ["removes a binding", (_, bindings) => Object.assign(bindings as object, { KEY_OWNER: undefined }), 1],
  ])("that %s affects neither requests nor other observers", async (_, onDecision, logLines) => {
    const listErrors = captureErrors();
    const recorder = createRecorder();
    expect(await createCoreClient([{ name: "broken", onDecision }, recorder]).sendMany(5)).toEqual(LIMITED);
    expect(recorder.events.map(({ allowed }) => allowed)).toEqual([true, true, true, false, false]);
    expect(recorder.events.at(-1)?.quotas[0]?.remaining).toBe(0);
    expect(listErrors("plugin-failed").map(({ plugin }) => plugin)).toEqual(Array(logLines).fill("broken"));
  });

  it("that changes its own fields does not reset a limiter that is created in the handler", async () => {
    const plugins = [createRecorder()];
    expect(await createClient(() => createLimiter({ plugins }).protect(respond)).sendMany(5)).toEqual(
      LIMITED,
    );
    expect(plugins[0]?.events).toHaveLength(5);
    const { sendMany } = createClient(() => createLimiter({ plugins }).protect(respond), {
      limit: 4,
      threshold: 4,
    });
    expect(await sendMany(5)).toEqual([200, 200, 200, 200, 429]);
  });
});

it("a built-in plug-in whose hooks throw does not let requests pass", async () => {
  const listErrors = captureErrors();
  const fail = (): never => {
    throw new Error("a bug");
  };
  const broken: PluginDefinition = {
    ...usage,
    attach: () => ({ onDecision: fail, onOwnerReply: fail }),
  };
  expect(await createCoreClient([broken], { usage: true }).sendMany(5)).toEqual(LIMITED);
  expect(listErrors("plugin-failed")).toMatchObject([
    {
      plugin: "usage",
      error: "Error: a bug",
      stack: expect.stringContaining("plugins.test.ts"),
      version: expect.any(String),
    },
  ]);
});

it("an error while usage is counted is logged once, and the request is still limited", async () => {
  const listErrors = captureErrors();
  const count = vi.spyOn(UsageMeter.prototype, "count").mockImplementation(() => {
    throw new Error("a bug");
  });
  onTestFinished(() => count.mockRestore());
  expect(await createCoreClient([usage], { usage: true }).sendMany(5)).toEqual(LIMITED);
  expect(listErrors("plugin-failed")).toMatchObject([{ plugin: "usage", error: "Error: a bug" }]);
});

describe("a missing plug-in", () => {
  const USAGE_IMPORT = 'import { usage } from "onecount/usage"';

  it("is logged for a rule with usage = true, which still limits", async () => {
    const listErrors = captureErrors();
    const app = createLimiter().protect(respond);
    expect(await createClient(() => app, { usage: true }, createRuleName()).sendMany(5)).toEqual(LIMITED);
    expect(listErrors("bad-config")).toMatchObject([{ problems: [expect.stringContaining(USAGE_IMPORT)] }]);
  });

  it.each<[string, unknown, string[]]>([
    ["nothing is missing", [usage, metrics], []],
    ["the option is not an array", usage, ["plugins: expected an array", USAGE_IMPORT]],
    ["the Durable Object half is listed", [usageObjects], ["plugins[0]: expected a plug-in", USAGE_IMPORT]],
    ["entries are invalid", [usage, null, { name: "x" }], ["plugins[1]: expected", "plugins[2]: expected"]],
    ["another plug-in needs it", [usage, { ...api, requires: ["metrics"] }], ['from "onecount/metrics"']],
  ])("is reported correctly if %s", async (_, plugins, expected) => {
    const { bindings } = createCoreClient([], { usage: true });
    const { ok, problems } = await buildConfig(bindings as never, { plugins: plugins as never });
    expect({ ok, problems }).toEqual({
      ok: true,
      problems: expected.map((text) => expect.stringContaining(text)),
    });
  });

  it.each<[string, string, object?]>([
    ["/metrics", "metrics"],
    ["/v1/history", "metrics"],
    ["/v1/live", "metrics"],
    ["/v1/usage?rule=test", "usage"],
    ["/v1/record", "usage", { rule: "test", key: "ann", amount: 1 }],
    ["/v1/forget", "usage", { rule: "*", key: "ip=203.0.113.9" }],
  ])("makes %s respond with 501 and name the import", async (path, name, body) => {
    captureErrors();
    const { send } = createCoreClient([api], { usage: true });
    const response = await send(`/_onecount${path}`, body && { method: "POST", body: JSON.stringify(body) });
    const detail = expect.stringContaining(`import { ${name} } from "onecount/${name}"`);
    expect(await response.json()).toMatchObject({ status: 501, detail });
  });
});
