/** What a paying customer has before an edit or a new secret, it has afterwards. */
import { describe, expect, it } from "vitest";
import type { QuotaWarning } from "../../../presets/library.ts";
import { DAY, type Deployment, deploy, HOUR, MINUTE, type Rules, SECOND } from "../support/deployment.ts";
import { ADMIN_TOKEN, createFrontEnds } from "../support/front-ends.ts";

const [FIRST, SECOND_SECRET] = ["first-0123456789abcdef0123456789", "second-0123456789abcdef0123456789"];
const ROTATED = { KEY_SECRET: SECOND_SECRET, KEY_SECRET_PREVIOUS: FIRST };
const monthly = {
  match: false,
  limit: 1_000,
  limits: { pro: 100_000 },
  window: "month",
  usage: true,
} as const;
const prepaid = { ...monthly, limit: 0 } as const;

async function start(api: Rules[string]) {
  const warnings: QuotaWarning[] = [];
  const WARN_QUEUE = { send: async (warning: QuotaWarning) => void warnings.push(warning) };
  const site = await deploy({ rules: { api }, env: { KEY_SECRET: FIRST, WARN_QUEUE, ADMIN_TOKEN } });
  const change = async (edit: object, env: object = {}) => {
    await site.advance(MINUTE);
    await site.redeploy({ rules: { api: { ...api, ...edit } }, env });
  };
  return { site, warnings, change, ...createFrontEnds(() => site.startIsolate()) };
}

const ALIKE = [
  ["a new secret", {}, ROTATED],
  ["an edit of owners", { owners: 64 }, {}],
  ["an edit of time_zone", { time_zone: "Europe/Berlin" }, {}],
] as const;

describe.each(ALIKE)("after %s", (_, edit, env) => {
  it.each([
    ["has used 5 % of its plan", { cost: 5_000, plan: "pro" }, 0],
    ["has spent 2 % of its credits", { cost: 2_000 }, 50_000],
    ["has been warned already", { cost: 850 }, 0],
  ])("a customer that %s keeps its count, and gets no warning", async (_, request, credits) => {
    const { site, code, change, warnings } = await start({ ...monthly, warn_at: [0.8, 1] });
    if (credits > 0) {
      await code("topUp", "api", "ann", credits, { carryOver: true });
    }
    const { remaining } = await code("limit", "api", "ann", request);
    await change(edit, env);
    warnings.length = 0;

    expect(await code("limit", "api", "ann", { ...request, cost: 1 })).toMatchObject({
      remaining: remaining - 1,
    });
    await site.advance(HOUR);
    expect(warnings).toEqual([]);
  });

  it("the next month pays only for the excess of the last reply", async () => {
    const { site, code, change } = await start(monthly);
    await code("settle", (await code("reserve", "api", "ann", { cost: 900 })).receipt, 1_080);
    await change(edit, env);
    expect(await code("limit", "api", "ann")).toMatchObject({ success: false });

    await site.advanceTo("2027-02-10");
    expect(await code("limit", "api", "ann")).toMatchObject({ success: true, used: 81 });
  });

  it("a debt waits for a customer that returns weeks later", async () => {
    const { site, code, change } = await start(monthly);
    await code("settle", (await code("reserve", "api", "ann", { cost: 900 })).receipt, 1_080);
    await change(edit, env);
    await code("limit", "api", "bob");

    await site.advanceTo("2027-02-25");
    expect(await code("limit", "api", "ann")).toMatchObject({ used: 81 });
  });
});

