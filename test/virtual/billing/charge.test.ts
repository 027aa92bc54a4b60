/** `charge` through every entry point. `test/virtual/models/plain-object.quotas.test.ts` mixes it with other calls. */
import { describe, expect, it } from "vitest";
import { isFull } from "../../length.ts";
import { DAY, HOUR, MINUTE, type Rules, SECOND } from "../support/deployment.ts";
import { deployForEachTest } from "../support/front-ends.ts";

const COUNT_TOKEN = "the count token of this test, which is long";

const rules: Rules = {
  api: { limit: 100, limits: { pro: 1_000, prepaid: 0 }, window: "month", usage: true, allow: ["192.0.2.1"] },
  tokens: { limit: 100, window: "month", cost: { by: "response-header:x-cost", max: 50 } },
  keyed: { limit: 100, window: "month", key: ["header:x-api-key"], match: { path: "/**" } },
  leased: { limit: 10_000, window: "month" },
  sliding: { limit: 100, window: "1h" },
  bucket: { limit: 100, window: "1h", algorithm: "token-bucket" },
  slots: { limit: 2, algorithm: "concurrent", hold_max: "1m" },
};

const { at, advance, getSite, deployEmpty } = deployForEachTest({
  rules,
  env: { COUNT_TOKEN, COUNT_TOKEN_RULES: "api" },
});
const { code, api, fetch } = at("LHR");
const { binding } = at("ORD");
const { client } = at("NRT");

const getCount = async (rule = "api", key = "ann"): Promise<number> =>
  (await binding("inspect", rule, key))[0].count;

async function getBilled(options?: object): Promise<number> {
  await advance(MINUTE);
  return (await code("usage", "api", "ann", options)).allowed;
}

const listKeyRows = (): string[] =>
  getSite()
    .objects()
    .flatMap(({ storage }) => [...storage.rows.keys()])
    .filter((name) => name.startsWith("charges:"));

