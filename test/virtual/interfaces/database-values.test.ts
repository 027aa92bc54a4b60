/** Database drivers return integers as `bigint` or as text, and booleans as 1 or 0. A middleware's functions can return them. */
import { describe, expect, it } from "vitest";
import { SETUPS, setUpLimiter } from "../support/attempts.ts";
import { deploy } from "../support/deployment.ts";

const ANCHOR = Date.UTC(2026, 0, 15, 9);

const getUser = ({ headers }: Request): string => headers.get("x-user") ?? "";

/** Ten users of one IP address send a request each. */
async function sendTen(setup: (typeof SETUPS)[number], functions: object) {
  const site = await deploy({
    rules: { api: { match: false, limit: 5, limits: { 2: 7 }, window: "month" } },
    worker: (scope) => {
      const limiter = setUpLimiter(setup, scope);
      return { limiter, fetch: limiter.protect(() => new Response("ok"), "api", functions).fetch };
    },
  });
  const isolate = site.startIsolate();

  let allowed = 0;
  for (let user = 0; user < 10; user += 1) {
    allowed += Number((await isolate.fetch("/", { headers: { "x-user": `${user}` } })).ok);
  }
  return { allowed, faults: site.logs("callback-fault").length, limiter: isolate.limiter };
}

describe.each(SETUPS)("%s", (setup) => {
  it.each<[string, unknown, number]>([
    ["cost", 5n, 1],
    ["cost", "5", 1],
    ["cost", 10n ** 400n, 0],
    ["limit", 8n, 8],
    ["limit", "8", 8],
    ["limit", "8.00", 8],
    ["limit", 0n, 0],
    ["plan", 2, 7],
    ["plan", 2n, 7],
    ["skip", 1, 10],
    ["skip", 1n, 10],
    ["skip", 0, 5],
    ["skip", 0n, 5],
  ])("uses the result of %s, %o", async (name, value, allowed) => {
    expect(await sendTen(setup, { [name]: () => value })).toMatchObject({ allowed, faults: 0 });
    expect(await sendTen(setup, { [name]: async () => value })).toMatchObject({ allowed, faults: 0 });
  });

  it.each<[string, unknown]>([
    ["cost", -1n],
    ["limit", -1n],
    ["limit", ""],
    ["limit", "pro"],
    ["limit", "Infinity"],
    ["skip", "1"],
    ["skip", 2],
    ["anchor", "20260115"],
  ])("reports the result of %s, %o, and applies the rule", async (name, value) => {
    expect(await sendTen(setup, { [name]: () => value })).toMatchObject({ allowed: 5, faults: 1 });
  });

  it("counts each bigint key separately, also beyond the safe integers", async () => {
    for (const first of [0n, 2n ** 62n]) {
      const key = (request: Request) => first + BigInt(getUser(request));
      const { allowed, limiter } = await sendTen(setup, { key });
      expect(allowed).toBe(10);
      expect(await limiter.peek("api", `${first}`)).toMatchObject({ remaining: 4 });
    }
  });

  it.each([BigInt(ANCHOR), `${ANCHOR}`])("starts the periods at the anchor %o", async (anchor) => {
    const { faults, limiter } = await sendTen(setup, { key: () => "ann", anchor: () => anchor });
    const { reset } = await limiter.peek("api", "ann");
    expect([faults, new Date(reset).toISOString().slice(8)]).toEqual([0, "15T09:00:00.000Z"]);
  });
});

it("charges a bigint from costAfter", async () => {
  expect(await sendTen("embedded", { costAfter: () => 5n })).toMatchObject({ allowed: 1, faults: 0 });
});