describe.each([...ALIKE, ["an edit to a week", { window: "week" }, {}]] as const)(
  "after %s",
  (_, edit, env) => {
    it("a charge without a plan takes no credits while the plan has quota", async () => {
      const { code, change } = await start(monthly);
      await code("limit", "api", "ann", { cost: 5_000, plan: "pro" });
      await code("topUp", "api", "ann", 3_000, { carryOver: true, plan: "pro" });
      await change(edit, env);
      expect(await code("charge", "api", "ann", 2_500)).toMatchObject({ credits: 3_000 });
    });

    it("a refund returns the credits that a request has spent, once", async () => {
      const { site, code, change } = await start(prepaid);
      await code("topUp", "api", "ann", 500, { carryOver: true });
      await code("limit", "api", "ann", { cost: 400 });
      const refund = { cost: 400, chargedAt: site.now, idempotencyKey: "job-1" };
      await change(edit, env);

      expect(await code("refund", "api", "ann", refund)).toMatchObject({ credits: 500 });
      expect(await code("refund", "api", "ann", { ...refund, idempotencyKey: "other" })).toMatchObject({
        credits: 500,
      });
    });

    it.each([false, true])(
      "a reservation costs what it is settled with (the account has moved: %s)",
      async (hasMoved) => {
        const { site, code, change } = await start(prepaid);
        await code("topUp", "api", "ann", 1_000, { carryOver: true });
        const { receipt } = await code("reserve", "api", "ann", { cost: 800, hold: "5m" });
        await change(edit, env);
        if (hasMoved) {
          expect(await code("limit", "api", "ann", { cost: 201 })).toMatchObject({
            success: false,
            credits: 200,
          });
        }

        await code("settle", receipt, 10);
        await site.advance(HOUR);
        expect(await code("peek", "api", "ann")).toMatchObject({ credits: 990 });
        expect(await code("usage", "api", "ann")).toMatchObject({ allowed: 10 });
      },
    );

    it("a charge that is repeated after its account has expired is billed once", async () => {
      const { site, code, change } = await start({ ...monthly, window: "day" });
      const charge = () => code("charge", "api", "ann", 30, { idempotencyKey: "job-1" });
      await charge();
      await change(edit, env);
      await site.advance(10 * DAY);

      expect(await charge()).toMatchObject({ duplicate: true });
      await site.advance(HOUR);
      const range = { from: Date.parse("2027-01-01"), to: site.now };
      expect(await code("usage", "api", "ann", range)).toMatchObject({ allowed: 30 });
    });
  },
);

it("what is left of a top-up lasts until the end of its month after an edit to a week", async () => {
  const { site, code, change } = await start(monthly);
  await code("topUp", "api", "ann", 500);
  await code("limit", "api", "ann", { cost: 1_200 });
  await change({ window: "week" });

  await site.advanceTo("2027-01-31");
  expect(await code("peek", "api", "ann")).toMatchObject({ remaining: 1_300 });
  await site.advanceTo("2027-02-02");
  expect(await code("peek", "api", "ann")).toMatchObject({ remaining: 1_000 });
});

it("a first billing day waits for the end of the period, also if its command moves the account", async () => {
  const { code, change } = await start(monthly);
  const { reset } = await code("limit", "api", "ann", { cost: 700 });
  await change({}, ROTATED);
  const charged = await code("charge", "api", "ann", 1, { anchor: Date.parse("2026-11-20") });
  expect(charged).toMatchObject({ used: 701, reset });
});

it("a second new secret does not undo a reset", async () => {
  const { site, code, change } = await start(monthly);
  await code("limit", "api", "ann", { cost: 700 });
  await change({}, ROTATED);
  await code("reset", "api", "ann");
  await site.advance(MINUTE);
  await change({}, { KEY_SECRET: "third-0123456789abcdef0123456789", KEY_SECRET_PREVIOUS: FIRST });
  expect(await code("limit", "api", "ann")).toMatchObject({ remaining: 999 });
});

