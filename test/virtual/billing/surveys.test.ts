/** An owner asks the isolates for their usage only if it may not know all of it. */
import { expect, it } from "vitest";
import { sumCounts } from "../../../simulation/virtual-platform/meter.ts";
import { MINUTE } from "../support/deployment.ts";
import { deployForEachTest } from "../support/front-ends.ts";

const { at, advance, getSite, now } = deployForEachTest({
  rules: {
    api: { match: false, limit: 100_000, window: "month" },
    prepaid: { match: false, limit: 0, window: "month" },
    small: { match: false, limit: 1, window: "month" },
    paidOnly: { match: false, limit: 0, limits: { pro: 600 }, window: "1h" },
  },
});
const [london, paris] = [at("LHR"), at("CDG")];

/** Returns the calls to Durable Objects that a call causes, and how long its caller waits. */
async function measure(call: () => Promise<unknown>) {
  await london.code("limit", "api", "ann");
  await advance(10 * MINUTE);
  getSite().platform.takeMeter();

  const start = now();
  const result = await call();
  return { result, ms: now() - start, calls: sumCounts(Object.values(getSite().platform.takeMeter())).calls };
}

it.each([
  ["code", () => london.code("peek", "api", "ann")],
  ["the service binding", () => london.binding("peek", { rule: "api", key: "ann" })],
  ["the Node client", () => london.client.peek({ rule: "api", key: "ann" })],
])("peek from %s makes one call under an exact rule", async (_, peek) => {
  const { result, calls, ms } = await measure(peek);
  expect({ result, calls }).toMatchObject({ result: { used: 1 }, calls: 1 });
  expect(ms).toBeLessThan(100);
});

it.each(["api", "prepaid"])("%s: peek makes one call for a new customer", async (rule) => {
  const measured = await measure(() => london.code("peek", rule, "bob"));
  expect(measured).toMatchObject({ result: { used: 0 }, calls: 1 });
});

it.each([
  ["topUp", [500], 1, 10],
  ["topUp", [500, { carryOver: true, idempotencyKey: "payment-1" }], 1, 10],
  // The isolate that knows the customer also fetches the new count.
  ["setCount", [40], 40, 11],
  ["reset", [], 0, 10],
])("%s %j calls the owner, and each hub once", async (method, args, used, maxCalls) => {
  const { result, calls } = await measure(() => london.code(method, "api", "ann", ...args));
  expect(result).toMatchObject({ used });
  expect(calls).toBeLessThanOrEqual(maxCalls);
});

it("peek counts what an isolate has spent from its lease", async () => {
  let source = "";
  let sent = 0;
  for (; sent < 1_000 && source !== "local"; sent += 1) {
    ({ source } = await london.code("limit", "api", "ann"));
  }
  expect(source).toBe("local");
  expect(await paris.code("peek", "api", "ann")).toMatchObject({ used: sent });
});

it("peek does not count a call that another rule has just rejected", async () => {
  await paris.code("limit", "small", "ann");
  expect(await london.code("limitAll", { api: "ann", small: "ann" })).toMatchObject({ success: false });
  expect(await london.code("peek", "api", "ann")).toMatchObject({ used: 0 });
});

it("a limit of 0 does not hide the local usage under a plan that is not exact", async () => {
  await london.code("limit", "paidOnly", "bob", { plan: "pro" });
  expect(await london.code("limit", "paidOnly", "ann", { plan: "pro" })).toMatchObject({ source: "local" });
  expect(await paris.code("peek", "paidOnly", "ann")).toMatchObject({ used: 1 });
});
