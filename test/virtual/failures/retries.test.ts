/** How often and for how long failed calls to Durable Objects are repeated. */
import { expect, it } from "vitest";
import { EXECUTED_MAX } from "../../../shared/owner/commands/executed-commands.ts";
import { createOverloadError, deploy, type Rules, SECOND } from "../support/deployment.ts";
import { callApi, VERBOSE_ENV } from "../support/requests.ts";

const COMMANDS = { method: "command" };
const UNAVAILABLE = { code: "unavailable" };

async function start(api: Rules[string] = { limit: 20, window: "month" }) {
  const site = await deploy({ rules: { api }, env: VERBOSE_ENV });
  const isolate = site.startIsolate();
  return { site, isolate, network: site.network, limiter: isolate.limiter };
}

const repeat = <T>(length: number, call: () => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length }, call));

/** Loses the reply to the next command, and delays its retry. */
function delayRetry({ network }: Awaited<ReturnType<typeof start>>, delayMs: number): void {
  const faults = [{ losesReply: true }, { delayMs }];
  network.inject({ ...COMMANDS, from: "LHR" }, () => faults.shift());
}

it("a command outlasts a fault of 3 s with few calls and no log line", async () => {
  const { site, network, limiter } = await start();
  void site.advance(3 * SECOND).then(network.fail(COMMANDS));
  expect((await limiter.topUp("api", "ann", 5)).limit).toBe(25);
  expect(network.calls(COMMANDS).length).toBeLessThanOrEqual(12);
  expect(site.logs("call-failed")).toEqual([]);
});

it.each([
  ["is overloaded", createOverloadError()],
  ["could not be reached", new Error("Exceeded allowed volume of requests in Durable Objects free tier.")],
])(
  "a command is sent once if its error is not retryable, and says that the owner %s",
  async (problem, error) => {
    const { network, limiter } = await start();
    network.fail(COMMANDS, error);
    await expect(limiter.peek("api", "ann")).rejects.toThrow(`owner ${problem}.`);
    expect(network.calls(COMMANDS)).toHaveLength(1);
  },
);

it("the retries of 100 commands stay within the calls of their request", async () => {
  const { network, isolate } = await start();
  network.fail(COMMANDS);
  await isolate.run(({ limiter }) => repeat(100, () => limiter.peek("api", "ann").catch(() => {})));
  expect(network.calls(COMMANDS).length).toBeLessThanOrEqual(800);
});

it("a retried reset does not forgive the requests since its first attempt", async () => {
  const setup = await start();
  const { site, limiter } = setup;
  await limiter.limit("api", "ann");
  delayRetry(setup, 2 * SECOND);
  const reset = limiter.reset("api", "ann");
  await site.advance(2 * SECOND);
  await site.startIsolate("CDG").limiter.limit("api", "ann", { cost: 3 });
  await reset;
  expect((await limiter.peek("api", "ann")).remaining).toBe(17);
});

it("a reservation that expires before its retry is charged once", async () => {
  const setup = await start();
  delayRetry(setup, 2 * SECOND);
  expect(await setup.limiter.reserve("api", "ann", { cost: 3, hold: "1s" })).toMatchObject({ remaining: 17 });
});

it("a top-up fails instead of acting twice if later commands have displaced its record", async () => {
  const setup = await start();
  const { site, limiter } = setup;
  delayRetry(setup, 3 * SECOND);
  const topUp = limiter.topUp("api", "ann", 1_000).catch((error: unknown) => error);
  await site.advance(SECOND);
  const paris = site.startIsolate("CDG");
  await repeat(EXECUTED_MAX, () => paris.limiter.refund("api", "ann"));
  expect(await topUp).toMatchObject({ ...UNAVAILABLE, message: expect.stringContaining("Do not repeat") });
  expect((await limiter.peek("api", "ann")).limit).toBe(1_020);
});

it.each(["fail", "loseReplies"] as const)(
  "a hub lists and records a ban once after the fault %s",
  async (fault) => {
    const { site, network, isolate } = await start();
    for (const method of ["announce", "changed"]) {
      network[fault]({ to: "weur", method, times: 1 });
    }
    await callApi(isolate, "/v1/block", { rule: "api", key: "ann", seconds: 600 });
    await site.advance(SECOND);
    expect((await callApi(isolate, "/v1/blocks")).body.blocks).toHaveLength(1);
    expect(site.objects("weur")[0]?.storage.rows.get("changes")).toHaveLength(1);
  },
);

it("20 waiting reservations share their probes of an overloaded owner, and one log line", async () => {
  const { site, network, limiter } = await start();
  network.fail(COMMANDS, createOverloadError());
  await repeat(20, () =>
    expect(limiter.reserve("api", "ann", { wait: "3s" })).rejects.toMatchObject(UNAVAILABLE),
  );
  // Each caller makes one attempt, and releases its ticket at the end.
  expect(network.calls(COMMANDS).length).toBeLessThanOrEqual(2 * 20 + 5);
  expect(site.logs("call-failed")).toHaveLength(1);
});

it("queued requests back off from an overloaded owner, and are served once it has recovered", async () => {
  const { site, network, isolate } = await start({
    match: { path: "/" },
    limit: 20,
    window: "5s",
    over: "wait",
    wait_max: "20s",
  });
  const send = () => repeat(20, async () => (await isolate.fetch()).status);
  await send();
  const heal = network.fail(COMMANDS, createOverloadError());
  const statuses = send();
  await site.advance(3 * SECOND);
  expect(network.calls(COMMANDS).length).toBeGreaterThan(20);
  expect(network.calls(COMMANDS).length).toBeLessThanOrEqual(20 + 5);
  heal();
  expect(await statuses).toEqual(Array(20).fill(200));
  expect(site.logs("call-failed")).toEqual([]);
});