it("two live secrets share one quota, and one set of idempotency keys", async () => {
  const { site } = await start({ ...monthly, limit: 10 });
  const before = site.startIsolate().limiter;
  await before.limit("api", "ann");
  await site.redeployWorkers({ env: ROTATED });
  const versions = [site.startIsolate("CDG").limiter, before];

  const duplicates = [];
  for (const limiter of versions) {
    duplicates.push((await limiter.charge("api", "ann", 2, { idempotencyKey: "job-1" })).duplicate);
  }
  let allowed = 0;
  for (let sent = 0; sent < 20; sent++) {
    allowed += Number((await versions[sent % 2]?.limit("api", "ann"))?.success);
  }
  expect([duplicates, allowed]).toEqual([[false, true], 7]);
});

it.each([
  ["charge", { cost: 5 }, 295],
  ["refund", { cost: 5 }, 305],
  ["peek", {}, 300],
  ["top-up", { amount: 5 }, 305],
])("%s over HTTP finds the account, also as an isolate's first call", async (route, fields, remaining) => {
  const { code, http, change } = await start(monthly);
  await code("limit", "api", "ann", { cost: 700 });
  await change({}, ROTATED);
  const reply = await http(route, { rule: "api", key: "ann", ...fields });
  expect(reply.decision ?? reply).toMatchObject({ remaining });
});

it("a token for other rules cannot settle a receipt from before an edit", async () => {
  const COUNT_TOKEN = "the count token of this test, which is long";
  const { api, http, change } = await start(monthly);
  const { receipt } = (await http("acquire", { rule: "api", key: "ann", cost: 800 })).decision;
  await change({ owners: 4 }, { COUNT_TOKEN, COUNT_TOKEN_RULES: "other" });

  const headers = { Authorization: `Bearer ${COUNT_TOKEN}` };
  expect(await api("settle", { receipt, cost: 0 }, { headers })).toMatchObject({
    status: 403,
    body: { code: "forbidden" },
  });
});

describe("the calls to owners", () => {
  it.each([
    ["a request", "limit", [], { ann: 5, bob: 2 }],
    ["a charge", "charge", [5, { idempotencyKey: "job-1" }], { ann: 3, bob: 2 }],
  ] as const)(
    "of %s include at most four for a move, and one for a client without an account",
    async (_, method, args, expected) => {
      const { site, code, change } = await start({ ...monthly, usage: false });
      await code("topUp", "api", "ann", 500, { carryOver: true });
      await change({}, ROTATED);
      const { limiter } = site.startIsolate();
      await limiter.peek("api", "nobody");

      const counts: Record<string, number> = {};
      for (const key of ["ann", "bob"]) {
        const before = site.network.calls({ to: "owner" }).length;
        await (limiter[method] as (...all: unknown[]) => unknown)("api", key, ...args);
        await site.advance(SECOND);
        counts[key] = site.network.calls({ to: "owner" }).length - before;
      }
      expect(counts).toEqual(expected);
    },
  );

  it("of a batch job stay within the limit of one invocation", async () => {
    const { site, change } = await start({ ...monthly, usage: false });
    await site.startIsolate().limiter.limit("api", "ann");
    await change({}, ROTATED);

    const isolate = site.startIsolate();
    const results = await isolate.run(() =>
      Promise.allSettled(
        Array.from({ length: 600 }, (_, id) =>
          isolate.worker.limiter.charge("api", `customer-${id}`, 5, { idempotencyKey: "job-1" }),
        ),
      ),
    );
    expect(results.filter(({ status }) => status === "rejected")).toEqual([]);
  });
});

