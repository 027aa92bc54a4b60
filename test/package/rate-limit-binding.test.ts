/** Compares `createRateLimitBinding` with Wrangler's local implementation of Cloudflare's rate limiting binding. */
import { afterAll, beforeAll, expect, it } from "vitest";
import { tsc } from "./compile.ts";
import { bin, buildConfig, createProject, type DevServer, startDevServer } from "./tools.ts";

const WORKER = `
import { createRateLimitBinding } from "onecount/adapters";
import { createLimiter } from "onecount/core";
export { KeyOwner } from "onecount/core";

const limiter = createLimiter({ rules: { small: { limit: 5, window: "1m" }, large: { limit: 20, window: "1m" } } });
const replacements: Record<string, RateLimit> = {
  small: createRateLimitBinding(limiter, "small"),
  large: createRateLimitBinding(limiter, "large"),
};
// @ts-expect-error The rule's name is misspelled.
createRateLimitBinding(limiter, "smal");

export default {
  async fetch(request: Request, env: Record<string, RateLimit>) {
    const { rule, calls } = await request.json<{ rule: string; calls: RateLimitOptions[] }>();
    const play = async (binding: RateLimit) => {
      const results: unknown[] = [];
      for (const call of calls) results.push(await binding.limit(call).catch(() => "throws"));
      return results;
    };
    return Response.json({ real: await play(env[rule]), replacement: await play(replacements[rule]) });
  },
};`;

let folder: string;
let worker: DevServer;
beforeAll(async () => {
  const ratelimits = Object.entries({ small: 5, large: 20 }).map(([name, limit]) => ({
    name,
    namespace_id: `${limit}`,
    simple: { limit, period: 60 },
  }));
  folder = createProject("binding", {
    "src/index.ts": WORKER,
    "wrangler.jsonc": buildConfig("binding", { ratelimits }),
  });
  worker = await startDevServer(folder, bin("wrangler"), "dev");
});
afterAll(() => worker?.stop());

interface Call {
  readonly key: string | null;
  readonly delta?: number;
}

/** The real binding resets at each full minute, so a run that crosses one is repeated with new keys. */
async function compare(rule: string, calls: readonly Call[]): Promise<unknown> {
  for (;;) {
    const [minute, prefix] = [Math.floor(Date.now() / 60_000), crypto.randomUUID()];
    const unique = calls.map((call) => ({ ...call, key: call.key === null ? null : prefix + call.key }));
    const response = await fetch(worker.url, {
      method: "POST",
      body: JSON.stringify({ rule, calls: unique }),
    });
    const results = await response.json();
    if (Math.floor(Date.now() / 60_000) === minute) {
      return results;
    }
  }
}

const withDeltas = (...deltas: number[]): Call[] => deltas.map((delta) => ({ key: "a", delta }));
const repeat = (count: number, key: string): Call[] => Array(count).fill({ key });

it("the result of createRateLimitBinding is assignable to RateLimit, and a misspelled rule name is a type error", () => {
  const options = "--ignoreConfig --strict --noEmit --lib esnext --module esnext --moduleResolution bundler";
  expect(tsc(folder, ...options.split(" "), "--types", "@cloudflare/workers-types", "src/index.ts")).toBe("");
});

// "+" is an allowed call, "-" a rejected one, and "!" an error.
it.each<[string, string, Call[], string]>([
  ["allows calls up to the limit", "small", repeat(7, "a"), "+++++--"],
  ["allows calls up to a limit with a threshold", "large", repeat(22, "a"), `${"+".repeat(20)}--`],
  ["counts keys separately and case-sensitively", "small", [...repeat(6, "a"), ...repeat(1, "A")], "+++++-+"],
  ["accepts a long key", "small", repeat(6, "x".repeat(5_000)), "+++++-"],
  ["counts a delta", "small", withDeltas(2, 3, 1), "++-"],
  ["allows the delta that crosses the limit", "small", withDeltas(3, 3, 1, 3), "++--"],
  ["allows the delta that crosses a limit with a threshold", "large", withDeltas(1, 9, 9, 9, 1), "++++-"],
  ["allows one delta above the limit", "small", withDeltas(1, 100, 1, 100), "++--"],
  ["allows one delta above a limit with a threshold", "large", withDeltas(1, 100, 1), "++-"],
  ["rounds a delta down", "small", withDeltas(2.9, 2.9, 1, 1), "+++-"],
  [
    "throws for invalid arguments",
    "small",
    [...withDeltas(0, -1, 0.5), { key: null }, { key: "a" }],
    "!!!!+",
  ],
])("%s, as the real binding does", async (_title, rule, calls, signs) => {
  const expected = Array.from(signs, (sign) => (sign === "!" ? "throws" : { success: sign === "+" }));
  expect(await compare(rule, calls)).toEqual({ real: expected, replacement: expected });
});
