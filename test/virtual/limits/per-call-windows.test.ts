/** Calls that bring their own window belong to one rule, in every isolate and for any number of windows. */
import { beforeEach, describe, expect, it } from "vitest";
import { isFull } from "../../length.ts";
import {
  type DefaultWorker,
  type Deployment,
  deploy,
  HOUR,
  type Isolate,
  MINUTE,
  SECOND,
} from "../support/deployment.ts";
import { ADMIN_TOKEN, callApi } from "../support/requests.ts";

const rule = { match: { path: "/" }, limit: 3, window: "30d" } as const;
const rules = {
  many: { ...rule, limit: 1_000 },
  api: rule,
  billed: { ...rule, window: "year", usage: true },
} as const;

let site: Deployment;
let first: DefaultWorker["limiter"];
let second: DefaultWorker["limiter"];
/** This isolate makes no call with a window, and is in another region. */
let operator: Isolate<DefaultWorker>;

beforeEach(async () => {
  site = await deploy({ rules, env: { ADMIN_TOKEN } });
  [{ limiter: first }, { limiter: second }] = site.startIsolates(2);
  operator = site.startIsolate("NRT");
});

const operate = async (route: string, body?: object) => (await callApi(operator, `/v1/${route}`, body)).body;

describe("calls with a window", () => {
  it.runIf(isFull)(
    "count correctly under 60 different windows, also after their limiter was discarded",
    async () => {
      const windows = Array.from({ length: 60 }, (_, index) => 86_401 + index);
      const successes: boolean[][] = windows.map(() => []);
      for (let round = 0; round < 3; round += 1) {
        for (const [index, window] of windows.entries()) {
          successes[index]?.push((await first.limit("many", "bob", { window, limit: 2 })).success);
        }
      }
      expect(successes).toEqual(windows.map(() => [true, true, false]));

      // This window has no connection to the hub, and its limit would otherwise be counted locally at first.
      const late = { window: 90_000 };
      expect(await first.limit("many", "eve", late)).toMatchObject({
        remaining: 999,
        source: "owner",
      });
      await first.block("many", "eve", "1h", late);
      expect(await first.limit("many", "eve", late)).toMatchObject({ reason: "blocked" });
      await operate("unban", { rule: "many.25h", key: "eve" });
      expect(await first.limit("many", "eve", late)).toMatchObject({ remaining: 998 });
    },
  );

  it("are rejected during a ban under the rule itself, also by a new isolate", async () => {
    const options = { window: "2d" } as const;
    expect(await first.limit("api", "bob", options)).toMatchObject({ remaining: 2 });
    await first.block("api", "bob", "1h");
    const banned = { success: false, rule: "api", reason: "blocked" };
    expect(await second.limit("api", "bob", options)).toMatchObject(banned);
    for (const method of ["limit", "peek", "reserve"] as const) {
      expect(await first[method]("api", "bob", options)).toMatchObject(banned);
    }
    expect(await first.limit("api", "eve", options)).toMatchObject({ success: true });
    await first.unban("api", "bob");
    expect(await first.limit("api", "bob", options)).toMatchObject({
      success: true,
      remaining: 1,
    });
  });

  it("are erased by forget in an isolate that has not used the window", async () => {
    const options = { window: "3d" } as const;
    await second.limit("api", "carol", { ...options, cost: 3 });
    await site.advance(5 * SECOND);
    expect(await operate("forget", { rule: "*", key: "carol" })).toMatchObject({
      complete: true,
      found: { rules: ["api.3d"] },
    });
    expect(await second.peek("api", "carol", options)).toMatchObject({ remaining: 3 });
  });

  it("can be changed over HTTP, where forget finds them, but not counted", async () => {
    const client = { rule: "api.8d", key: "frank" };
    for (const path of ["limit", "peek", "acquire"]) {
      expect(JSON.stringify(await operate(path, client))).toMatch(/Only the limiter's methods count/);
    }
    await operate("set-count", { ...client, count: 3 });
    await site.advance(5 * SECOND);
    expect(await operate("forget", { rule: "*", key: "frank" })).toMatchObject({
      found: { rules: ["api.8d"] },
    });
  });

  it("have bans that every isolate lists as active, and that prune leaves alone", async () => {
    const options = { window: "4d" } as const;
    await second.block("api", "dave", "forever", options);
    const page = { blocks: [{ rule: "api.4d" }] };
    await site.advance(5 * SECOND);
    expect(await operate("blocks?rule=api")).toMatchObject(page);
    expect(await operate("blocks?rule=api.4d&inactive=true")).toMatchObject({ blocks: [] });
    expect(await operate("prune", { rule: "api.4d" })).toMatchObject({ removed: 0 });
    expect(await second.limit("api", "dave", options)).toMatchObject({ reason: "blocked" });

    const { rule = "", hash = "" } = (await first.listBlocks({ rule: "api" })).blocks[0] ?? {};
    expect(await first.unban(rule, hash, { by: "hash" })).toMatchObject({ found: true });
  });

  it.runIf(isFull)("have their bans listed however many windows there are", async () => {
    for (let index = 0; index < 270; index += 1) {
      await first.limit("many", "tenant", { window: 100_000 + index });
    }
    await first.block("many", "mallory", "1h", { window: "20d" });
    await site.advance(5 * SECOND);
    expect(await operate("blocks?rule=many")).toMatchObject({ blocks: [{ rule: "many.20d" }] });
    expect(await second.listBlocks({ rule: "many" })).toMatchObject({
      blocks: [{ rule: "many.20d" }],
    });
  });

  it("are allowed while a temporary change has turned the rule off", async () => {
    const options = { window: "5d", cost: 3 } as const;
    await second.limit("api", "bob", options);
    expect(await second.limit("api", "bob", options)).toMatchObject({ success: false });
    await operate("rules/api", { mode: "off", seconds: 600, confirm: true });
    await site.advance(5 * SECOND);
    expect(await second.limit("api", "bob", options)).toMatchObject({ success: true });
  });

  it("record their usage under the rule itself", async () => {
    await first.limit("billed", "bob", { window: "6d", cost: 3 });
    await first.limit("billed", "bob", { window: "6d", cost: 2 });
    await second.limit("billed", "bob", { window: "7d" });
    const range = { from: site.now - 2 * HOUR, to: site.now + 2 * HOUR };
    await site.advance(MINUTE);
    expect(await first.usage("billed", "bob", range)).toMatchObject({ allowed: 4, rejected: 2 });
  });
});

describe("a command that omits the window of the client's calls", () => {
  const COMMANDS = {
    reset: (key: string) => operator.limiter.reset("billed", key),
    override: (key: string) => operator.limiter.override("billed", key, 50, "forever"),
    topUp: (key: string) => operator.limiter.topUp("billed", key, 50, { carryOver: true }),
    setCount: (key: string) => operator.limiter.setCount("billed", key, 1),
    refund: (key: string) => operator.limiter.refund("billed", key),
    charge: (key: string) => operator.limiter.charge("billed", key, 2),
    "the binding's charge": (key: string) => operator.service.charge({ rule: "billed", key, cost: 2 }),
    "the binding's topUp": (key: string) => operator.service.topUp({ rule: "billed", key, amount: 50 }),
    "reset over HTTP": (key: string) => operate("reset", { rule: "billed", key }),
  };

  it.each(Object.entries(COMMANDS))("%s names that window, and only for that client", async (_, run) => {
    await first.limit("billed", "ann", { window: "day" });
    await first.limit("billed", "bob");
    await first.limit("billed", "eve", { window: "week" });
    await site.advance(MINUTE);

    expect((await run("ann")).warning).toContain('the window "day"');
    expect((await run("bob")).warning).toBeUndefined();
    expect((await run("new")).warning ?? "").not.toContain("the window");
  });

  it("has no warning with that window", async () => {
    await first.limit("billed", "ann", { window: "day" });
    expect((await operator.limiter.reset("billed", "ann", { window: "day" })).warning).toBeUndefined();
  });

  it("gets an error that lists the calendar windows if it misspells one", async () => {
    await expect(first.reset("billed", "ann", { window: "daily" as "day" })).rejects.toThrow('"month"');
  });
});
