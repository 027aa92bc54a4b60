/** What `createLimiter` counts and reports under a rule that rejects nothing. */
import { createExecutionContext } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { Hono } from "hono";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { api } from "../../plugins/api/index.ts";
import { createLimiter, getLimitResult } from "../../presets/core.ts";
import { rateLimit } from "../../presets/hono.ts";
import { createRuleName } from "./fresh-worker.ts";

const ADMIN_TOKEN = "a-token-that-is-long-enough-for-tests";
const RULE = { limit: 3, window: "1m", threshold: 1, lease: 0, deadline: "10s" } as const;
const ALLOWED = { success: true, reason: undefined, retryAfter: 0 };

// The clock stands still, so no request leaves the window.
beforeEach(() => void vi.spyOn(Date, "now").mockReturnValue(Date.now()));
afterEach(() => vi.restoreAllMocks());

interface Setup {
  readonly fields?: object;
  readonly variables?: object;
  /** The mode of a temporary change. */
  readonly mode?: "shadow" | "off";
}

/** Each limiter has its own rule name and secret. */
async function start({ fields, variables, mode }: Setup) {
  const name = createRuleName();
  let isReachable = true;
  const getByName = (owner: string) => {
    if (!isReachable) {
      throw new Error("unreachable");
    }
    return env.KEY_OWNER.getByName(owner);
  };
  const bindings = {
    ...env,
    RULES: undefined,
    ADMIN_TOKEN,
    KEY_SECRET: crypto.randomUUID(),
    KEY_OWNER: { getByName },
    ...variables,
  };
  const rules = { [name]: { ...RULE, ...fields }, other: { ...RULE, limit: 50 } };
  const limiter = createLimiter({ rules, plugins: [api], env: bindings });
  if (mode !== undefined) {
    const request = new Request(`https://site.example/_onecount/v1/rules/${name}`, {
      method: "POST",
      headers: { Authorization: `Bearer ${ADMIN_TOKEN}` },
      body: JSON.stringify({ mode, seconds: 600 }),
    });
    const { fetch } = limiter.protect(() => new Response("ok"), name);
    expect((await fetch(request as never, bindings as never, createExecutionContext())).status).toBe(200);
    // A cost above the limit is allowed only once the change has arrived.
    await vi.waitFor(
      async () => expect(await limiter.limit(name, "probe", { cost: 9 })).toMatchObject(ALLOWED),
      { timeout: 30_000 },
    );
  }

  /** Sends a request through one middleware for each of these rules, and returns the handler's result. */
  async function send(...names: string[]): Promise<unknown> {
    const app = new Hono();
    for (const rule of names) {
      app.use(rateLimit(limiter, rule, { key: () => "k" }));
    }
    app.get("/", (c) => c.json(getLimitResult(c)));
    return (await app.request("/", {}, bindings, createExecutionContext())).json();
  }

  function disconnectOwners(): void {
    isReachable = false;
  }

  return { name, limiter, send, disconnectOwners };
}

describe.each<[string, Setup]>([
  ["ENFORCE = false", { variables: { ENFORCE: "false" } }],
  ["a shadow rule", { fields: { mode: "shadow" } }],
  ["a temporary change to shadow mode", { mode: "shadow" }],
])("under %s", (_title, setup) => {
  it("block reports that the next request is allowed", async () => {
    const { name, limiter } = await start(setup);
    expect(await limiter.block(name, "k", "1h")).toMatchObject({ ...ALLOWED, remaining: 0 });
    expect(await limiter.limit(name, "k")).toMatchObject(ALLOWED);
  });

  it("reserve counts a cost that fits, and reports the remaining quota for one that does not", async () => {
    const { name, limiter } = await start(setup);
    const fitting = await limiter.reserve(name, "k", { cost: 2 });
    expect(fitting).toMatchObject({ ...ALLOWED, remaining: 1 });
    await fitting.settle();
    const excess = await limiter.reserve(name, "k", { cost: 2, wait: "20s" });
    expect(excess).toMatchObject({ ...ALLOWED, limit: 3, remaining: 1 });
    expect(await excess.settle()).toBe(true);
    expect(await limiter.peek(name, "k", { cost: 2 })).toMatchObject({ ...ALLOWED, remaining: 1 });
  });

  it("getLimitResult reports the remaining quota", async () => {
    const { name, send } = await start(setup);
    for (const remaining of [2, 1, 0, 0]) {
      expect(await send(name)).toMatchObject({ success: true, rule: name, limit: 3, remaining });
    }
  });
});

it("getLimitResult ignores a shadow rule if an enforced rule applies", async () => {
  const { name, send } = await start({ fields: { mode: "shadow" } });
  expect(await send("other", name)).toMatchObject({ remaining: 49, quotas: [{ rule: "other" }] });
});

it("getLimitResult ignores a candidate under ENFORCE = false", async () => {
  const fields = { candidate: { limit: 1, window: "1m" } };
  const { name, send } = await start({ fields, variables: { ENFORCE: "false" } });
  expect(await send(name)).toMatchObject({ remaining: 2, quotas: [{ rule: name }] });
});

it("a temporary change to off counts no reservation", async () => {
  const { name, limiter } = await start({ mode: "off" });
  for (const cost of [2, 2]) {
    expect(await limiter.reserve(name, "k", { cost })).toMatchObject({ ...ALLOWED, remaining: 3 });
  }
});

it("a temporary change to shadow mode allows every call while the owner is unreachable", async () => {
  const { name, limiter, disconnectOwners } = await start({
    fields: { on_failure: "closed" },
    mode: "shadow",
  });
  disconnectOwners();
  const reservation = await limiter.reserve(name, "k");
  expect(await reservation.settle()).toBe(true);
  for (const result of [
    reservation,
    await limiter.peek(name, "k"),
    await limiter.limit(name, "k", { cost: 0 }),
  ]) {
    expect(result).toMatchObject({ ...ALLOWED, source: "fallback" });
  }
});

it("block and reset report the decision of the allow and deny lists", async () => {
  const { name, limiter } = await start({ fields: { allow: ["192.0.2.1"], deny: ["192.0.2.2"] } });
  expect(await limiter.block(name, "192.0.2.1", "1h")).toMatchObject(ALLOWED);
  expect(await limiter.reset(name, "192.0.2.2")).toMatchObject({
    success: false,
    reason: "denied",
    remaining: 0,
  });
});

it("a ban from code outlasts a longer automatic ban that was imposed under ENFORCE = false", async () => {
  const rules = { [createRuleName()]: { ...RULE, block_for: "7d" } } as const;
  const [name = ""] = Object.keys(rules);
  const bindings = { ...env, RULES: undefined, KEY_SECRET: crypto.randomUUID() };
  const trial = createLimiter({ rules, env: { ...bindings, ENFORCE: "false" } });
  for (const key of ["banned", "other"]) {
    for (let sent = 0; sent < 4; sent += 1) {
      await trial.limit(name, key);
    }
  }
  await trial.block(name, "banned", "1h");
  vi.spyOn(Date, "now").mockReturnValue(Date.now() + 600_000);
  const enforcing = createLimiter({ rules, env: bindings });
  expect(await enforcing.limit(name, "other")).toMatchObject(ALLOWED);
  expect(await enforcing.limit(name, "banned")).toMatchObject({ success: false, reason: "blocked" });
});
