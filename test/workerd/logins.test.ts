/** `limiter.attempt` in the real runtime. Each limiter has the state of a separate isolate. */
import { env } from "cloudflare:workers";
import { expect, it } from "vitest";
import { createLimiter } from "../../presets/library.ts";

const OFFICE = "198.51.100.130";
const FAILURES = { match: false, window: "1h", count: "failures", deadline: "10s" } as const;

/** Returns a function that makes an attempt in one of ten isolates, and resolves to true if its password was checked. */
function createLogin(limit: number, variables = {}) {
  const bindings = { ...env, RULES: undefined, KEY_SECRET: crypto.randomUUID(), ...variables };
  const rules = { ip: { ...FAILURES, limit: 3 }, account: { ...FAILURES, limit } };
  // Limiters with equal options would share their state.
  const limiters = Array.from({ length: 10 }, (_, index) =>
    createLimiter({ rules, env: bindings, corsOrigins: `https://site${index}.example` }),
  );

  return async (index: number, account: string, isRight: boolean, ip?: string): Promise<boolean> => {
    const request = ip
      ? new Request("https://site.example", { headers: { "CF-Connecting-IP": ip } })
      : undefined;
    const limiter = limiters[index % limiters.length] as (typeof limiters)[number];
    const { rejection } = await limiter.attempt({ ip: request, account }, () => isRight, {
      failed: (value) => !value,
    });
    return rejection === undefined;
  };
}

const countInParallel = async (length: number, run: (index: number) => Promise<boolean>): Promise<number> =>
  (await Promise.all(Array.from({ length }, (_, index) => run(index)))).filter(Boolean).length;

it("checks all right passwords, and only as many parallel guesses as a limit above 10 allows", async () => {
  const logIn = createLogin(12);
  expect(await countInParallel(10, (index) => logIn(index, "bob", true))).toBe(10);
  expect(await countInParallel(30, (index) => logIn(index, "ann", false))).toBe(12);
});

it("ONECOUNT_ALLOW lifts the limit of the IP address, but not that of an account", async () => {
  const logIn = createLogin(5, { ONECOUNT_ALLOW: OFFICE });
  expect(await countInParallel(8, (index) => logIn(0, `user${index}`, false, OFFICE))).toBe(8);
  expect(await countInParallel(8, () => logIn(0, "ann", false, OFFICE))).toBe(5);
});
