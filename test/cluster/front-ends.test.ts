/** One scenario for each operation on a client, over real RPC and with real storage. test/virtual has the details. */
import { expect, it } from "vitest";
import { until } from "./client.ts";
import { createDeployment } from "./restartable-worker.ts";

const { deploy, code, binding, http, cli, now } = await createDeployment();
await deploy();
const rule = "api";

it("bans, overrides, top-ups, credits, anchors and idempotency keys survive a restart", async () => {
  const anchor = now() + 86_400_000;
  const ann = { rule, key: "ann", anchor };
  const adjust = async () => [
    await binding("topUp", { ...ann, amount: 100, idempotencyKey: "payment" }),
    await binding("topUp", { ...ann, amount: 10 ** 12, carryOver: true, idempotencyKey: "credits" }),
    await binding("setCount", { ...ann, count: 30, idempotencyKey: "migration" }),
    await binding("refund", { ...ann, cost: 10, idempotencyKey: "job" }),
  ];
  const { reset } = (await adjust())[0];
  expect(new Date(reset).getUTCDate()).toBe(11);
  await binding("block", rule, "eve", "forever");
  await binding("importEntries", { overrides: [{ rule, key: "bob", limit: 2, until: "forever" }] });
  await until("the ban in the list", async () => (await binding("listBlocks", { rule })).blocks.length === 1);

  await deploy();
  expect(await adjust()).toMatchObject(Array(4).fill({ duplicate: true, remaining: 10 ** 12 + 90, reset }));
  expect(JSON.parse((await cli("export")).output)).toMatchObject({
    blocks: [{ key: "key=eve", until: "forever" }],
    overrides: [{ key: "key=bob", limit: 2 }],
  });
  expect(await code("limit", rule, "eve")).toMatchObject({ reason: "blocked" });
  expect(await code("limit", rule, "bob")).toMatchObject({ limit: 2, remaining: 1 });
  expect(await binding("unban", rule, "eve")).toMatchObject({ found: true });
  expect(await http("forget", { rule: "*", key: "bob" })).toMatchObject({ found: { rules: [rule] } });
  expect(await binding("inspect", rule, "bob")).toMatchObject([{ count: 0, override: null }]);
});

it("an error reaches the caller of the service binding with its message", async () => {
  expect((await binding("listBlocks", { cursor: "x" })).error).toContain("cursor: expected");
});