describe("a charge", () => {
  it("spends the plan, then the credits, and shows the rest in the counter and the usage records", async () => {
    await code("topUp", "api", "ann", 50, { carryOver: true });

    expect(await code("charge", "api", "ann", 80)).toMatchObject({
      success: true,
      remaining: 70,
      credits: 50,
    });
    expect(await code("charge", "api", "ann", 40)).toMatchObject({
      success: true,
      remaining: 30,
      credits: 30,
    });
    expect(await code("charge", "api", "ann", 90)).toMatchObject({ success: true, remaining: 0, credits: 0 });

    expect(await code("limit", "api", "ann")).toMatchObject({ success: false, reason: "limit" });
    expect(await code("charge", "api", "ann", 0)).toMatchObject({ used: 210 });
    expect(await getBilled()).toBe(210);
  });

  it.each(["api", "tokens"])("leaves no debt for the next period or the next purchase (%s)", async (rule) => {
    await code("charge", rule, "ann", 350);
    await code("charge", rule, "bob", 350);

    expect(await code("topUp", rule, "bob", 20, { carryOver: true })).toMatchObject({ remaining: 20 });
    await getSite().advanceTo("2027-02-01T00:00:01Z");
    expect(await code("peek", rule, "ann")).toMatchObject({ remaining: 100 });
    expect(await code("peek", rule, "bob")).toMatchObject({ remaining: 120 });
  });

  it("leaves no debt for the credits that a reservation holds", async () => {
    await code("topUp", "api", "ann", 10, { carryOver: true });
    const { receipt } = await code("reserve", "api", "ann", { cost: 110 });

    await code("charge", "api", "ann", 25);
    await code("settle", receipt);

    expect(await code("topUp", "api", "ann", 5, { carryOver: true })).toMatchObject({
      used: 135,
      credits: 5,
    });
  });

  it("leaves a negative balance under a limit of 0", async () => {
    await code("topUp", "api", "ann", 10, { carryOver: true, plan: "prepaid" });
    expect(await code("charge", "api", "ann", 25)).toMatchObject({ success: true, credits: -15 });
    expect(await code("topUp", "api", "ann", 100, { carryOver: true })).toMatchObject({ remaining: 85 });
  });

  it("uses the plan of the latest request, unless it names a plan or a limit", async () => {
    await code("limit", "api", "ann", { plan: "pro" });
    expect(await code("charge", "api", "ann", 9)).toMatchObject({ limit: 1_000, remaining: 990 });
    expect(await code("charge", "api", "ann", 10, { plan: "free" })).toMatchObject({ limit: 100 });
    expect(await code("charge", "api", "ann", 10, { limit: 40 })).toMatchObject({ limit: 40, remaining: 10 });
    expect(await binding("charge", { rule: "api", key: "ann", cost: 1, limit: 50 })).toMatchObject({
      limit: 50,
    });
  });

  it("counts for a banned client, who stays banned, but not for one on the rule's allow list", async () => {
    await code("block", "api", "ann", "1h");
    expect(await code("charge", "api", "ann", 7)).toMatchObject({ success: true });
    expect(await code("limit", "api", "ann")).toMatchObject({ reason: "blocked" });
    expect(await code("charge", "api", "192.0.2.1", 7)).toMatchObject({ success: true });
    expect([await getCount(), await getCount("api", "192.0.2.1")]).toEqual([7, 0]);
  });

  it.each(["sliding", "bucket"])(
    "makes every isolate reject the client until quota returns (%s)",
    async (rule) => {
      await code("charge", rule, "ann", 130);
      for (const pop of ["LHR", "NRT"]) {
        expect(await at(pop).code("limit", rule, "ann")).toMatchObject({ success: false });
      }
      await advance(HOUR + SECOND);
      expect(await code("limit", rule, "ann")).toMatchObject({ success: true });
    },
  );

  it("takes back the leases whose quota it has used", async () => {
    await at("CDG").countAllowed("leased", "ann", 300);
    const [{ count, lent }] = await binding("inspect", "leased", "ann");
    expect([count, lent > 2]).toEqual([300, true]);

    await code("charge", "leased", "ann", 9_698);
    await advance(SECOND);
    expect(await at("CDG").countAllowed("leased", "ann", 20)).toBe(2);
  });

  it("reaches the counter that the client's requests use, and a repeat reaches no other", async () => {
    const visit = () => fetch("/", { headers: { "x-api-key": "k1" } });
    await visit();
    expect(await code("charge", "keyed", "k1", 99, { idempotencyKey: "job" })).toMatchObject({
      remaining: 0,
    });
    expect((await visit()).status).toBe(429);

    await code("limit", "keyed", "k1");
    expect(await code("charge", "keyed", "k1", 99, { idempotencyKey: "job" })).toMatchObject({
      duplicate: true,
    });
    expect(await code("limit", "keyed", "k1")).toMatchObject({ remaining: 98 });
  });
});

