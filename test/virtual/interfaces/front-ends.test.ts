/** Code, the service binding, the HTTP API, the Node client and the CLI share one implementation of each operation. */
import { describe, expect, it } from "vitest";
import { SECOND } from "../support/deployment.ts";
import { createIp, createKey, deployKeyedWorker } from "../support/keyed-worker.ts";

const { visit, code, binding, http, client, cli, advance, now, getSite } = deployKeyedWorker();
const rule = "ip";

describe("results", () => {
  it("have the same fields everywhere", async () => {
    const key = createKey();
    // JSON omits the undefined reason.
    const { reason: _, ...expected } = await code("limit", rule, key, { cost: 2 });
    for (const result of [
      await code("peek", rule, key),
      await binding("peek", { rule, key }),
      (await http("peek", { rule, key })).decision,
      await client.peek({ rule, key }),
      (await binding("inspect", rule, key))[0],
      (await http("inspect", { rule, key })).decision,
    ]) {
      expect(result).toMatchObject(expected);
    }
  });

  it("report the same wait in block, limit, peek, reserve and Retry-After", async () => {
    const key = createIp();
    const startedAt = now();
    const waits = [
      (await code("block", rule, key, 600)).retryAfter,
      (await binding("block", rule, key, 600))[0].retryAfter,
      (await http("block", { rule, key, seconds: 600 })).decision?.retryAfter,
      Number((await visit(rule, { "CF-Connecting-IP": key })).headers.get("Retry-After")),
    ];
    for (const method of ["limit", "peek", "reserve"]) {
      waits.push((await code(method, rule, key)).retryAfter);
    }
    for (const method of ["limit", "peek", "acquire"]) {
      waits.push((await binding(method, { rule, key })).retryAfter);
    }
    // Each wait is the rest of the ban. Messages carry durations, which can add a rounded second.
    const elapsed = Math.ceil((now() - startedAt) / 1_000);
    expect(waits.filter((wait) => !(wait >= 600 - elapsed && wait <= 601))).toEqual([]);
  });
});

describe.each([
  ["code", (key: string) => code("unban", rule, key)],
  ["the binding", (key: string) => binding("unban", rule, key)],
  ["HTTP", (key: string) => http("unban", { rule, key })],
  ["the Node client", (key: string) => client.unban(rule, key)],
  ["the CLI", async (key: string) => JSON.parse((await cli("unban", rule, key, "--json")).stdout)],
])("unban from %s", (_, unban) => {
  it("lifts the ban and keeps the counter", async () => {
    const key = createKey();
    await code("limit", rule, key, { cost: 3 });
    expect(await unban(key)).toMatchObject({ found: false });
    await code("block", rule, key, "forever");
    expect(await unban(key)).toMatchObject({ found: true });
    expect(await code("limit", rule, key)).toMatchObject({ success: true, remaining: 1 });
  });
});

it("a bulk unban keeps the counters", async () => {
  const key = createKey();
  await code("limit", "forwarded", key, { cost: 3 });
  await code("block", "forwarded", key, 600);
  const listBlocks = async () => (await code("listBlocks", { rule: "forwarded" })).blocks;
  await advance(SECOND);
  expect(await listBlocks()).toHaveLength(1);
  const keys = [(await listBlocks())[0].hash];
  expect(await http("together", { what: "unban", rule: "forwarded", keys, common: {} })).toEqual({
    reached: 1,
    failed: 0,
  });
  expect(await code("peek", "forwarded", key)).toMatchObject({ success: true, remaining: 2 });
});

describe("a concurrency limit", () => {
  it("refuses limit everywhere", async () => {
    const request = { rule: "slots", key: createKey() };
    const { message } = await code("limit", request.rule, request.key);
    expect(message).toContain("is a concurrency limit");
    expect((await binding("limit", request)).message).toContain(message);
    expect(await http("limit", request)).toMatchObject({ status: 400, detail: message });
    expect(await http("limit", { all: [{ rule, key: request.key }, request] })).toMatchObject({
      status: 400,
    });
  });

  it.each([
    ["the binding", (request: object) => binding("acquire", request)],
    ["HTTP", async (request: object) => (await http("acquire", request)).decision],
  ])("frees a slot from %s after hold_max", async (_, acquire) => {
    const request = { rule: "slots", key: createKey() };
    expect(await acquire(request)).toMatchObject({ success: true });
    // Other reservations last two minutes by default.
    expect(await acquire({ ...request, waitMs: 15_000 })).toMatchObject({ success: true });
  });
});

describe("the audit log", () => {
  /** Returns the lines that the calls write, without their times. */
  async function readAudit(calls: readonly (() => Promise<unknown>)[]): Promise<object[]> {
    const before = getSite().logs("audit").length;
    for (const call of calls) {
      await call();
    }
    expect(getSite().logs("audit")).toHaveLength(before + calls.length);
    return getSite()
      .logs("audit")
      .slice(before)
      .map(({ at: _, ...line }) => line);
  }

  it("has the same lines for changes from code as from the binding", async () => {
    const key = createKey();
    const fromBinding = await readAudit([
      () => binding("block", rule, key, 60),
      () => binding("unban", rule, key),
      () => binding("override", rule, key, { limit: 9, seconds: "forever" }),
      () => binding("override", rule, key, null),
      () => binding("topUp", { rule, key, amount: 3, who: "Anna" }),
      () => binding("setCount", { rule, key, count: 2 }),
      () => binding("refund", { rule, key }),
      () => binding("reset", rule, key),
    ]);
    const fromCode = await readAudit([
      () => code("block", rule, key, "1m"),
      () => code("unban", rule, key),
      () => code("override", rule, key, 9, "forever"),
      () => code("removeOverride", rule, key),
      () => code("topUp", rule, key, 3, { who: "Anna" }),
      () => code("setCount", rule, key, 2),
      () => code("refund", rule, key),
      () => code("reset", rule, key),
    ]);
    expect(fromCode).toEqual(fromBinding.map((line) => ({ ...line, by: "code" })));
  });

  it("has one line for a ban from code, which names every counter of an ambiguous key", async () => {
    const hash = expect.stringMatching(/^[0-9a-f]{32}$/);
    expect(await readAudit([() => code("block", "api", createKey(), 60, { who: "Anna" })])).toEqual([
      {
        event: "audit",
        by: "code",
        who: "Anna",
        what: "block",
        seconds: 60,
        rule: "api",
        key: hash,
        otherKeys: [hash],
        outcome: "done",
      },
    ]);
  });
});
