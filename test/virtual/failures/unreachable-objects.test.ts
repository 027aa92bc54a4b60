/** Unreachable owners and hubs, in cases that the scenarios do not cover: concurrent requests, disconnects, and the HTTP API. */
import { describe, expect, it } from "vitest";
import { getWindowBound } from "../../../shared/rules/bounds/bound.ts";
import { isFull } from "../../length.ts";
import {
  createOverloadError,
  createResetError,
  deploy,
  type Isolate,
  MINUTE,
  type Rules,
  SECOND,
} from "../support/deployment.ts";
import type { FaultyLink, Network } from "../support/network.ts";
import { callApi, getInTurn, getStatuses, readDecision, VERBOSE_ENV } from "../support/requests.ts";

const IP = "203.0.113.1";
/** The longest that the default deadline can be. */
const DEADLINE_MS = SECOND;

const start = (fields: Partial<Rules[string]>) => {
  const api = {
    match: { path: "/" },
    window: "30d",
    algorithm: "fixed-window",
    threshold: 1,
    lease: 0,
    grace: 0,
    ...fields,
  };
  return deploy({ rules: { api } as Rules, env: VERBOSE_ENV });
};

const getCount = async (isolate: Isolate): Promise<number> =>
  (await callApi(isolate, "/v1/inspect", { rule: "api", key: IP })).body.accounts[0].count;

it.each([0, "auto"] as const)(
  "when an owner becomes unreachable, only requests within the first deadline wait, and all are counted later (lease: %s)",
  async (lease) => {
    const site = await start({ limit: 10_000, threshold: 4, lease });
    const london = site.startIsolate();
    await getStatuses([london], "/", { count: 20 });
    const heal = site.network.cut({ from: "LHR", to: "owner" });
    const responses = await Promise.all(
      Array.from({ length: 75 }, async (_, index) => {
        await site.advance(40 * index);
        const sentAt = site.now;
        const { status } = await london.fetch();
        return { status, sentAt, tookMs: site.now - sentAt };
      }),
    );
    heal();
    expect(responses.filter(({ status, tookMs }) => status !== 200 || tookMs > DEADLINE_MS)).toEqual([]);
    const waited = responses.filter(({ tookMs }) => tookMs > 0).map(({ sentAt }) => sentAt);
    // A client with a large enough lease may not wait at all.
    if (lease === 0) {
      expect(waited.length).toBeGreaterThan(0);
    }
    expect(Math.max(0, ...waited) - Math.min(...waited)).toBeLessThanOrEqual(DEADLINE_MS);
    await site.advance(MINUTE);
    expect(await getCount(london)).toBe(95);
  },
);

it("with all hubs unreachable, a client gets its limit and stays within the maximum overshoot", async () => {
  const size = { limit: 50, threshold: 10 };
  const site = await start(size);
  site.network.cut({ from: "isolate", to: "hub" });
  const statuses = await getStatuses(site.startIsolates(4), "/", { count: 100 });
  const allowed = statuses.filter((status) => status === 200).length;
  expect(allowed).toBeLessThanOrEqual(getWindowBound({ ...size, sources: 4 }));
  expect(allowed).toBeGreaterThanOrEqual(50);
});

it.runIf(isFull)(
  "when a third of the requests disconnect while waiting for the owner, the others are allowed and no POP gets stuck",
  async () => {
    const site = await start({ limit: 800_000, on_failure: "open" });
    const isolates = site.startIsolates(4);
    const outcomes = { completed: 0, aborted: 0 };
    let next = 0;
    const client = async (): Promise<void> => {
      while (next < 3_000) {
        next += 1;
        // The first request of an isolate sends the lease request. Some of those disconnect, too.
        const connection = new AbortController();
        if (next % 3 === 1) {
          void site.advance(1 + (next % 7)).then(() => connection.abort());
        }
        const response = await getInTurn(isolates, next)
          .fetch("/", { signal: connection.signal })
          .catch(() => undefined);
        if (!connection.signal.aborted) {
          expect(response?.status).toBe(200);
        }
        outcomes[response === undefined ? "aborted" : "completed"] += 1;
      }
    };
    await Promise.all(Array.from({ length: 100 }, client));
    expect(outcomes.aborted).toBeGreaterThan(0);
    for (const isolate of isolates) {
      expect(readDecision(await isolate.fetch())).toBe("owner");
    }
    await site.advance(MINUTE);
    expect(await getCount(isolates[0])).toBeGreaterThanOrEqual(outcomes.completed + isolates.length);
  },
);

describe("the HTTP API of a POP that cannot reach owners or its hub", () => {
  const block = (isolate: Isolate) => callApi(isolate, "/v1/block", { rule: "api", key: IP, seconds: 600 });

  it("returns 503 within 5 s, decides by on_failure, and executes a retried command after recovery", async () => {
    const site = await start({ limit: 5, on_failure: "closed" });
    const london = site.startIsolate();
    await london.fetch();
    await site.advance(SECOND);
    const heal = site.network.cut({ from: "LHR" });
    const cutAt = site.now;
    const requests = [1, 6].map((cost) => ({ rule: "api", key: "ann", cost }));
    const [decided, peeked, rules, ...others] = await Promise.all([
      callApi(london, "/v1/limit", { requests }),
      callApi(london, "/v1/peek", { requests }),
      callApi(london, "/v1/rules"),
      ...[
        block(london),
        callApi(london, "/v1/claims"),
        callApi(london, "/v1/inspect", { rule: "api", key: IP }),
      ],
    ]);
    expect(site.now - cutAt).toBeLessThanOrEqual(5 * SECOND);
    const detail = expect.stringMatching(/could not be reached within 5s\. .* can be repeated$/);
    for (const { status, headers, body } of others) {
      expect([status, headers.get("Content-Type"), headers.get("Retry-After"), body.detail]).toEqual([
        503,
        "application/problem+json",
        "1",
        detail,
      ]);
    }
    expect([decided.status, peeked.status, rules.status]).toEqual([200, 200, 200]);
    const degraded = { success: false, source: "fallback", retryAfter: 1 };
    expect(decided.body).toMatchObject({ decisions: [degraded, { success: false, source: "local" }] });
    const unavailable = { error: { code: "unavailable", message: detail } };
    expect(peeked.body).toMatchObject({ decisions: [unavailable, unavailable] });

    heal();
    expect(await block(london)).toMatchObject({ status: 200, body: { accounts: [{ count: 1 }] } });
  });

  it.each<[number, string, (network: Network, link: FaultyLink) => unknown]>([
    [503, "overloaded", (network, link) => network.fail(link, createOverloadError())],
    [200, "reset", (network, link) => network.fail(link, createResetError())],
    [200, "lost", (network, link) => network.loseReplies(link)],
  ])("returns %i if one call to the owner fails as %s, and a repeat succeeds", async (status, _, inject) => {
    const site = await start({ limit: 5, on_failure: "closed" });
    const [london, paris] = site.startIsolates(2);
    inject(site.network, { from: "LHR", to: "owner", times: 1 });
    expect((await block(london)).status).toBe(status);
    expect(await block(london)).toMatchObject({ status: 200, body: { accounts: [{ count: 0 }] } });
    expect((await paris.fetch()).status).toBe(429);
  });
});
