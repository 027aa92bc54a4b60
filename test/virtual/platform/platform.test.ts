/** The virtual platform's own behavior and faults, with a Durable Object that runs whatever a test gives it. */
import { describe, expect, it, vi } from "vitest";
import { DAY, deploy, HOUR, MINUTE, type Scope, SECOND } from "../support/deployment.ts";
import { countSockets, deployRule } from "../support/single-rule.ts";

interface Runner {
  execute(code: (state: DurableObjectState, scope: Scope) => unknown): unknown;
}

const getStub = (env: Scope["env"], name: string): Runner =>
  (env.KEY_OWNER as { getByName(name: string): Runner }).getByName(name);

async function deployRunner(alarm: () => unknown = () => {}) {
  const site = await deploy({
    worker: (scope) => scope,
    objects: (scope) => ({
      KeyOwner: class {
        readonly alarm = alarm;
        readonly execute: Runner["execute"];

        constructor(state: DurableObjectState) {
          this.execute = (code) => code(state, scope);
        }
      },
    }),
  });
  const isolate = site.startIsolate();
  const { execute } = isolate.object<Runner>("runner");
  await execute(() => {});
  return { site, isolate, execute };
}

const RESET = { durableObjectReset: true };

describe("a reset", () => {
  it.each<[string, (storage: DurableObjectStorage) => unknown]>([
    ["put", ({ kv }) => kv.put("row", 2)],
    ["delete", ({ kv }) => kv.delete("row")],
    ["SQL statement", ({ sql }) => sql.exec("INSERT INTO t VALUES (2)")],
    ["setAlarm", (storage) => storage.setAlarm(Date.UTC(2040, 0))],
    ["deleteAll", (storage) => storage.deleteAll()],
  ])("loses an unconfirmed %s, and keeps confirmed writes", async (_, write) => {
    const { site, execute } = await deployRunner();
    await execute(({ storage: { kv, sql } }) => {
      kv.put("row", 1);
      sql.exec("CREATE TABLE t AS SELECT 1 AS n");
    });
    const spy = vi.fn(write);
    const pending = execute(({ storage }) => void spy(storage));
    await site.advance(8);
    site.resetObjects();
    await expect(pending).rejects.toMatchObject(RESET);
    expect(spy).toHaveBeenCalled();
    const stored = await execute(async ({ storage }) => [
      storage.kv.get("row"),
      storage.sql.exec("SELECT sum(n) AS n FROM t").one().n,
      await storage.getAlarm(),
    ]);
    expect(stored).toEqual([1, 1, null]);
  });

  it("stops timers, and keeps the alarm", async () => {
    const [alarm, timer] = [vi.fn(), vi.fn()];
    const { site, execute } = await deployRunner(alarm);
    await execute(({ storage }, { sleep, now }) => {
      void sleep(SECOND).then(timer);
      return storage.setAlarm(now() + 400 * DAY);
    });
    await expect(execute((state) => state.abort("test"))).rejects.toMatchObject(RESET);
    await site.advance(401 * DAY);
    expect([alarm.mock.calls.length, timer.mock.calls.length]).toEqual([1, 0]);
  });
});

describe.each([
  ["passes it", false],
  ["drops it at a reset", true],
])("the output gate holds a message until the write is durable, and %s", (_, isReset) => {
  it("for an outgoing call", async () => {
    const { site, execute } = await deployRunner();
    const arrived = vi.fn();
    await execute((_, { env }) => getStub(env, "other").execute(() => {}));
    execute(({ storage }, { env }) => {
      storage.kv.put("row", 1);
      return getStub(env, "other").execute(arrived);
    }).catch(() => {});
    await site.advance(12);
    expect(arrived).not.toHaveBeenCalled();
    if (isReset) {
      site.resetObjects("runner");
    }
    await site.advance(SECOND);
    expect(arrived).toHaveBeenCalledTimes(isReset ? 0 : 1);
  });

  it("for a frame", async () => {
    const { site, isolate } = await deployRule(
      { limit: 100 },
      {
        objects({ KeyOwner }) {
          Object.assign(KeyOwner.prototype, {
            push(this: { ctx: DurableObjectState }): void {
              this.ctx.storage.kv.put("row", 1);
              for (const socket of this.ctx.getWebSockets()) {
                socket.send(new Uint8Array([0xc1]));
              }
            },
          });
          return { KeyOwner };
        },
      },
    );
    await isolate.fetch();
    await site.advance(500);
    isolate
      .object<{ push(): void }>("weur")
      .push()
      .catch(() => {});
    await site.advance(14);
    expect(site.logs("unreadable-frame")).toEqual([]);
    if (isReset) {
      site.resetObjects("hub");
    }
    await site.advance(SECOND);
    expect(site.logs("unreadable-frame")).toHaveLength(isReset ? 0 : 1);
  });
});

it("a failing alarm is retried six times", async () => {
  const { site, execute } = await deployRunner(() => Promise.reject(new Error("broken")));
  await execute(({ storage }, { now }) => storage.setAlarm(now() + SECOND));
  await site.advance(HOUR);
  expect(site.takeErrors()).toHaveLength(7);
});

