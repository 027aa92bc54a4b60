/** Credits and dated refunds through every entry point, across periods, restarts and edits. */
import { describe, expect, it } from "vitest";
import { isFull } from "../../length.ts";
import { writeInput } from "../support/command.ts";
import { DAY, MINUTE, SECOND } from "../support/deployment.ts";
import { deployForAllTests } from "../support/front-ends.ts";

const RULES = {
  api: { window: "month", limit: 10, limits: { prepaid: 0 } },
  prepaid: { window: "month", limit: 0 },
  moved: { window: "month", limit: 10 },
  large: { window: "month", limit: 1_000, threshold: 1, lease: 0 },
  short: { limit: 0, window: "1m", algorithm: "fixed-window" },
  sliding: { limit: 10, window: "1h" },
  methods: { window: "month", limit: 10, limits: { by: "method", POST: 5 } },
} as const;

const { at, advance, now, getSite, deployEmpty } = deployForAllTests({
  rules: RULES,
  env: { KEY_DISPLAY: "plain" },
  worker({ createLimiter, getLimitResult, load, rules }) {
    const limiter = createLimiter({ rules, plugins: [load("api").api] });
    const { fetch } = limiter.protect(
      (request: Request) => Response.json(getLimitResult(request)),
      "prepaid",
      {
        key: (request) => request.headers.get("x-user"),
        onDenied: (_, result) => Response.json(result),
      },
    );
    return { limiter, fetch };
  },
});
const { code, binding, http, client, cli } = at("LHR");

/** Sends a request under the rule `prepaid` to an isolate that makes no calls. */
const visit = async (user: string) =>
  (await at("ORD").fetch("/", { headers: { "x-user": user } })).json<Record<string, unknown>>();
const buy = (rule: string, key: string, amount: number, options = {}) =>
  code("topUp", rule, key, amount, { carryOver: true, ...options });

interface Fields {
  readonly amount?: number;
  readonly cost?: number;
  readonly expiresAt?: string;
  readonly chargedAt?: number;
}

function toFlags({ amount = 0, cost, expiresAt, chargedAt }: Fields): string[] {
  if (cost !== undefined) {
    return [String(cost), "--charged-at", String(chargedAt)];
  }
  const expiry = expiresAt === undefined ? [] : ["--expires-at", expiresAt];
  return [String(Math.abs(amount)), amount < 0 ? "--take-back" : "--carry-over", ...expiry];
}

type Method = "topUp" | "refund";
const toRoute = (method: Method): string => (method === "topUp" ? "top-up" : method);
const toRequest = (method: Method, key: string, fields: Fields) => ({
  rule: "api",
  key,
  ...fields,
  ...(method === "topUp" && { carryOver: true }),
});

const FRONT_ENDS = Object.entries<(method: Method, key: string, fields: Fields) => Promise<unknown>>({
  code: (method, key, { amount, ...options }) =>
    method === "topUp" ? buy("api", key, amount as number, options) : code(method, "api", key, options),
  binding: (method, key, fields) => binding(method, toRequest(method, key, fields)),
  http: async (method, key, fields) => (await http(toRoute(method), toRequest(method, key, fields))).decision,
  client: (method, key, fields) => client[method](toRequest(method, key, fields) as never),
  cli: async (method, key, fields) =>
    JSON.parse((await cli(toRoute(method), "api", key, ...toFlags(fields), "--json")).stdout).decision,
});

