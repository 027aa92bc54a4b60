/** Clients that Cloudflare does not tell by their address: Workers, and everybody where a setting hides addresses. */

import { beforeEach, describe, expect, it } from "vitest";
import { freshWorker, ruleOf } from "./fresh-worker.ts";
import { type Line, logged, statusesOf } from "./seen.ts";

const RULES = [ruleOf({ limit: 2, threshold: 1 })];
const WORKERS = "2a06:98c0:3600::103";

let warnings: Line[];
beforeEach(() => {
  warnings = logged("warn");
});

type Sent = Parameters<Awaited<ReturnType<typeof freshWorker>>["fetch"]>[1];

/** The statuses of so many requests of each, all to one isolate. */
async function statuses(many: number, ...clients: Sent[]): Promise<number[][]> {
  const worker = await freshWorker({ RULES });
  const all: number[][] = [];
  for (const client of clients) all.push(await statusesOf(worker, many, client));
  return all;
}

const calledBy = (zone: string, ip = WORKERS): Sent => ({ ip, headers: { "CF-Worker": zone } });

describe("Workers of other zones", () => {
  it("have a quota for each zone", async () => {
    expect(await statuses(3, calledBy("one.example"), calledBy("two.example"))).toEqual([
      [200, 200, 429],
      [200, 200, 429],
    ]);
  });

  it("are no way to another quota for whoever writes that header himself", async () => {
    const [one, two] = ["one.example", "two.example"].map((zone) => calledBy(zone, "203.0.113.9"));
    expect(await statuses(2, one, two)).toEqual([
      [200, 200],
      [429, 429],
    ]);
  });
});

describe("settings of the zone that hide addresses", () => {
  it("Remove visitor IP headers: clients count by network and place, and the log says so once", async () => {
    const at = (asn: number, latitude: string): Sent => ({
      ip: null,
      cf: { asn, latitude, longitude: "1.5" },
    });
    const forged = {
      ...at(1, "50.1"),
      headers: { "X-Forwarded-For": "192.0.2.1", "CF-Connecting-IPv6": "::1" },
    };
    expect(await statuses(2, at(1, "50.1"), at(2, "50.1"), at(1, "50.2"), forged)).toEqual([
      [200, 200],
      [200, 200],
      [200, 200],
      [429, 429],
    ]);
    expect(warnings).toEqual([
      {
        event: "hidden-address",
        at: expect.any(String),
        problem: expect.stringContaining('"Remove visitor IP headers"'),
      },
    ]);
  });

  it("Pseudo IPv4: clients count by their own address, and the log says so once", async () => {
    const at = (ip: string, own: string): Sent => ({ ip, headers: { "CF-Connecting-IPv6": own } });
    // Two networks may have one pseudo address.
    expect(await statuses(2, at("244.1.2.3", "2001:db8:1::1"), at("244.1.2.3", "2001:db8:2::1"))).toEqual([
      [200, 200],
      [200, 200],
    ]);
    expect(warnings).toEqual([
      { event: "hidden-address", at: expect.any(String), problem: expect.stringContaining('"Pseudo IPv4"') },
    ]);
  });
});

describe("preflights", () => {
  const preflight: Sent = {
    method: "OPTIONS",
    headers: { Origin: "https://app.example.com", "Access-Control-Request-Method": "POST" },
  };

  it("take nothing from the requests that they ask for, and have the same limit", async () => {
    expect(await statuses(3, preflight, { method: "POST" }, { method: "OPTIONS" })).toEqual([
      [200, 200, 429],
      [200, 200, 429],
      [429, 429, 429],
    ]);
  });

  it("have room before requests that are denied, so that their page can read that, and no more than as much again", async () => {
    expect(await statuses(3, { method: "POST" }, preflight)).toEqual([
      [200, 200, 429],
      [200, 200, 429],
    ]);
    const worker = await freshWorker({ RULES });
    const sent = [];
    for (const _ of "12345")
      sent.push([(await worker.fetch("/", preflight)).status, (await worker.fetch("/", {})).status]);
    expect(sent).toEqual([
      [200, 200],
      [200, 200],
      [200, 429],
      [200, 429],
      [429, 429],
    ]);
  });

  it("are not refused for lacking what browsers leave out of them", async () => {
    const rules = [ruleOf({ limit: 2, threshold: 1, key: ["header:x-api-key"], missing: "deny" })];
    const worker = await freshWorker({ RULES: rules });
    expect(await statusesOf(worker, 3, preflight)).toEqual([200, 200, 429]);
    expect((await worker.fetch("/", { method: "OPTIONS" })).status).toBe(403);
  });
});