describe("a region that has never run the earlier version", () => {
  const api = { match: { path: "/**" }, limit: 1, window: "month" } as const;
  const getStatus = async (site: Deployment, pop: string, ip = "203.0.113.7") =>
    (await site.startIsolate(pop).fetch("/", { ip })).status;

  it.each([
    ["a first KEY_SECRET", undefined, {}],
    ["an edit of owners", FIRST, { owners: 64 }],
  ] as const)("knows a customer's count at the first request after %s", async (_, KEY_SECRET, edit) => {
    const site = await deploy({ rules: { api }, env: { KEY_SECRET } });
    await getStatus(site, "LHR");
    await site.advance(MINUTE);
    await site.redeploy({ rules: { api: { ...api, ...edit } }, env: { KEY_SECRET: FIRST } });

    expect([await getStatus(site, "ORD"), await getStatus(site, "ORD", "203.0.113.8")]).toEqual([429, 200]);
  });

  it("and has missed its report learns of it once any region runs the edit", async () => {
    const site = await deploy({ rules: { api } });
    const heal = site.network.fail({ from: "hub", to: "hub" });
    await getStatus(site, "LHR");
    await site.advance(MINUTE);
    heal();
    await site.redeploy({ rules: { api: { ...api, owners: 64 } } });
    await getStatus(site, "ORD", "203.0.113.8");
    await site.advance(MINUTE);

    expect(await getStatus(site, "NRT")).toBe(429);
  });
});

describe("after an edit of time_zone", () => {
  it("a late settlement returns the unused quota", async () => {
    const { code, change } = await start(monthly);
    const { receipt } = await code("reserve", "api", "ann", { cost: 800, hold: "30s" });
    await change({ time_zone: "America/Chicago" });
    await code("limit", "api", "ann", { cost: 100 });
    await code("settle", receipt, 10);
    expect(await code("peek", "api", "ann")).toMatchObject({ used: 110 });
  });

  it("a refund reaches a charge from before the start of the new zone's month", async () => {
    const { site, code, change } = await start(monthly);
    await site.advanceTo("2027-02-01T01:00Z");
    await code("limit", "api", "ann", { cost: 800 });
    const chargedAt = site.now;
    await site.advance(DAY);
    await change({ time_zone: "America/Chicago" });

    const refund = (time: number | string) => code("refund", "api", "ann", { cost: 700, chargedAt: time });
    expect(await refund("2027-01-20")).toMatchObject({ used: 800 });
    expect(await refund(chargedAt)).toMatchObject({ used: 100 });
  });

  it("refunded usage does not return when the new zone's month begins", async () => {
    const { site, code, change } = await start(monthly);
    await code("limit", "api", "ann", { cost: 800 });
    await change({ time_zone: "Asia/Tokyo" });
    await code("refund", "api", "ann", { cost: 700 });

    await site.advanceTo("2027-01-31T20:00Z");
    expect(await code("peek", "api", "ann")).toMatchObject({ used: 100 });
  });
});

it.each([
  ["with credits", {}, 5],
  ["after an edit of time_zone", { time_zone: "America/Chicago" }, 0],
])("a late settlement frees no quota that a refund has freed, %s", async (_, edit, credits) => {
  const { site, code, change } = await start(monthly);
  if (credits > 0) {
    await code("topUp", "api", "ann", credits, { carryOver: true });
  }
  const { receipt } = await code("reserve", "api", "ann", { cost: 800, hold: "30s" });
  await site.advance(MINUTE);
  await code("refund", "api", "ann", { cost: 800 });
  await code("limit", "api", "ann", { cost: 900 });
  await change(edit);
  await code("limit", "api", "ann");

  await code("settle", receipt, 0);
  expect(await code("peek", "api", "ann")).toMatchObject({ remaining: 99 + credits });
});

it("a customer without quota gets the length of the current month, as after a move", async () => {
  const { site, code } = await start({ ...monthly, limits: { prepaid: 0 } });
  await code("topUp", "api", "ann", -50, { carryOver: true, plan: "prepaid" });
  await site.advanceTo("2027-02-10");
  const { retryAfter } = await code("unban", "api", "ann");
  expect(Math.round((retryAfter * SECOND) / DAY)).toBe(28);
});

it("an erasure leaves each address its own algorithm, in case the edit is undone", async () => {
  const { code, change } = await start(monthly);
  await code("limit", "api", "ann");
  await change({ window: "7d", algorithm: "token-bucket" });
  await code("limit", "api", "ann");
  await code("forget", "api", "ann");
  await code("limit", "api", "ann", { cost: 20 });
  await code("block", "api", "ann", 30);
  await change({});
  expect(await code("charge", "api", "ann", 1)).toMatchObject({ used: 1 });
});

