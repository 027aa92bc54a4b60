/** Data points for Analytics Engine. workerd does not implement it, so the binding is a mock that records its calls. */

import { describe, expect, it } from "vitest";
import { type Env, findInvalidVariables } from "../../platform/env.ts";
import { createClaimPointWriter } from "../../plugins/metrics/claim-points.ts";
import { epochMs, NEVER } from "../../shared/time.ts";
import { getCurrentPop } from "../../worker/engine/location.ts";
import { getStatuses } from "./black-box.ts";
import { createRule, freshWorker } from "./fresh-worker.ts";

type Point = { blobs?: unknown[]; doubles?: unknown[]; indexes?: unknown[] };

function createDataset() {
  const points: Point[] = [];
  return { points, ANALYTICS: { writeDataPoint: (point: Point) => void points.push(point) } };
}

/** An earlier test may have set this isolate's POP. */
const getPop = (): string => getCurrentPop(new Request("https://site/"));
const hash = expect.stringMatching(/^[0-9a-f]{32}$/);

describe("the data point of a rejection", () => {
  it("has the rule, the POP, the decision's source, the key hash and the cost", async () => {
    const { points, ANALYTICS } = createDataset();
    const rules = { test: createRule({ limit: 5, threshold: 1, cost: 2 }) };
    const worker = await freshWorker({ ANALYTICS, RULES: rules });
    expect(await getStatuses(worker, 4)).toEqual([200, 200, 429, 429]);
    const point = (how: string) => ({
      blobs: ["denial", "test", getPop(), how, hash],
      doubles: [2, 1],
      indexes: ["test"],
    });
    // The owner's reply said when this cost fits again, so the second rejection is decided locally.
    expect(points).toEqual([point("owner"), point("blocked")]);
  });

  it("is also written for a client on a deny list", async () => {
    const { points, ANALYTICS } = createDataset();
    const worker = await freshWorker({
      ANALYTICS,
      RULES: { test: createRule({ deny: ["203.0.113.0/24"] }) },
    });
    await worker.fetch("/");
    expect(points).toMatchObject([{ blobs: ["denial", "test", getPop(), "blocked", hash] }]);
  });

  it("does not fail the request if writing it throws", async () => {
    const ANALYTICS = {
      writeDataPoint: () => {
        throw new Error("full");
      },
    };
    const worker = await freshWorker({ ANALYTICS, RULES: { test: createRule({ limit: 1, threshold: 1 }) } });
    expect(await getStatuses(worker, 2)).toEqual([200, 429]);
  });
});

describe("the data point of a claim", () => {
  it("is written by the owner, and names the POP that claimed the key", () => {
    const { points, ANALYTICS } = createDataset();
    const writer = createClaimPointWriter({ ANALYTICS: ANALYTICS as unknown as AnalyticsEngineDataset });
    const claim = {
      rule: "test",
      key: "0123456789abcdef0123456789abcdef",
      pop: "LHR",
      counted: 3,
      until: NEVER,
    };
    for (const event of ["claim", "block", "release"] as const) {
      writer.onAccountEvent({ ...claim, event }, epochMs(Date.now()));
    }
    expect(points).toEqual([
      { blobs: ["claim", "test", "LHR", "owner", claim.key], doubles: [3, 1], indexes: ["test"] },
    ]);
  });
});

describe("with WRITE_ANALYTICS turned off", () => {
  it("neither a rejection nor a claim is written", async () => {
    const { points, ANALYTICS } = createDataset();
    const env = { ANALYTICS: ANALYTICS as unknown as AnalyticsEngineDataset, WRITE_ANALYTICS: "false" };
    const worker = await freshWorker({ ...env, RULES: { test: createRule({ limit: 1, threshold: 1 }) } });
    expect(await getStatuses(worker, 2)).toEqual([200, 429]);
    const claim = {
      event: "claim",
      rule: "test",
      key: "0".repeat(32),
      pop: "LHR",
      counted: 3,
      until: NEVER,
    } as const;
    createClaimPointWriter(env).onAccountEvent(claim, epochMs(Date.now()));
    expect(points).toEqual([]);
  });

  it("ANALYTICS may have any value", () => {
    const env = { ANALYTICS: "G-1234" } as unknown as Env;
    expect(findInvalidVariables(env)).toEqual(["ANALYTICS"]);
    expect(findInvalidVariables({ ...env, WRITE_ANALYTICS: false })).toEqual([]);
  });
});
