/**
 * Top-ups, `setCount` and refunds alongside version 0.1.0: with its Durable Objects, with its Workers, and after a
 * rollback.
 */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, it } from "vitest";
import { type Cluster, startCluster } from "../../loadtest/cluster/cluster.ts";
import { NO_HISTORY, RELEASE_0_1, releasedSource } from "../../loadtest/tools/released.ts";
import { callApi } from "./api-client.ts";
import { newAddress, send, until } from "./client.ts";

const released = releasedSource(RELEASE_0_1);
if (released === undefined) {
  console.warn(NO_HISTORY);
}

const [OLD, NEW] = ["LHR", "CDG"];
const RULES = [
  {
    name: "api",
    match: { path: "/api" },
    limit: 4,
    window: "30d",
    algorithm: "fixed-window",
    threshold: 1,
    lease: 0,
    grace: 0,
    deadline: "10s",
  },
];

describe.skipIf(released === undefined)(`alongside release ${RELEASE_0_1}`, { shuffle: false }, async () => {
  const storage = await mkdtemp(join(tmpdir(), "onecount-storage-"));
  const key = newAddress();
  const lines: string[] = [];
  let cluster: Cluster;
  afterAll(async () => {
    await cluster?.stop();
    await rm(storage, { recursive: true, force: true });
  });

  /** @param objects the source of the Durable Objects, or `undefined` for this release */
  async function deploy(objects: string | undefined): Promise<void> {
    await cluster?.stop();
    cluster = await startCluster({
      rules: RULES,
      pops: [OLD, NEW],
      storage,
      distance: 0,
      onOutput: (line) => lines.push(line),
      sources: { objects, pops: { [OLD]: released as string } },
    });
  }

  const post = (route: string, fields: object = {}, pop = NEW) =>
    callApi(cluster, "POST", `/v1/${route}`, { rule: "api", key, ...fields }, { pop });
  const inspect = async (pop = NEW) =>
    ((await post("inspect", {}, pop)).body as { accounts: readonly object[] }).accounts[0];
  const visit = async (pop: string) => (await send(cluster, pop, "/api", key)).status;

  it("old owners refuse the new commands, and the error says that a retry is safe", async () => {
    await deploy(released);
    for (const pop of [OLD, NEW, OLD, NEW]) {
      expect(await visit(pop)).toBe(200);
    }
    for (const [route, fields] of [
      ["top-up", { amount: 3, idempotencyKey: "payment" }],
      ["top-up", { amount: 3 }],
      ["set-count", { count: 1 }],
      ["refund", { cost: 1, idempotencyKey: "job" }],
    ] as const) {
      const { status, detail, headers } = await post(route, fields);
      expect([status, detail]).toEqual([503, "the key's owner runs another release; retry in a few minutes"]);
      expect(headers.has("Retry-After")).toBe(true);
    }
    expect(await inspect()).toMatchObject({ count: 4, limit: 4 });
    expect((await post("refund", { cost: 1 })).body).toMatchObject({ decision: { remaining: 1 } });
    expect(await visit(NEW)).toBe(200);
  });

  it("old Workers respect a top-up and the result of setCount", async () => {
    await deploy(undefined);
    expect(await visit(OLD)).toBe(429);
    expect((await post("top-up", { amount: 3, idempotencyKey: "payment" })).body).toMatchObject({
      duplicate: false,
    });
    await until("the old Worker to allow the client", async () => (await visit(OLD)) === 200);
    expect([await visit(OLD), await visit(NEW), await visit(OLD)]).toEqual([200, 200, 429]);
    expect(await inspect(OLD)).toMatchObject({ count: 7, limit: 7 });
    await post("set-count", { count: 1, idempotencyKey: "migration" });
    await until("the old Worker to allow the client", async () => (await visit(OLD)) === 200);
    expect(await inspect(OLD)).toMatchObject({ count: 2, limit: 7 });
  });

  it("a rollback keeps the counter, and drops the top-up together with its idempotency key", async () => {
    await deploy(released);
    expect(await inspect(OLD)).toMatchObject({ count: 2, limit: 4 });
    expect([await visit(OLD), await visit(NEW), await visit(OLD)]).toEqual([200, 200, 429]);
    await deploy(undefined);
    expect((await post("top-up", { amount: 3, idempotencyKey: "payment" })).body).toMatchObject({
      duplicate: false,
      decision: { limit: 7, remaining: 3 },
    });
    expect(lines.filter((line) => line.includes("unreadable"))).toEqual([]);
  });
});
