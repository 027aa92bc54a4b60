/**
 * Clients without a usable IP address: other Workers, and visitors of a zone that hides IP addresses. Also covers
 * preflights.
 */

import { beforeEach, describe, expect, it } from "vitest";
import { captureLog, getStatuses, type LogLine } from "./black-box.ts";
import { createRule, freshWorker } from "./fresh-worker.ts";

const RULES = { test: createRule({ algorithm: "sliding-window", limit: 2, threshold: 1 }) };
const WORKERS = "2a06:98c0:3600::103";

let warnings: LogLine[];
beforeEach(() => {
  warnings = captureLog("warn");
});

type FetchInit = Parameters<Awaited<ReturnType<typeof freshWorker>>["fetch"]>[1];

/** Sends `count` requests for each client to one isolate, and returns the statuses by client. */
async function sendEach(count: number, ...clients: FetchInit[]): Promise<number[][]> {
  const worker = await freshWorker({ RULES });
  const all: number[][] = [];
  for (const client of clients) {
    all.push(await getStatuses(worker, count, client));
  }
  return all;
}

const calledBy = (zone: string, ip = WORKERS): FetchInit => ({ ip, headers: { "CF-Worker": zone } });

describe("Workers of other zones", () => {
  it("have a separate counter for each zone", async () => {
    expect(await sendEach(3, calledBy("one.example"), calledBy("two.example"))).toEqual([
      [200, 200, 429],
      [200, 200, 429],
    ]);
  });

  it("cannot be imitated: a client that forges CF-Worker keeps its own counter", async () => {
    const [one, two] = ["one.example", "two.example"].map((zone) => calledBy(zone, "203.0.113.9"));
    expect(await sendEach(2, one, two)).toEqual([
      [200, 200],
      [429, 429],
    ]);
  });
});

describe("zone settings that hide IP addresses", () => {
  it("Remove visitor IP headers: clients are counted by ASN and location, and a warning is logged once", async () => {
    const createInit = (asn: number, latitude: string): FetchInit => ({
      ip: null,
      cf: { asn, latitude, longitude: "1.5" },
    });
    const forged = {
      ...createInit(1, "50.1"),
      headers: { "X-Forwarded-For": "192.0.2.1", "CF-Connecting-IPv6": "::1" },
    };
    expect(
      await sendEach(2, createInit(1, "50.1"), createInit(2, "50.1"), createInit(1, "50.2"), forged),
    ).toEqual([
      [200, 200],
      [200, 200],
      [200, 200],
      [429, 429],
    ]);
    expect(warnings).toEqual([
      {
        event: "hidden-address",
        docs: expect.any(String),
        at: expect.any(String),
        problem: expect.stringContaining('"Remove visitor IP headers"'),
      },
    ]);
  });

  it("Pseudo IPv4: clients are counted by their IPv6 address, and a warning is logged once", async () => {
    const createInit = (ip: string, ipv6: string): FetchInit => ({
      ip,
      headers: { "CF-Connecting-IPv6": ipv6 },
    });
    // Two IPv6 networks can map to the same pseudo IPv4 address.
    expect(
      await sendEach(2, createInit("244.1.2.3", "2001:db8:1::1"), createInit("244.1.2.3", "2001:db8:2::1")),
    ).toEqual([
      [200, 200],
      [200, 200],
    ]);
    expect(warnings).toEqual([
      {
        event: "hidden-address",
        docs: expect.any(String),
        at: expect.any(String),
        problem: expect.stringContaining('"Pseudo IPv4"'),
      },
    ]);
  });
});

describe("preflights", () => {
  const preflight: FetchInit = {
    method: "OPTIONS",
    headers: { Origin: "https://app.example.com", "Access-Control-Request-Method": "POST" },
  };

  it("have a separate counter with the same limit", async () => {
    expect(await sendEach(3, preflight, { method: "POST" }, { method: "OPTIONS" })).toEqual([
      [200, 200, 429],
      [200, 200, 429],
      [429, 429, 429],
    ]);
  });

  it("are allowed for a client over its limit, so that the browser can read the 429, up to twice the limit", async () => {
    expect(await sendEach(3, { method: "POST" }, preflight)).toEqual([
      [200, 200, 429],
      [200, 200, 429],
    ]);
    const worker = await freshWorker({ RULES });
    const statuses = [];
    for (const _ of "12345") {
      statuses.push([(await worker.fetch("/", preflight)).status, (await worker.fetch("/", {})).status]);
    }
    expect(statuses).toEqual([
      [200, 200],
      [200, 200],
      [200, 429],
      [200, 429],
      [429, 429],
    ]);
  });

  it("are not refused for a missing key header, which browsers omit from them", async () => {
    const rules = {
      test: createRule({ limit: 2, threshold: 1, key: ["header:x-api-key"], missing: "deny" }),
    };
    const worker = await freshWorker({ RULES: rules });
    expect(await getStatuses(worker, 3, preflight)).toEqual([200, 200, 200]);
    expect((await worker.fetch("/", { method: "OPTIONS" })).status).toBe(403);
  });
});

describe("a rule with a condition on the country or the network", () => {
  const FROM_CLOUDFLARE = { headers: { "CF-Ray": "9d5f0c1e2a3b4c5d" } };

  async function getProblems(match: object, init: FetchInit): Promise<LogLine[]> {
    const worker = await freshWorker({ RULES: { local: createRule({ match }) } });
    const errors = captureLog("error");
    await getStatuses(worker, 3, init);
    return errors.filter(({ event }) => event === "bad-config");
  }

  it.each([{ country: ["DE"] }, { asn: [64_500] }, { not: { country: ["DE"] } }])(
    "is reported once if requests have no request.cf: %j",
    async (match) => {
      expect(await getProblems(match, FROM_CLOUDFLARE)).toMatchObject([
        { problems: [expect.stringMatching(/^rule "local": .*request\.cf/)] },
      ]);
    },
  );

  it.each<[string, object, FetchInit]>([
    ["a request that a test has built", { country: ["DE"] }, {}],
    ["a request with request.cf", { country: ["DE"] }, { ...FROM_CLOUDFLARE, cf: { country: "FR" } }],
    ["a rule without such a condition", { path: "/" }, FROM_CLOUDFLARE],
  ])("is not reported for %s", async (_what, match, init) => {
    expect(await getProblems(match, init)).toEqual([]);
  });
});

it("applies ipv4_prefix, a list of exceptions and a method override", async () => {
  const match = { methods: ["DELETE"], not: [{ path: "/static/**" }, { headers: { "x-exempt": "*" } }] };
  const worker = await freshWorker({
    RULES: { test: createRule({ match, limit: 2, threshold: 1, ipv4_prefix: 24 }) },
  });
  const send = (ip: string, headers = {}) =>
    getStatuses(worker, 2, {
      ip,
      method: "POST",
      headers: { "X-HTTP-Method-Override": "DELETE", ...headers },
    });
  expect(await send("198.51.100.1")).toEqual([200, 200]);
  expect(await send("64:ff9b::198.51.100.2")).toEqual([429, 429]);
  expect(await send("198.51.100.1", { "x-exempt": "1" })).toEqual([200, 200]);
});
