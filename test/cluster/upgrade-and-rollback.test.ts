/**
 * An upgrade from version 0.12.0 that also moves the rules into the table RULES, and a rollback to the old
 * configuration. All deployments share one storage folder.
 */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, it } from "vitest";
import { ROOT } from "../../scripts/entries.ts";
import { importFromSource, PREVIOUS } from "../previous-release.ts";
import { until } from "./client.ts";
import { useTestClock } from "./test-clock.ts";
import { runWorkers, type WorkerSpec, type Workers } from "./workers.ts";

const ADMIN_TOKEN = "0123456789abcdef0123456789abcdef";
const KEY_SECRET = "fedcba9876543210fedcba9876543210";

const EXACT = { threshold: 1, lease: 0, deadline: "10s" };
const TABLE = {
  api: { ...EXACT, limit: 10, limits: { pro: 20 }, window: "month" },
  login: { ...EXACT, match: { path: "/login" }, limit: 5, window: "day" },
  keyed: { ...EXACT, match: { path: "/keyed" }, key: ["header:x-api-key"], limit: 10, window: "month" },
  guarded: { ...EXACT, limit: 1, window: "1h", block_for: "7d" },
  slots: { limit: 2, algorithm: "concurrent", hold_max: "1h", deadline: "10s" },
};
const AUTH = { auth: { ...EXACT, limit: 10, window: "1h" } };

const buildProgram = (source: string, rules: object | undefined): string =>
  importFromSource(
    source,
    `import { createLimiter, getLimitResult } from "onecount";
    import { api } from "onecount/api";
    export { KeyOwner, RegionHub } from "onecount";

    const limiter = createLimiter({ rules: ${JSON.stringify(rules)}, plugins: [api] });
    const app = limiter.protect((request) => Response.json(getLimitResult(request)), ["login", "keyed"], {
      onDenied: (_, result) => Response.json(result),
    });
    export default {
      async fetch(request, env, ctx) {
        const { pathname } = new URL(request.url);
        if (pathname === "/clock") return Response.json(setTestClock(await request.json()) ?? null);
        if (pathname !== "/call") return app.fetch(request, env, ctx);
        const [method, ...args] = await request.json();
        return Response.json(await limiter[method](...args).catch((error) => ({ error: String(error) })));
      },
    };`,
  );

interface Result {
  readonly success: boolean;
  readonly limit: number;
  readonly remaining: number;
  readonly reason?: string;
  readonly receipt?: string;
}

type Build = "old" | "new";

const bundles = new Map<string, Buffer>();