it("a late settlement returns no credits that were spent before an edit restarted the counter", async () => {
  const { site, code, change } = await start(monthly);
  await code("topUp", "api", "ann", 500, { carryOver: true });
  await code("limit", "api", "ann", { cost: 1_500 });
  await change({ window: "week" });
  const { receipt } = await code("reserve", "api", "ann", { cost: 300, hold: "30s" });
  await site.advance(MINUTE);

  await code("settle", receipt, 0);
  expect(await code("peek", "api", "ann")).toMatchObject({ used: 0, remaining: 1_000 });
});

it("a refund returns an earlier day's credits after edits to a month and to another zone", async () => {
  const { site, code, change } = await start({ ...prepaid, window: "day" });
  await code("topUp", "api", "ann", 500, { carryOver: true });
  await code("limit", "api", "ann", { cost: 400 });
  const chargedAt = site.now;
  await site.advance(DAY);
  await change({ window: "month" });
  await code("peek", "api", "ann");
  await change({ window: "month", time_zone: "America/Chicago" });

  expect(await code("refund", "api", "ann", { cost: 400, chargedAt })).toMatchObject({ credits: 500 });
});

it("a move sends no warning that the purchase which causes it makes obsolete", async () => {
  const { site, code, change, warnings } = await start({ ...monthly, warn_at: 0.8 });
  await code("reserve", "api", "ann", { cost: 850, hold: "30s" });
  await change({}, ROTATED);
  await code("topUp", "api", "ann", 5_000, { carryOver: true });
  await site.advance(HOUR);
  expect(warnings).toEqual([]);
});

it("an account that was erased before it moved does not replace the new billing day or warnings", async () => {
  const { site, code, change, warnings } = await start({ ...monthly, warn_at: 0.8 });
  const anchor = "2026-11-12";
  await code("charge", "api", "ann", 10, { anchor });
  await change({}, ROTATED);
  const { limiter } = site.startIsolate();
  await limiter.limit("api", "ann", { anchor });
  await limiter.forget("api", "ann");
  const { reset } = await limiter.limit("api", "ann", { cost: 850, anchor });
  await site.advance(MINUTE);

  expect(await limiter.charge("api", "ann", 1, { anchor })).toMatchObject({
    used: 851,
    reset: expect.closeTo(reset, -4),
  });
  await site.advance(HOUR);
  expect(warnings).toHaveLength(1);
});

it("the usage since an erasure survives a further edit", async () => {
  const { site, code, change } = await start(monthly);
  await code("limit", "api", "ann");
  await change({ owners: 64 });
  const { limiter } = site.startIsolate();
  await limiter.limit("api", "ann");

  // The erasure reaches the first address last, and its empty account then arrives first.
  const [first, second] = site.objects("owner").map(({ name }) => name);
  const heal = site.network.slow({ to: first as string }, 300);
  await limiter.forget("api", "ann");
  heal();
  await site.advance(SECOND);
  await limiter.limit("api", "ann", { cost: 300 });
  await change({ owners: 32 });
  site.network.slow({ to: second as string }, 300);
  expect(await code("charge", "api", "ann", 1)).toMatchObject({ used: 301 });
});

it("a banned customer has nothing remaining when its rejection causes a lookup", async () => {
  const { site, code, change } = await start(monthly);
  await code("block", "api", "ann", "forever");
  await change({}, ROTATED);
  const { limiter } = site.startIsolate();
  for (const pause of [0, MINUTE, 45 * DAY]) {
    await site.advance(pause);
    expect(await limiter.limit("api", "ann", { cost: 60 })).toMatchObject({
      reason: "blocked",
      remaining: 0,
    });
  }
});
