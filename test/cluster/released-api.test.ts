/** The Node client and the HTTP API of version 0.12.0 each work with the other one of today. */
import { describe, expect, it } from "vitest";
import * as currentClient from "../../client/index.ts";
import { LOCAL_TOKEN } from "../../loadtest/cluster/cluster.ts";
import { listOperations } from "../../scripts/openapi/document.ts";
import { DOCUMENT } from "../openapi-validator.ts";
import { importPrevious, PREVIOUS } from "../previous-release.ts";
import { callApi } from "./api-client.ts";
import { ownCluster } from "./clusters.ts";

const exact = { limit: 2, window: "30d", threshold: 1, lease: 0, grace: 0, deadline: "10s" };
const rules = {
  mail: { ...exact, usage: true },
  team: { ...exact, limit: 50 },
  login: exact,
  monthly: { ...exact, limit: 1_000, window: "month" },
};
const options = { rules, pops: ["LHR"], distance: 0 };

/** Lists the path and the type of every value in a response. */
const listFields = (value: unknown, path = ""): readonly string[] =>
  typeof value === "object" && value !== null
    ? Object.entries(value).flatMap(([name, field]) => listFields(field, `${path}.${name}`))
    : [`${path}: ${typeof value}`];

describe.skipIf(PREVIOUS === undefined)("beside version 0.12.0", { shuffle: false }, async () => {
  if (PREVIOUS === undefined) {
    return;
  }
  const previousClient = await importPrevious<typeof currentClient>("client/index.ts");
  const released = await ownCluster({ ...options, sources: { objects: PREVIOUS, pops: { LHR: PREVIOUS } } });
  const today = await ownCluster(options);

  it("today's API responds to the OpenAPI examples with its status and all its fields", {
    timeout: 240_000,
  }, async () => {
    // These routes do not return JSON, depend on when reports arrive, or need a second secret.
    const operations = listOperations(DOCUMENT).filter(
      ({ path }) => !/openapi|live|metrics|history|claims|previous-hashes|derived-secret/.test(path),
    );
    for (const { method, path, requestBody } of operations) {
      const url = `${path.replace("{rule}", "team")}${method === "GET" && path === "/v1/usage" ? "?rule=mail&to=2020&from=2020" : ""}`;
      for (const { value } of Object.values(
        requestBody?.content["application/json"]?.examples ?? { none: { value: undefined } },
      )) {
        const body =
          path === "/v1/usage" && value !== undefined
            ? { rule: "mail", key: "nobody", from: "2020", to: "2020" }
            : value;
        // A wait would depend on the speed of the machine.
        const sent = path === "/v1/acquire" ? { rule: "team", key: "queue" } : body;
        const [before, after] = await Promise.all(
          [released, today].map((target) => callApi(target, method, url, sent)),
        );
        const fields = listFields(after?.body);
        const missing = listFields(before?.body).filter((field) => !fields.includes(field));
        expect
          .soft([method, path, before?.status, after?.status, missing])
          .toEqual([method, path, 200, 200, []]);
      }
    }
  });

  describe.each([
    ["its Node client calls today's API", previousClient, today],
    ["today's Node client calls its API", currentClient, released],
  ])("%s", (_, { RateLimiterClient }, { url }) => {
    const client = new RateLimiterClient({ url, token: LOCAL_TOKEN, timeoutMs: 30_000 });

    it("to allow and reject requests", async () => {
      const request = { rule: "mail", key: "bob" };
      expect(await client.limit({ ...request, cost: 2 })).toMatchObject({
        kind: "admitted",
        limit: 2,
        remaining: 0,
      });
      expect(await client.limitBatch([request, { ...request, rule: "none" }])).toMatchObject([
        {
          kind: "denied",
          retryAfter: expect.any(Number),
          reset: expect.any(Number),
          source: expect.any(String),
        },
        { kind: "failed", reason: "bad-request" },
      ]);
      expect(await client.unblock("mail", "bob")).toEqual({ kind: "done" });
      expect(await client.peek(request)).toMatchObject({ kind: "admitted" });
      expect(await client.limit({ ...request, rule: "none" })).toMatchObject({ reason: "bad-request" });
      const stranger = new RateLimiterClient({ url, token: "wrong", timeoutMs: 30_000 });
      expect(await stranger.limit(request)).toMatchObject({ reason: "unauthorized" });
    });

    it("to confirm a rule change", async () => {
      const change = { limit: 60, seconds: 600, who: "Anna", confirm: true };
      expect(await client.changeRule("team", change)).toEqual({ kind: "done" });
      expect(await client.changeRule("team", { seconds: 0, who: "Ben" })).toMatchObject({
        reason: "unconfirmed",
      });
      expect(await client.changeRule("team", { seconds: 0, confirm: true })).toEqual({ kind: "done" });
    });

    it("to reserve, settle and sell credits", async () => {
      const request = { rule: "monthly", key: "bob" };
      const { receipt } = (await client.acquire({ ...request, cost: 30 })) as { receipt: string };
      expect(await client.settle(receipt, 10)).toMatchObject({ isFound: true });
      const purchase = { ...request, amount: 50, carryOver: true, idempotencyKey: "order" };
      for (const duplicate of [false, true]) {
        expect(await client.topUp(purchase)).toMatchObject({ duplicate, credits: 50, remaining: 1_040 });
      }
    });

    it("to report usage", async () => {
      await client.record("mail", "eve", 7);
      await expect
        .poll(() => client.usage({ rule: "mail", key: "eve" }), { timeout: 60_000 })
        .toMatchObject({ usage: [{ allowed: 7, rejected: 0 }] });
    });

    it("to set, import and list bans and overrides", async () => {
      expect(await client.block("login", "eve", "forever", { reason: "spam" })).toMatchObject({
        kind: "done",
      });
      const overrides = [{ rule: "login", key: "bob", limit: 9, until: "forever" }] as const;
      expect(await client.importEntries({ overrides })).toMatchObject({ imported: 1 });
      await expect
        .poll(() => client.listBlocks({ rule: "login" }), { timeout: 60_000 })
        .toMatchObject({ blocks: expect.arrayContaining([expect.objectContaining({ reason: "spam" })]) });
      expect(await client.listOverrides({ rule: "login" })).toMatchObject({
        overrides: expect.arrayContaining([expect.objectContaining({ limit: 9 })]),
      });
      expect(await client.unban("login", "eve")).toMatchObject({ found: true });
    });
  });
});
