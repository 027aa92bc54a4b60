/** Programs that were written against a released HTTP API keep working: its Node clients, its routes and its fields. */
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { describe, expect, it, onTestFinished } from "vitest";
import type { RateLimiterClient } from "../../client/index.ts";
import { type Cluster, LOCAL_TOKEN, startCluster } from "../../loadtest/cluster/cluster.ts";
import {
  NO_HISTORY,
  OLDER_RELEASE,
  RELEASE,
  RELEASE_0_1,
  releasedSource,
} from "../../loadtest/tools/released.ts";
import { listOperations } from "../../scripts/openapi/document.ts";
import { DOCUMENT } from "../openapi-validator.ts";
import { RELEASE_0_2 } from "../release-0.2.ts";
import { callApi } from "./api-client.ts";
import { ownCluster } from "./clusters.ts";

const latest = releasedSource(RELEASE_0_1) ?? "";
if (latest === "") {
  console.warn(NO_HISTORY);
}

const exact = { match: false, limit: 2, window: "30d", threshold: 1, lease: 0, grace: 0, deadline: "10s" };
const rules = [
  { ...exact, name: "mail", usage: true },
  { ...exact, name: "team", limit: 50 },
  { ...exact, name: "login" },
  { ...exact, name: "monthly", limit: 1_000, window: "month" },
];
const options = { rules, pops: ["LHR"], distance: 0 };
const cluster = await ownCluster(options);

async function loadClient(release: string, token = LOCAL_TOKEN): Promise<RateLimiterClient> {
  const file = join(
    releasedSource(release) ?? "",
    release === OLDER_RELEASE || release === RELEASE_0_2 ? "" : "package",
    "client/index.ts",
  );
  const module = await import(/* @vite-ignore */ pathToFileURL(file).href);
  return new module.RateLimiterClient({ url: cluster.url, token, timeoutMs: 30_000 });
}

/** Lists the path and the type of every value in a response. */
const listFields = (value: unknown, path = ""): readonly string[] =>
  typeof value === "object" && value !== null
    ? Object.entries(value).flatMap(([name, field]) => listFields(field, `${path}.${name}`))
    : [`${path}: ${typeof value}`];

/** The routes that each release does not have. */
const NEW_ROUTES = [
  [
    RELEASE_0_1,
    /^\/v1\/(top-up|set-count|refund|blocks|overrides|import|prune|unban|credits|previous-hashes)$/,
  ],
  [RELEASE_0_2, /^\/v1\/(unban|credits|previous-hashes)$/],
] as const;

describe.skipIf(latest === "the current HTTP API")("today's API", () => {
  it.each([OLDER_RELEASE, RELEASE, RELEASE_0_1, RELEASE_0_2])(
    "serves the Node client of %s",
    async (release) => {
      const client = await loadClient(release);
      const request = { rule: "mail", key: release };
      expect(await client.limit({ ...request, cost: 2 })).toMatchObject({
        kind: "admitted",
        limit: 2,
        remaining: 0,
      });
      expect(await client.limitBatch([request, { ...request, rule: "none" }])).toMatchObject([
        { kind: "denied", retryAfterSeconds: expect.any(Number), resetAtMs: expect.any(Number) },
        { kind: "failed", reason: "bad-request" },
      ]);
      expect(await client.unblock("mail", release)).toEqual({ kind: "done" });
      expect(await client.peek(request)).toMatchObject({ kind: "admitted" });
      expect(await client.limit({ ...request, rule: "none" })).toMatchObject({ reason: "bad-request" });
      expect(await (await loadClient(release, "wrong")).limit(request)).toMatchObject({
        reason: "unauthorized",
      });
    },
  );

  it("asks the released client to confirm a rule change", async () => {
    const client = await loadClient(RELEASE_0_1);
    expect(await client.changeRule("team", { limit: 60, seconds: 600, who: "Anna" })).toEqual({
      kind: "done",
    });
    expect(await client.changeRule("team", { seconds: 0, who: "Ben" })).toMatchObject({
      reason: "unconfirmed",
    });
    expect(await client.changeRule("team", { seconds: 0, confirm: true })).toEqual({ kind: "done" });
  });

  it.for(NEW_ROUTES)(
    "responds to the OpenAPI examples with the status and every field of release %s",
    {
      timeout: 240_000,
    },
    async ([release, newRoutes]) => {
      const source = releasedSource(release) ?? "";
      const start = async (more: object = {}): Promise<Cluster> => {
        const started = await startCluster({ ...options, ...more });
        onTestFinished(() => started.stop());
        return started;
      };
      const [released, today] = [
        await start({ sources: { objects: source, pops: { LHR: source } } }),
        await start(),
      ];
      // The route `openapi` is new. The others do not return JSON, or depend on when reports arrive.
      const operations = listOperations(DOCUMENT).filter(
        ({ path }) => !/openapi|live|metrics|history|claims/.test(path) && !newRoutes.test(path),
      );
      for (const { method, path, requestBody } of operations) {
        const url = `${path.replace("{rule}", "team").replace("{key}", "ann")}${method === "GET" && path === "/v1/usage" ? "?rule=mail&to=2020&from=2020" : ""}`;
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
          expect([method, path, before?.status, after?.status, missing]).toEqual([
            method,
            path,
            200,
            200,
            [],
          ]);
        }
      }
    },
  );
});