describe("an idempotency key", () => {
  const request = { rule: "api", key: "ann", cost: 30, idempotencyKey: "job" };

  it("counts once, whichever entry points repeat it", async () => {
    const results = await Promise.all([
      code("charge", "api", "ann", 30, { idempotencyKey: "job" }),
      binding("charge", request),
      client.charge(request),
      api(
        "charge",
        { ...request, idempotencyKey: undefined },
        { headers: { "Idempotency-Key": "job" } },
      ).then(({ body }) => ({ ...body.decision, duplicate: body.duplicate })),
    ]);
    expect(results.map(({ remaining }) => remaining)).toEqual([70, 70, 70, 70]);
    expect(results.filter(({ duplicate }) => !duplicate)).toHaveLength(1);
    expect(await getBilled()).toBe(30);

    expect(await binding("charge", { ...request, cost: 31 })).toMatchObject({
      message: "idempotencyKey: this key was already used with another amount or operation",
    });
  });

  it("makes the repeat of a failed charge safe", async () => {
    await code("limit", "api", "ann");
    const heal = getSite().network.loseReplies({ to: "owner", method: "command" });
    expect(await code("charge", "api", "ann", 30, { idempotencyKey: "job" })).toEqual({
      code: "unavailable",
      message: expect.stringContaining("can be repeated"),
    });
    expect(await code("charge", "api", "ann", 5)).toMatchObject({
      message: expect.stringContaining("Do not repeat it: it has no idempotency key"),
    });
    heal();
    getSite().resetObjects();

    expect(await code("charge", "api", "ann", 30, { idempotencyKey: "job" })).toMatchObject({
      duplicate: true,
    });
    expect([await getCount(), await getBilled()]).toEqual([36, 36]);
  });

  it("is remembered for 35 days under any window, and deleted within 42", async () => {
    const repeat = () => code("charge", "sliding", "ann", 1, { idempotencyKey: "job" });
    await repeat();
    await advance(35 * DAY);
    expect(await repeat()).toMatchObject({ duplicate: true, remaining: 100 });

    await advance(7 * DAY);
    expect(listKeyRows()).toEqual([]);
    expect(await repeat()).toMatchObject({ duplicate: false, remaining: 99 });
  });

  it("is erased with its client, and only with that one", async () => {
    await deployEmpty({ rules: { api: { limit: 100, window: "month", owners: 1 } } });
    await client.charge(request);
    await client.charge({ ...request, key: "bob" });

    await api("forget", { rule: "*", key: "ann" });

    expect(listKeyRows()).toHaveLength(1);
    expect(await client.charge({ ...request, key: "bob" })).toMatchObject({ duplicate: true });
  });

  it.runIf(isFull)(
    "can differ for 50,000 charges in a month, and the client can still buy credits",
    async () => {
      const charge = (job: number) => code("charge", "api", "ann", 2, { idempotencyKey: `job-${job}` });
      for (let job = 0; job < 50_000; job += 500) {
        const results = await Promise.all(Array.from({ length: 500 }, (_, index) => charge(job + index)));
        expect(results.filter(({ duplicate }) => duplicate !== false)).toEqual([]);
        await advance(6 * HOUR);
      }

      expect(await charge(0)).toMatchObject({ duplicate: true });
      expect(
        await code("topUp", "api", "ann", 500, { carryOver: true, idempotencyKey: "job-0" }),
      ).toMatchObject({
        duplicate: false,
        remaining: 500,
      });
      expect([await getCount(), await getBilled()]).toEqual([100_000, 100_000]);
    },
    240_000,
  );
});

describe("the input of a charge", () => {
  it.each([-1, 1e14, undefined, null, "5"])("must not have the cost %s", async (cost) => {
    const message = expect.stringMatching(/^cost: expected a number from 0 to 10000000000000/);
    const request = { rule: "api", key: "ann", cost };
    expect(await code("charge", "api", "ann", cost)).toEqual({ code: "invalid-argument", message });
    expect(await binding("charge", request)).toMatchObject({ message });
    expect((await api("charge", request)).status).toBe(400);
  });

  it("may have a fraction, which is rounded up, or a cost of 0", async () => {
    expect(await code("charge", "api", "ann", 1.2)).toMatchObject({ remaining: 98 });
    expect(await client.charge({ rule: "api", key: "ann", cost: 0.2 })).toMatchObject({ remaining: 97 });
    expect(await client.charge({ rule: "api", key: "ann", cost: 0, idempotencyKey: "job" })).toMatchObject({
      remaining: 97,
      duplicate: false,
    });
  });

  it("must name a rule with a quota, and must not overflow the counter", async () => {
    expect((await code("charge", "nope", "ann", 1)).message).toMatch(/^unknown rule "nope"/);
    expect((await code("charge", "slots", "ann", 1)).message).toMatch(/is a concurrency limit/);

    await code("charge", "api", "ann", 1e13);
    expect((await code("charge", "api", "ann", 1, { idempotencyKey: "job" })).message).toMatch(
      /cannot use or owe/,
    );
    expect(listKeyRows()).toEqual([]);
  });

  it("may come with COUNT_TOKEN, for the rules of that token and without a limit", async () => {
    const init = { headers: { Authorization: `Bearer ${COUNT_TOKEN}` } };
    const send = async (fields: object) =>
      (await api("charge", { key: "ann", cost: 1, ...fields }, init)).status;
    expect(await send({ rule: "api" })).toBe(200);
    expect(await send({ rule: "sliding" })).toBe(403);
    expect(await send({ rule: "api", limit: 1_000 })).toBe(400);
  });
});