describe("credits", () => {
  it("can pay under a limit of 0, so that limit logs no warning", async () => {
    expect(await visit("visitor")).toMatchObject({ success: false });
    expect(getSite().logs("denies-all")).toEqual([]);
  });

  it.each(FRONT_ENDS)("are bought and taken back (%s)", async (key, send) => {
    const expiresAt = new Date(now() + 400 * DAY).toISOString();
    expect(await send("topUp", key, { amount: 500 })).toMatchObject({
      limit: 510,
      remaining: 510,
      credits: 500,
    });
    await send("topUp", key, { amount: 70, expiresAt });
    expect(await send("topUp", key, { amount: -50, expiresAt })).toMatchObject({ credits: 520 });
    expect(await code("limit", "api", key, { cost: 15 })).toMatchObject({
      success: true,
      remaining: 515,
      credits: 515,
    });
    expect((await binding("inspect", "api", key))[0]).toMatchObject({
      credits: 515,
      creditsSpent: 5,
      creditLots: [{ amount: 15, until: Date.parse(expiresAt) }, { amount: 500 }],
    });
    expect((await cli("inspect", "api", key)).stdout).toMatch(/CREDITS.* 515 /s);
  });

  it("are reported as missing by `inspect`, without a date, under a limit of 0", async () => {
    const inspect = async (rule: string): Promise<string> => (await cli("inspect", rule, "spender")).stdout;
    const outputs = [await inspect("prepaid")];
    await code("limit", "prepaid", "spender");
    outputs.push(await inspect("prepaid"));
    for (const rule of ["prepaid", "api"]) {
      await buy(rule, "spender", 2);
    }
    expect(await inspect("prepaid")).toContain("not blocked");
    await code("limit", "prepaid", "spender", { cost: 2 });
    outputs.push(await inspect("prepaid"));
    for (const output of outputs) {
      expect(output).toContain("no quota and no credits");
      expect(output).not.toMatch(/RESETS|until/);
    }
    await cli("block", "prepaid", "spender", "--for", "1h");
    expect(await inspect("prepaid")).toMatch(/banned until \S+, no quota and no credits/);
    await code("limit", "api", "spender", { cost: 12 });
    expect(await inspect("api")).toContain("over its limit until");
    // These limits of 0 end, so their dates are useful.
    await cli("override", "api", "spender", "--limit", "0", "--for", "1h");
    expect(await inspect("api")).not.toContain("no quota");
    await cli("change", "sliding", "--limit", "0", "--for", "1h");
    await advance(5 * SECOND);
    await code("limit", "sliding", "spender");
    expect(await inspect("sliding")).toContain("over its limit until");
    await cli("change", "sliding", "--end");
  });

  it("pay under a limit of 0 from the rule, a plan or the code", async () => {
    await Promise.all(
      (
        [
          ["prepaid", {}],
          ["api", { plan: "prepaid" }],
          ["api", { limit: 0 }],
          ["short", {}],
        ] as const
      ).map(async ([rule, options], index) => {
        const key = `zero-${index}`;
        const spend = (cost: number) => code("limit", rule, key, { cost, ...options });
        expect(await spend(1)).toMatchObject({ success: false, reason: "denied" });
        expect(await buy(rule, key, 9, options)).toMatchObject({ remaining: 9, credits: 9 });
        expect(await spend(4)).toMatchObject({ success: true, credits: 5 });
      }),
    );
    expect(await code("limit", "prepaid", "zero-0", { cost: 6 })).toMatchObject({
      reason: "too-large",
      retryAfter: 0,
      credits: 5,
    });
  });

  it("are held by a reservation, and spent by its settlement", async () => {
    await buy("prepaid", "reserving", 100);
    const { receipt, ...reserved } = await code("reserve", "prepaid", "reserving", { cost: 60 });
    expect(reserved).toMatchObject({ success: true, remaining: 40, credits: 40 });
    expect(await code("reserve", "prepaid", "reserving", { cost: 60 })).toMatchObject({ reason: "limit" });
    await code("settle", receipt, 25);
    expect(await code("peek", "prepaid", "reserving")).toMatchObject({ remaining: 75, credits: 75 });
  });

  it("survive a restart, an edit of the limit, and months without requests", async () => {
    await deployEmpty();
    await buy("api", "code", 500);
    await buy("api", "code", 20, { expiresAt: now() + 400 * DAY });
    await code("limit", "api", "code", { cost: 15 });
    await advance(MINUTE);
    await getSite().redeploy({ rules: { ...RULES, api: { ...RULES.api, limit: 12 } } });
    await advance((isFull ? 120 : 31) * DAY);
    expect(await code("peek", "api", "code")).toMatchObject({ limit: 527, remaining: 527, credits: 515 });
  });

  it("are spent at an isolate that only knows its hub's list, until access is denied again", async () => {
    await deployEmpty();
    await buy("prepaid", "ann", 5);
    await advance(SECOND);
    await getSite().redeploy();
    await advance((isFull ? 120 : 31) * DAY);
    await visit("first");
    // Once the list has arrived, this isolate rejects clients without credits by itself.
    await advance(SECOND);
    expect((await visit("nobody")).source).toBe("local");
    const results = [];
    for (let sent = 0; sent < 6; sent += 1) {
      results.push(await visit("ann"));
    }
    expect(results.map(({ success, credits }) => success && credits)).toEqual([4, 3, 2, 1, 0, false]);
    expect(results.at(-1)).toMatchObject({ reason: "denied", retryAfter: 0 });
  });

  it("return in a refund for an earlier period, which frees no quota", async () => {
    await deployEmpty();
    for (const [key] of FRONT_ENDS) {
      await buy("api", key, 515);
      await code("limit", "api", key, { cost: 20 });
    }
    const chargedAt = now();
    await advance(31 * DAY);
    for (const [key, send] of FRONT_ENDS) {
      await code("limit", "api", key, { cost: 10 });
      expect(await send("refund", key, { cost: 20, chargedAt }), key).toMatchObject({
        remaining: 515,
        credits: 515,
      });
    }
  });
});

