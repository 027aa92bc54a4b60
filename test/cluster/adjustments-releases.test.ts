/** Top-ups, `setCount` and refunds with the Durable Objects of version 0.12.0, with its Workers, and after a rollback. */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, it } from "vitest";
import { type Cluster, startCluster } from "../../loadtest/cluster/cluster.ts";
import { PREVIOUS } from "../previous-release.ts";
import { callApi } from "./api-client.ts";
import { newAddress, send, until } from "./client.ts";

const [OLD, NEW] = ["LHR", "CDG"];
const RULES = {
  api: {
    match: { path: "/api" },
    limit: 4,
    window: "30d",
    algorithm: "fixed-window",
    threshold: 1,
    lease: 0,
    grace: 0,
    deadline: "10s",
  },
};

describe.skipIf(PREVIOUS === undefined)("alongside version 0.12.0", { shuffle: false }, async () => {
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
      sources: { objects, pops: { [OLD]: PREVIOUS as string } },
    });
  }

  const post = (route: string, fields: object = {}, pop = NEW) =>
    callApi(cluster, "POST", `/v1/${route}`, { rule: "api", key, ...fields }, { pop });
  const inspect = async (pop = NEW) =>
    ((await post("inspect", {}, pop)).body as { accounts: readonly object[] }).accounts[0];
  const visit = async (pop: string) => (await send(cluster, pop, "/api", key)).status;

  it("old owners set the counter, and refund once", async () => {
    await deploy(PREVIOUS);
    for (const pop of [OLD, NEW, OLD, NEW]) {
      expect(await visit(pop)).toBe(200);
    }
    expect((await post("set-count", { count: 4 })).status).toBe(200);
    for (const duplicate of [false, true]) {
      expect((await post("refund", { cost: 1, idempotencyKey: "job" })).body).toMatchObject({
        duplicate,
        decision: { remaining: 1 },
      });
    }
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

  it("a rollback keeps the counter, the top-up and its idempotency key", async () => {
    await deploy(PREVIOUS);
    expect(await inspect(OLD)).toMatchObject({ count: 2, limit: 7 });
    expect((await post("top-up", { amount: 3, idempotencyKey: "payment" }, OLD)).body).toMatchObject({
      duplicate: true,
      decision: { limit: 7, remaining: 5 },
    });
    expect(lines.filter((line) => line.includes("unreadable"))).toEqual([]);
  });
});