describe.skipIf(PREVIOUS === undefined)("from 0.12.0 with rules in code to the table RULES", async () => {
  const storage = await mkdtemp(join(tmpdir(), "onecount-storage-"));
  // No day or month ends during the test.
  const clockOffset = Date.UTC(new Date().getUTCFullYear() + 1, 2, 10, 1) - Date.now();
  const log: string[] = [];
  let workers: Workers | undefined;
  afterAll(async () => {
    await workers?.stop();
    await rm(storage, { recursive: true, force: true });
  });

  const WORKERS: Record<Build, WorkerSpec> = {
    old: { code: buildProgram(PREVIOUS ?? "", { ...TABLE, ...AUTH }) },
    new: { code: buildProgram(ROOT, undefined), variables: { RULES: { ...TABLE, ...AUTH } } },
  };

  /** Starts the Workers of both builds. They share the Durable Objects of one build. */
  async function deploy(objects: Build): Promise<void> {
    await workers?.stop();
    const createWorker = (build: Build): WorkerSpec => ({
      code: WORKERS[build].code,
      variables: { ...WORKERS[build].variables, ADMIN_TOKEN, KEY_SECRET },
      objects: { KeyOwner: "objects", RegionHub: "objects" },
    });
    workers = await runWorkers(
      { objects: createWorker(objects), old: createWorker("old"), new: createWorker("new") },
      {
        storageFolder: storage,
        bundles,
        plugins: [useTestClock({ firesTimers: false })],
        onOutput: (line) => log.push(line),
      },
    );
    for (const name of Object.keys(workers.urls)) {
      await post(name, "/clock", clockOffset);
    }
  }

  async function post<Body = Result>(
    worker: string,
    path: string,
    body: unknown,
    headers = {},
  ): Promise<Body> {
    const init = { method: "POST", headers, body: JSON.stringify(body) };
    return (await fetch(`${workers?.urls[worker]}${path}`, init)).json() as Body;
  }
  const call = <Body = Result>(build: Build, ...args: unknown[]) => post<Body>(build, "/call", args);
  const visit = (build: Build, path: string, headers: object) => post(build, path, {}, headers);
  const logIn = (build: Build) => visit(build, "/login", { "CF-Connecting-IP": "203.0.113.9" });
  const useApiKey = (build: Build) => visit(build, "/keyed", { "x-api-key": "from-header" });
  const summarize = (result: Result): string =>
    "error" in result ? `${result.error}` : (result.reason ?? `${result.remaining}/${result.limit}`);

  /** Returns the remaining quota and the limit of every client, or why it is rejected. */
  async function readClients(build: Build): Promise<Record<string, string>> {
    const clients = {
      counted: ["api", "counted"],
      pro: ["api", "pro", { plan: "pro" }],
      banned: ["api", "banned"],
      overridden: ["api", "overridden"],
      toppedUp: ["api", "topped-up"],
      address: ["login", "203.0.113.9"],
      header: ["keyed", "header:x-api-key=from-header"],
      bare: ["keyed", "bare"],
      bareBanned: ["keyed", "bare-banned"],
      ownWindow: ["auth", "ann"],
      week: ["auth", "ann", { window: "7d" }],
      twoHours: ["auth", "ann", { window: 7_200 }],
      windowBanned: ["auth", "eve", { window: "7d" }],
    };
    const read = async ([name, args]: [string, unknown[]]) => [
      name,
      summarize(await call(build, "peek", ...args)),
    ];
    return Object.fromEntries(await Promise.all(Object.entries(clients).map(read)));
  }

  const BEFORE_UPGRADE = {
    counted: "7/10",
    pro: "8/20",
    banned: "blocked",
    overridden: "49/50",
    toppedUp: "6/15",
    address: "4/5",
    header: "9/10",
    bare: "6/10",
    bareBanned: "blocked",
    ownWindow: "9/10",
    week: "8/10",
    twoHours: "7/10",
    windowBanned: "blocked",
  };
  const AFTER_UPGRADE = {
    ...BEFORE_UPGRADE,
    counted: "6/10",
    pro: "7/20",
    banned: "8/10",
    overridden: "48/50",
    toppedUp: "7/17",
    address: "3/5",
    header: "8/10",
    bare: "5/10",
    week: "7/10",
  };
  const receipts: Record<string, string | undefined> = {};

  /** Both builds count one client in turn, and each enforces a ban that the other one has set. */
  async function expectSharedCounters(key: string): Promise<void> {
    const results: string[] = [];
    for (const build of ["old", "new", "old", "new"] as const) {
      results.push(summarize(await call(build, "limit", "api", key, { cost: 3 })));
      results.push(summarize(await call(build, "limit", "keyed", key)));
      results.push(summarize(await call(build, "limit", "auth", key, { window: "7d" })));
    }
    expect(results.join(" ")).toBe("7/10 9/10 9/10 4/10 8/10 8/10 1/10 7/10 7/10 limit 6/10 6/10");
    for (const [from, to] of [
      ["old", "new"],
      ["new", "old"],
    ] as const) {
      await call(from, "block", "api", `${key}-${from}`, "1h");
      expect(summarize(await call(to, "limit", "api", `${key}-${from}`))).toBe("blocked");
    }
  }

  it("the old release counts, bans, overrides, tops up and reserves", async () => {
    await deploy("old");
    for (const args of [
      ["limit", "api", "counted", { cost: 3 }],
      ["limit", "api", "pro", { cost: 12, plan: "pro" }],
      ["limit", "api", "banned", { cost: 2 }],
      ["block", "api", "banned", "forever", { who: "support" }],
      ["override", "api", "overridden", 50, "30d"],
      ["limit", "api", "overridden"],
      ["limit", "api", "topped-up", { cost: 9 }],
      ["topUp", "api", "topped-up", 5, { idempotencyKey: "first payment" }],
      ["limit", "keyed", "bare", { cost: 4 }],
      ["block", "keyed", "bare-banned", "7d"],
      ["limit", "auth", "ann"],
      ["limit", "auth", "ann", { cost: 2, window: "7d" }],
      ["limit", "auth", "ann", { cost: 3, window: 7_200 }],
      ["block", "auth", "eve", "7d", { window: "7d" }],
    ]) {
      expect(await call("old", ...args)).not.toHaveProperty("error");
    }
    await logIn("old");
    await useApiKey("old");
    const reserve = async (rule: string, options: object) =>
      (await call("old", "reserve", rule, "reserved", { hold: "1h", ...options })).receipt;
    receipts.api = await reserve("api", { cost: 6 });
    receipts.slot = await reserve("slots", {});
    receipts.week = await reserve("auth", { cost: 6, window: "7d" });
    expect(await readClients("old")).toEqual(BEFORE_UPGRADE);
  });

  it("current Workers share the old Durable Objects with old Workers", async () => {
    expect(await readClients("new")).toEqual(BEFORE_UPGRADE);
    await expectSharedCounters("old-objects");
  });

  it("the current build finds all counters, bans, overrides and idempotency keys after the upgrade", async () => {
    await deploy("new");
    expect(await readClients("new")).toEqual(BEFORE_UPGRADE);
    const { blocks } = await call<{ blocks: object[] }>("new", "listBlocks", { rule: "api" });
    expect(blocks).toContainEqual(expect.objectContaining({ until: "forever", who: "support" }));
    expect(await call("new", "listOverrides", { rule: "api" })).toMatchObject({
      overrides: [{ limit: 50 }],
    });
    const again = await call("new", "topUp", "api", "topped-up", 5, { idempotencyKey: "first payment" });
    expect(again).toMatchObject({ duplicate: true, limit: 15 });
  });

  it("the current build settles the old release's reservations", async () => {
    receipts.newSlot = (await call("new", "reserve", "slots", "reserved", { hold: "1h" })).receipt;
    expect(summarize(await call("new", "reserve", "slots", "reserved"))).toBe("limit");
    for (const name of ["api", "week"]) {
      expect(await call("new", "settle", receipts[name], 2)).toBe(true);
    }
    expect(await call("new", "settle", receipts.slot, 0)).toBe(true);
    expect(summarize(await call("new", "peek", "api", "reserved"))).toBe("8/10");
    expect(summarize(await call("new", "peek", "auth", "reserved", { window: "7d" }))).toBe("8/10");
    receipts.newWeek = (await call("new", "reserve", "auth", "reserved", { cost: 5, window: "7d" })).receipt;
  });

  it("the current build continues the counters, and lifts a ban without resetting its counter", async () => {
    for (const args of [
      ["limit", "api", "counted"],
      ["limit", "api", "pro", { plan: "pro" }],
      ["unban", "api", "banned"],
      ["limit", "api", "overridden"],
      ["topUp", "api", "topped-up", 2, { idempotencyKey: "second payment" }],
      ["limit", "api", "topped-up"],
      ["limit", "keyed", "bare"],
      ["limit", "auth", "ann", { window: "7d" }],
    ]) {
      expect(await call("new", ...args)).not.toHaveProperty("error");
    }
    await logIn("new");
    await useApiKey("new");
    expect(await readClients("new")).toEqual(AFTER_UPGRADE);
  });

  it("old Workers share the current Durable Objects with current Workers", async () => {
    expect(await readClients("old")).toEqual(AFTER_UPGRADE);
    await expectSharedCounters("new-objects");
    await call("new", "unban", "api", "new-objects-new");
    await until(
      "the old Worker to allow the client again",
      async () => (await call("old", "limit", "api", "new-objects-new")).success,
    );
  });

  it("the current build bans a client automatically", async () => {
    await call("new", "limit", "guarded", "eve");
    await call("new", "limit", "guarded", "eve");
    expect(summarize(await call("new", "peek", "guarded", "eve"))).toBe("blocked");
  });

  it("a rollback with the old configuration keeps the counters, bans and reservations", async () => {
    await deploy("old");
    expect(summarize(await call("old", "limit", "guarded", "eve"))).toBe("blocked");
    const { blocks } = await call<{ blocks: object[] }>("old", "listBlocks", { rule: "api" });
    expect(blocks).toContainEqual(expect.objectContaining({ until: expect.any(Number) }));
    expect(await readClients("old")).toEqual(AFTER_UPGRADE);
    expect(await call("old", "settle", receipts.newSlot, 0)).toBe(true);
    expect(await call("old", "settle", receipts.newWeek, 1)).toBe(true);
    expect(summarize(await call("old", "peek", "auth", "reserved", { window: "7d" }))).toBe("7/10");
    const again = await call("old", "topUp", "api", "topped-up", 2, { idempotencyKey: "second payment" });
    expect(again).toMatchObject({ duplicate: true, limit: 17 });
    expect(log.filter((line) => /unreadable|limiter-fault|bad-config/.test(line))).toEqual([]);
  });
});