it("an export moves credits to a new secret, and an import adds them once", async () => {
  await deployEmpty();
  const expiresAt = now() + 900 * DAY;
  await buy("moved", "ann", 100);
  await buy("moved", "ann", 30, { expiresAt });
  await code("limit", "moved", "ann", { cost: 20 });
  await buy("moved", "debtor", -7);
  await buy("moved", "erased", 5);
  const readExport = async (...args: string[]) => (await cli("export", "--rule", "moved", ...args)).stdout;
  const countEntries = async (...args: string[]) => JSON.parse(await readExport(...args)).credits?.length;
  await advance(SECOND);
  expect(await countEntries()).toBe(3);

  await getSite().redeploy({ env: { KEY_SECRET: "a secret that replaces a lost one" } });
  await http("forget", { key: "erased", rule: "moved" });
  await buy("moved", "ann", 1);
  await advance(SECOND);
  expect(await countEntries("--inactive")).toBe(2);
  const file = writeInput(await readExport("--inactive"));
  expect((await cli("import", file)).stdout).toContain("2 imported");
  expect((await cli("import", file)).stdout).toMatch(/"key=ann": skipped: .*0 imported.* 2 skipped/s);
  expect((await binding("inspect", "moved", "ann"))[0]).toMatchObject({
    credits: 121,
    creditLots: [{ amount: 20, until: expiresAt }, { amount: 101 }],
  });
  expect(await code("peek", "moved", "debtor")).toMatchObject({ remaining: 10, credits: -7 });

  const [entry] = JSON.parse(await readExport()).credits;
  const invalid = [
    { ...entry, lots: [{ amount: -1, until: "forever" }] },
    { ...entry, rule: "methods" },
  ];
  expect((await http("import", { credits: invalid })).failed).toMatchObject([
    { list: "credits", message: expect.stringContaining("lots: expected a list") },
    { list: "credits", message: expect.stringContaining("separate counter for each plan") },
  ]);
});

describe("a refund", () => {
  it("for the previous period does not let more jobs pass the limit", async () => {
    await deployEmpty();
    await code("limit", "api", "jobs", { cost: 3, limit: 5 });
    const chargedAt = now();
    await advance(31 * DAY);
    await code("limit", "api", "jobs", { cost: 5, limit: 5 });
    await code("refund", "api", "jobs", { cost: 3, chargedAt, idempotencyKey: "job" });
    await code("refund", "api", "jobs", { cost: 3, chargedAt });
    expect(await code("limit", "api", "jobs", { limit: 5 })).toMatchObject({ success: false });
  });

  it("returns a cost whose isolate was evicted before it could report", async () => {
    await deployEmpty();
    await code("limit", "large", "restart");
    await code("limit", "large", "restart", { cost: 500 });
    await getSite().redeploy();
    const before = await code("peek", "large", "restart");
    const after = await code("refund", "large", "restart", { cost: 500, idempotencyKey: "job" });
    expect(after.remaining - before.remaining).toBe(500);
  });
});

it("refuses invalid calls in code and over HTTP, and says what is allowed", async () => {
  const cases = [
    ["api", { amount: -5 }, "amount: expected an integer from 1 to 10000000000000, got -5"],
    ["api", { amount: 0, carryOver: true }, "or a negative one to take credits back, got 0"],
    ["api", { amount: 5, carryOver: "yes" }, "carryOver: expected true or false"],
    ["api", { amount: 5, expiresAt: "2190-01-01" }, "expiresAt: only credits expire"],
    ["api", { amount: 5, carryOver: true, expiresAt: 1_900_000_000 }, "expiresAt: expected a Date"],
    [
      "api",
      { amount: 5, carryOver: true, expiresAt: "2020-01-01" },
      "expiresAt: expected a time in the future",
    ],
    ["sliding", { amount: 5, carryOver: true }, "has no period for a top-up"],
    ["methods", { amount: 5, carryOver: true }, "has a separate counter for each plan"],
  ] as const;
  for (const [rule, { amount, ...options }, message] of cases) {
    expect((await code("topUp", rule, "invalid", amount, options)).message).toContain(message);
    const response = await http("top-up", { rule, key: "invalid", amount, ...options });
    expect(response).toMatchObject({ status: 400, detail: expect.stringContaining(message) });
  }
  expect((await code("refund", "api", "invalid", { chargedAt: "2190-01-01" })).message).toContain(
    "chargedAt: expected a time in the past",
  );
  expect(await code("peek", "api", "invalid")).not.toHaveProperty("credits");
});
