/** Whoever guesses the admin token is slowed and stands in the log; whoever has it notices nothing. */

import { beforeEach, describe, expect, it, vi } from "vitest";
import { GUESS_DELAY, GUESS_LOG_RESET_AFTER, GUESS_RULE_VERSION } from "../../plugins/api/guesses.ts";
import { type FreshWorker, freshWorker, ruleOf } from "./fresh-worker.ts";
import { wholeOf } from "./seen.ts";

const TOKEN = "correct horse battery staple";
const [GUESSER, OTHER] = ["203.0.113.9", "203.0.113.10"];
/** Guesses that one address has in a minute. */
const FREE = 30;

let pauses = 0;
let lines: string[] = [];
beforeEach(() => {
  [pauses, lines] = [0, []];
  const { setTimeout } = globalThis;
  // Pauses are counted, and nobody waits for them.
  vi.spyOn(globalThis, "setTimeout").mockImplementation(((run: () => void, ms?: number) => {
    if (ms === GUESS_DELAY) pauses += 1;
    return setTimeout(run, ms === GUESS_DELAY ? 0 : ms);
  }) as typeof globalThis.setTimeout);
  for (const how of ["info", "warn", "error", "log"] as const)
    vi.spyOn(console, how).mockImplementation((line: string) => void lines.push(line));
});

const call = (worker: FreshWorker, token: string | undefined, ip = GUESSER, path = "/v1/rules") =>
  worker.fetch(`/_onecount${path}`, { ip, ...(token && { headers: { Authorization: `Bearer ${token}` } }) });

async function guess(worker: FreshWorker, times: number, ip = GUESSER): Promise<Set<string>> {
  const answers = new Set<string>();
  for (let sent = 0; sent < times; sent += 1)
    answers.add(await wholeOf(await call(worker, `guess ${sent}`, ip)));
  return answers;
}

describe.each([
  ["a token is set", { RULES: [ruleOf()], ADMIN_TOKEN: TOKEN }],
  ["none is set", { RULES: [ruleOf()] }],
  ["the rules cannot be read", { RULES: [{ name: "bad" }], ADMIN_TOKEN: TOKEN }],
  ["nothing is enforced", { RULES: [ruleOf()], ADMIN_TOKEN: TOKEN, ENFORCE: "false" }],
])("where %s", (_where, variables) => {
  it("who guesses more often than people do is answered the same, and late", async () => {
    const worker = await freshWorker(variables);
    const nothing = await wholeOf(await call(worker, undefined));
    expect([...(await guess(worker, FREE))]).toEqual([nothing]);
    expect(pauses).toBe(0);
    expect([...(await guess(worker, 320))]).toEqual([nothing]);
    expect(pauses).toBe(320);
  });
});

let aheadMs = 0;
/** Stops the clock later than any test before has seen it: the isolate's log has room for all its lines again. */
function withRoomInTheLog(): void {
  aheadMs += 3 * GUESS_LOG_RESET_AFTER;
  vi.useFakeTimers({ toFake: ["Date"], now: Date.now() + aheadMs });
}

describe("a guesser", () => {
  it("keeps nobody out who has the token, nor slows anybody else", async () => {
    const worker = await freshWorker({ RULES: [ruleOf()], ADMIN_TOKEN: TOKEN });
    await guess(worker, FREE + 5);
    expect(pauses).toBe(5);
    for (let sent = 0; sent < FREE; sent += 1) expect((await call(worker, TOKEN)).status).toBe(200);
    await guess(worker, 5, OTHER);
    for (let sent = 0; sent < FREE; sent += 1) await call(worker, undefined);
    expect(pauses).toBe(5);
  });

  it("is known at every isolate", async () => {
    const shared = { RULES: [ruleOf()], ADMIN_TOKEN: TOKEN, KEY_SECRET: crypto.randomUUID() };
    const [one, two] = [await freshWorker(shared), await freshWorker(shared)];
    await guess(one, FREE + 1);
    expect(pauses).toBe(1);
    await guess(two, FREE);
    expect(pauses).toBe(2);
  });

  it("stands in the log ever less often, without address and token", async () => {
    withRoomInTheLog();
    const worker = await freshWorker({ RULES: [ruleOf()], ADMIN_TOKEN: TOKEN });
    await guess(worker, 350);
    const events = lines.map(
      (line) => JSON.parse(line) as { event: string; rule?: string; guesses?: number },
    );
    expect(events.flatMap(({ event, guesses }) => (event === "wrong-token" ? [guesses] : []))).toEqual([
      1, 10, 100,
    ]);
    // What owners say of any client that is blocked.
    const others = events.filter(({ event }) => event !== "wrong-token");
    expect(others).toMatchObject([
      { event: "claim", rule: "admin-token" },
      { event: "block", rule: "admin-token" },
    ]);
    expect(lines.join("\n")).not.toMatch(/203\.0\.113|guess \d|correct/);
  });

  it("is news again after an hour without one", async () => {
    withRoomInTheLog();
    const worker = await freshWorker({ RULES: [ruleOf()], ADMIN_TOKEN: TOKEN });
    const logged = () =>
      lines.splice(0).flatMap((line) => (JSON.parse(line) as { guesses?: number }).guesses ?? []);
    await guess(worker, 12);
    expect(logged()).toEqual([1, 10]);
    vi.setSystemTime(Date.now() + GUESS_LOG_RESET_AFTER);
    await guess(worker, 1);
    expect(logged()).toEqual([]);
    vi.setSystemTime(Date.now() + GUESS_LOG_RESET_AFTER + 1);
    await guess(worker, 12);
    expect(logged()).toEqual([1, 10]);
  });

  it("is no client of the site's: the live page does not show it", async () => {
    const worker = await freshWorker({ RULES: [ruleOf({ limit: 1, threshold: 1 })], ADMIN_TOKEN: TOKEN });
    await guess(worker, FREE + 1);
    for (let sent = 0; sent < 2; sent += 1) await worker.fetch("/", { ip: OTHER });
    const { body } = await call(worker, TOKEN, OTHER, "/v1/live");
    let told = "";
    for await (const text of body?.pipeThrough(new TextDecoderStream()) ?? []) {
      told += text;
      // A hub first says all that holds, in one message.
      if (/"news":\[\{/.test(told)) break;
    }
    expect(told).not.toContain(GUESS_RULE_VERSION);
  });

  it("is none in what hubs count either", async () => {
    vi.useFakeTimers();
    const called: string[] = [];
    const REGION_HUB = { getByName: () => ({ report: async () => void called.push("report") }) };
    const worker = await freshWorker({ RULES: [ruleOf()], ADMIN_TOKEN: TOKEN, REGION_HUB });
    for (let last = 0; last < 200; last += 1) await guess(worker, 5, `198.51.100.${last}`);
    await vi.advanceTimersByTimeAsync(30_000);
    expect(called).toEqual([]);
  });
});
