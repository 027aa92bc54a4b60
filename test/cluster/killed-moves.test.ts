/** workerd is killed at each step of a move to a new secret. The customer notices nothing. */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { ROOT } from "../../scripts/entries.ts";
import { importFromSource } from "../previous-release.ts";
import { useTestClock } from "./test-clock.ts";
import { runWorkers, type Workers } from "./workers.ts";

const [FIRST, SECOND] = ["the first secret of this test", "the second secret of this test"];
const api = {
  match: false,
  limit: 1_000,
  limits: { pro: 100_000 },
  window: "year",
  warn_at: [0.8, 1],
  deadline: "10s",
};

/** The commands of a move, in the order in which they end. */
const STEPS = ["share", "depart", "gather", "confirm-move"];

/** After the command `haltsAt`, the owner stores its rows, says so, and never replies. */
const PROGRAM = `import { createLimiter, KeyOwner as Base } from "onecount/core";
  const limiter = createLimiter();
  let haltsAt;
  export class KeyOwner extends Base {
    constructor(ctx, env) {
      super(ctx, { ...env, WARN_QUEUE: { send: async ({ level }) => console.log("warning " + level) } });
    }
    async command(frame) {
      const reply = await super.command(frame);
      if (haltsAt && new TextDecoder().decode(frame).includes(haltsAt)) {
        await this.ctx.storage.sync();
        console.log("halted");
        await scheduler.wait(60_000);
      }
      return reply;
    }
  }
  export default limiter.protect({
    async fetch(request) {
      const [options, method, ...args] = await request.json();
      haltsAt = options.haltsAt;
      setTestClock(options.aheadMs ?? 0);
      return Response.json(await limiter[method](...args));
    },
  });`;

it("no warning is false or repeated, and the next period pays only for the excess", async () => {
  const storageFolder = await mkdtemp(join(tmpdir(), "onecount-storage-"));
  const options = { storageFolder, bundles: new Map(), plugins: [useTestClock({ firesTimers: false })] };
  const warnings: string[] = [];
  let halted = Promise.withResolvers<void>();
  let workers: Workers | undefined;
  onTestFinished(async () => {
    await workers?.stop();
    await rm(storageFolder, { recursive: true, force: true });
  });

  const start = async (secrets: object): Promise<void> => {
    await workers?.stop();
    const code = importFromSource(ROOT, PROGRAM);
    const site = {
      code,
      variables: { RULES: { api }, ...secrets },
      classes: ["KeyOwner" as const],
      isBound: false,
    };
    const onOutput = (line: string) =>
      line.includes("halted") ? halted.resolve() : warnings.push(...(line.match(/warning [\d.]+/) ?? []));
    workers = await runWorkers({ site }, { ...options, onOutput });
  };
  const call = async (...body: unknown[]) =>
    (await fetch(`${workers?.urls.site}`, { method: "POST", body: JSON.stringify(body) })).json() as Promise<
      Record<string, unknown>
    >;

  // Each customer is at 5 % of a large plan, and has credits. Each debtor has had its warnings, and owes 80.
  await start({ KEY_SECRET: FIRST });
  for (const index of STEPS.keys()) {
    await call({}, "topUp", "api", `customer-${index}`, 500, { carryOver: true, plan: "pro" });
    await call({}, "limit", "api", `customer-${index}`, { cost: 5_000, plan: "pro" });
    const { receipt } = await call({}, "reserve", "api", `debtor-${index}`, { cost: 900 });
    await call({}, "settle", receipt, 1_080);
  }

  const rotated = { KEY_SECRET: SECOND, KEY_SECRET_PREVIOUS: FIRST };
  await start(rotated);
  expect(warnings).toContain("warning 1");
  warnings.length = 0;

  for (const [index, haltsAt] of STEPS.entries()) {
    for (const kind of ["customer", "debtor"]) {
      halted = Promise.withResolvers();
      call({ haltsAt }, "peek", "api", `${kind}-${index}`).catch(() => {});
      await halted.promise;
      process.kill(workers?.pid as number, "SIGKILL");
      await workers?.ended;
      await start(rotated);
    }

    const served = await call({}, "limit", "api", `customer-${index}`, { plan: "pro" });
    expect(served, haltsAt).toMatchObject({ success: true, used: 5_001, credits: 500 });
    expect(await call({}, "limit", "api", `debtor-${index}`), haltsAt).toMatchObject({ success: false });
  }
  expect(warnings).toEqual([]);

  const aheadMs = Date.UTC(new Date().getUTCFullYear() + 1, 0, 10) - Date.now();
  for (const index of STEPS.keys()) {
    expect(await call({ aheadMs }, "peek", "api", `debtor-${index}`)).toMatchObject({
      success: true,
      used: 80,
    });
  }
});
