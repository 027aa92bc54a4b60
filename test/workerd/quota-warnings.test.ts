/** `warn_at`: the header that the origin receives, and the warnings that are sent to a queue. */
import { runDurableObjectAlarm, runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { afterEach, expect, it, onTestFinished, vi } from "vitest";
import { WarningSender } from "../../coordinator/owner/warnings.ts";
import type { Env } from "../../platform/env.ts";
import { createLimiter } from "../../presets/library.ts";
import { getAccountName } from "../../shared/owner/accounts.ts";
import { encodeCommand } from "../../shared/protocol/commands.ts";
import type { QuotaWarning } from "../../shared/protocol/quota-warning.ts";
import { epochMs } from "../../shared/time.ts";
import { buildLeaseRequest, createCall } from "../unit/support/lease-request-fixtures.ts";
import { createRule, freshWorker } from "./fresh-worker.ts";

afterEach(() => {
  vi.restoreAllMocks();
});

it("the origin gets x-near-limit once warn_at is reached, and a forged header is removed", async () => {
  const received: (string | null)[] = [];
  const fetch = async ({ headers }: Request) => new Response(`${received.push(headers.get("x-near-limit"))}`);
  const worker = await freshWorker({
    RULES: { test: createRule({ warn_at: 0.8, threshold: 3, grace: 0 }) },
    ORIGIN: { fetch },
  });
  for (let sent = 0; sent < 6; sent += 1) {
    await worker.fetch("/", { headers: { "x-near-limit": "forged" } });
  }
  expect(received).toEqual([null, null, null, "test", "test"]);
});

it("a warning for a failing queue is retried with exponential backoff for a day, and then dropped", async () => {
  const error = vi.spyOn(console, "error").mockImplementation(() => {});
  const start = Date.now();
  const warning = { id: "one", rule: "api", key: "k", level: 0.8, used: 4, limit: 5, at: start };
  const owner = env.KEY_OWNER.getByName(crypto.randomUUID());
  const seconds = await runInDurableObject(owner, async (_owner, state) => {
    let now: number | undefined = start;
    const tries: number[] = [];
    const send = async (message: unknown): Promise<void> => {
      expect(message).toEqual(warning);
      tries.push(((now ?? 0) - start) / 1_000);
      throw new Error("the queue is full");
    };
    const bindings = { WARN_QUEUE: { send } } as unknown as Env;
    expect(
      new WarningSender(state, { ...bindings, ENFORCE: false }).add("account", warning, epochMs(now)),
    ).toBeUndefined();
    now = new WarningSender(state, bindings).add("account", warning, epochMs(now));
    while (now !== undefined) {
      now = new WarningSender(state, bindings).retryDue(epochMs(now));
    }
    return tries;
  });
  expect(seconds).toEqual([0, ...Array.from({ length: 15 }, (_, doubled) => 10 * 2 ** doubled)]);
  await vi.waitFor(() => expect(error).toHaveBeenCalledTimes(16));
  expect(JSON.parse(error.mock.calls[0]?.[0])).toMatchObject({ event: "warning-failed", rule: "api" });
});

it("an owner keeps an undelivered warning after the client's row has expired, unless the client is erased", async () => {
  const owner = env.KEY_OWNER.getByName(crypto.randomUUID());
  const repeatAt = Date.now() + 3_600_000;
  await runInDurableObject(owner, async (_owner, { storage }) => {
    storage.kv.put(`warning:${getAccountName(buildLeaseRequest())}`, [
      { id: "one", at: Date.now() },
      repeatAt,
    ]);
    await storage.setAlarm(repeatAt);
  });
  await runDurableObjectAlarm(owner);
  const stored = await runInDurableObject(owner, async (_owner, { storage }) => [
    [...storage.kv.list()].length,
    await storage.getAlarm(),
  ]);
  expect(stored).toEqual([1, repeatAt]);
  await owner.command(
    encodeCommand({
      ...buildLeaseRequest(),
      action: { kind: "reset", forget: true },
      call: createCall(Date.now()),
    }),
  );
  expect(await runInDurableObject(owner, (_owner, { storage }) => [...storage.kv.list()])).toEqual([]);
});

it("a retry is not postponed by a later alarm that a request sets while the alarm fires", async () => {
  const retryAt = Date.now() + 3_600_000;
  const alarmAt = await runInDurableObject(
    env.KEY_OWNER.getByName(crypto.randomUUID()),
    async (owner, { storage }) => {
      storage.kv.put(`warning:${getAccountName(buildLeaseRequest())}`, [
        { id: "one", at: Date.now() },
        retryAt,
      ]);
      await storage.setAlarm(retryAt + 3_600_000);
      await owner.alarm?.();
      return storage.getAlarm();
    },
  );
  expect(alarmAt).toBe(retryAt);
});

it("a delivered warning is deleted, but the client's next warning is kept", async () => {
  const isStored = await runInDurableObject(
    env.KEY_OWNER.getByName(crypto.randomUUID()),
    async (_owner, state) => {
      const deliveries: (() => void)[] = [];
      const send = () => new Promise<void>((resolve) => deliveries.push(resolve));
      const warnings = new WarningSender(state, { WARN_QUEUE: { send } } as unknown as Env);
      const now = epochMs(Date.now());
      for (const id of ["one", "two"]) {
        warnings.add("account", { id, rule: "api", key: "k", level: 0.8, used: 4, limit: 5, at: now }, now);
      }
      const stored: boolean[] = [];
      for (const deliver of deliveries) {
        deliver();
        await scheduler.wait(0);
        stored.push(warnings.retryDue(now) !== undefined);
      }
      return stored;
    },
  );
  expect(isStored).toEqual([true, false]);
});

it("an owner sends each level with the customer's name, and the level 1 at the first rejection", async () => {
  const api = { match: false, limit: 10, window: "month", warn_at: [0.5, 1], key_display: "plain" } as const;
  const limiter = createLimiter({ rules: { api } });
  const warnings: QuotaWarning[] = [];
  // The objects of this test run share the Worker's bindings.
  Object.assign(env, { WARN_QUEUE: { send: async (warning: QuotaWarning) => void warnings.push(warning) } });
  onTestFinished(() => void Object.assign(env, { WARN_QUEUE: undefined }));

  const id = crypto.randomUUID();
  for (const _ of [1, 2, 3]) {
    await limiter.limit("api", id, { cost: 6 });
  }
  await vi.waitFor(() =>
    expect(warnings).toMatchObject(
      [0.5, 1].map((level) => ({ key: `key=${id}`, level, used: 6, limit: 10 })),
    ),
  );
});

it("an owner warns once when a balance falls to warn_remaining, and again after a purchase", async () => {
  const limiter = createLimiter({ rules: { balance: { limit: 0, window: "month", warn_remaining: 100 } } });
  const warnings: QuotaWarning[] = [];
  Object.assign(env, { WARN_QUEUE: { send: async (warning: QuotaWarning) => void warnings.push(warning) } });
  onTestFinished(() => void Object.assign(env, { WARN_QUEUE: undefined }));

  const id = crypto.randomUUID();
  for (const _ of [1, 2]) {
    await limiter.topUp("balance", id, 1_000, { carryOver: true });
    for (const cost of [850, 60, 10, 80]) {
      await limiter.limit("balance", id, { cost });
    }
  }
  const warning = { kind: "warn_remaining", level: 100, remaining: 90 };
  await vi.waitFor(() => expect(warnings).toMatchObject([warning, warning]));
});

it("a purchase below the level of warn_remaining is warned about when the balance falls", async () => {
  const api = { match: false, limit: 0, window: "month", warn_remaining: 500 } as const;
  const limiter = createLimiter({ rules: { api } });
  const warnings: QuotaWarning[] = [];
  Object.assign(env, { WARN_QUEUE: { send: async (warning: QuotaWarning) => void warnings.push(warning) } });
  onTestFinished(() => void Object.assign(env, { WARN_QUEUE: undefined }));

  const id = crypto.randomUUID();
  await limiter.topUp("api", id, 400, { carryOver: true });
  await limiter.limit("api", id, { cost: 10 });
  await vi.waitFor(() => expect(warnings).toMatchObject([{ level: 500, remaining: 390 }]));
});