describe("a link", () => {
  it.each([
    ["cut", "hangs", 0],
    ["fail", "Network connection lost", 0],
    ["loseReplies", "Network connection lost", 1],
  ] as const)(
    "with the fault %s affects only its own calls, until it is healed",
    async (fault, message, arrivals) => {
      const { site, execute } = await deployRunner();
      const heal = site.network[fault]({ from: "LHR", to: "runner" });
      const arrived = vi.fn();
      await expect(execute(arrived)).rejects.toThrow(message);
      expect(arrived).toHaveBeenCalledTimes(arrivals);
      expect(
        await site
          .startIsolate("NRT")
          .object<Runner>("runner")
          .execute(() => 1),
      ).toBe(1);
      heal();
      expect(await execute(() => 1)).toBe(1);
    },
  );

  it("that is slow once lets the next call overtake", async () => {
    const { site, execute } = await deployRunner();
    site.network.slow({ times: 1 }, 300);
    const [first, second] = await Promise.all([1, 2].map(() => execute((_, { now }) => now())));
    expect(Number(first) - Number(second)).toBe(300);
  });
});

it("an object with a limited capacity queues a second of calls, and refuses the others as overloaded", async () => {
  const { site, execute } = await deployRunner();
  site.network.limitCapacity(10);
  const since = site.now;
  const results = await Promise.all(
    Array.from({ length: 15 }, () => execute(() => false).catch(({ overloaded }) => overloaded)),
  );
  expect(results).toEqual([...Array(11).fill(false), ...Array(4).fill(true)]);
  expect(site.now - since).toBeGreaterThan(SECOND);
});

describe("an invocation", () => {
  it.each([
    [true, 29 * SECOND, 1],
    [true, 31 * SECOND, 0],
    [false, 1, 0],
  ])("with waitUntil %s, runs a timer %i ms after its response %i times", async (isKept, ms, times) => {
    const { site, isolate } = await deployRunner();
    const timer = vi.fn();
    await isolate.run(async ({ sleep }, ctx) => {
      await sleep(MINUTE);
      const work = sleep(ms).then(timer);
      if (isKept) {
        ctx.waitUntil(work);
      }
    });
    await site.advance(HOUR);
    expect(timer).toHaveBeenCalledTimes(times);
  });

  it("spins on a timer below a millisecond, which is reported", async () => {
    const { isolate } = await deployRunner();
    const spinning = isolate.run(async ({ sleep, now }) => {
      for (const end = now() + 5; now() < end;) {
        await sleep(0.9);
      }
    });
    await expect(spinning).rejects.toThrow("busy loop");
  });

  it("cannot use the stub of another invocation", async () => {
    const { site, isolate } = await deployRunner();
    const stub = await isolate.run(({ env }) => getStub(env, "runner"));
    await expect(isolate.run(() => stub.execute(() => {}))).rejects.toThrow(
      "on behalf of a different request",
    );
    expect(site.takeErrors()).toHaveLength(1);
  });

  it("fails the test with an uncaught error", async () => {
    const { site, isolate } = await deployRunner();
    await isolate.run((_, ctx) => ctx.waitUntil(Promise.reject(new Error("uncaught"))));
    expect(() => site.close()).toThrow("uncaught");
  });

  it("fails, and closes its sockets, when its isolate is evicted", async () => {
    const { site, isolate } = await deployRule({ limit: 100 });
    await isolate.fetch();
    const pending = isolate.run(() => new Promise(() => {}));
    await site.advance(SECOND);
    expect(countSockets(site)).toBe(1);
    site.evictIsolates("LHR");
    await expect(pending).rejects.toThrow("evicted");
    await site.advance(SECOND);
    expect(countSockets(site)).toBe(0);
  });

  it("streams its body in virtual time, until the client disconnects", async () => {
    const [cancel, abort] = [vi.fn(), vi.fn()];
    const site = await deploy({
      start: 0,
      worker: ({ sleep }) => ({
        fetch({ signal }: Request) {
          signal.addEventListener("abort", abort);
          const pull = (body: ReadableStreamDefaultController) =>
            sleep(MINUTE).then(() => body.enqueue(new Uint8Array(1)));
          return new Response(new ReadableStream({ pull, cancel }));
        },
      }),
    });
    const reader = (await site.startIsolate().fetch()).body?.getReader();
    await reader?.read();
    await reader?.read();
    await reader?.cancel();
    expect([site.now, cancel.mock.calls.length, abort.mock.calls.length]).toEqual([2 * MINUTE, 1, 1]);
  });
});

it("a seed repeats every message exactly", async () => {
  async function record(seed: number): Promise<string> {
    const { site } = await deployRule({ limit: 10, window: "1m" }, { seed });
    const isolates = site.startIsolates(4);
    for (let round = 0; round < 6; round += 1) {
      await Promise.all(isolates.map((isolate) => isolate.fetch()));
    }
    await site.advance(MINUTE);
    return JSON.stringify(site.network.calls().map(({ at, to, args }) => [at, to.name, args]));
  }
  const first = await record(1);
  expect([(await record(1)) === first, (await record(2)) === first]).toEqual([true, false]);
});
