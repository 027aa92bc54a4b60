/** Calls to the HTTP API that name a key share a counter with the same client's requests, at any POP. */
import { describe, expect, it } from "vitest";
import { LOCAL_TOKEN } from "../../loadtest/cluster/cluster.ts";
import { callApi } from "./api-client.ts";
import { newAddress, send } from "./client.ts";
import { sharedCluster } from "./clusters.ts";

const cluster = await sharedCluster();

async function limit(request: object, pop = "LHR"): Promise<unknown> {
  const { body } = await callApi(cluster, "POST", "/v1/limit", request, { pop });
  return (body as { decision: unknown }).decision;
}
async function getCount(rule: string, key: string): Promise<number | undefined> {
  const { body } = await callApi(cluster, "POST", "/v1/inspect", { rule, key });
  return (body as { accounts: { count: number }[] }).accounts[0]?.count;
}
let names = 0;
const newName = (): string => `customer ${names++}`;

// These tests run in parallel, because each has its own key and mostly waits for the isolates' reports.
describe.concurrent("a key in the HTTP API", () => {
  it("has one limit across all POPs", async () => {
    const key = newName();
    const decisions: unknown[] = [];
    for (const pop of ["LHR", "CDG", "CHI", "TYO", "LHR", "CDG"]) {
      decisions.push(await limit({ rule: "exact", key }, pop));
    }
    const decision = { rule: "exact", limit: 5, reset: expect.any(Number) };
    // openapi.test.ts checks the other fields.
    expect(decisions).toMatchObject([
      ...[4, 3, 2, 1, 0].map((remaining) => ({ ...decision, remaining, success: true, source: "owner" })),
      {
        ...decision,
        remaining: 0,
        success: false,
        source: expect.stringMatching(/owner|local/),
        retryAfter: expect.any(Number),
      },
    ]);
  });

  it("shares the counter of requests from that IP address, in any notation and at any POP", async () => {
    const ip = newAddress();
    await send(cluster, "CDG", "/exact", ip);
    await limit({ rule: "exact", key: ip, cost: 2 });
    await limit({ rule: "exact", key: `ip=${ip}` }, "CDG");
    await limit({ rule: "exact", key: `::ffff:${ip}` });
    expect([(await send(cluster, "LHR", "/exact", ip)).status, await getCount("exact", ip)]).toEqual([
      429, 5,
    ]);

    const toIpv6 = (host: string) => `2001:db8:0:1::${host}`;
    await send(cluster, "LHR", "/exact", toIpv6("1"));
    for (const key of [toIpv6("2"), `ip=${toIpv6("3")}`, `ip=${toIpv6("")}/64`]) {
      await limit({ rule: "exact", key });
    }
    expect(await getCount("exact", toIpv6("4"))).toBe(4);
  });

  it("includes the requests that a POP allowed locally before the client had an owner", async () => {
    const ip = newAddress();
    for (let request = 0; request < 5; request += 1) {
      await send(cluster, "LHR", "/quiet", ip);
    }
    expect(await limit({ rule: "quiet", key: ip, cost: 40 })).toMatchObject({ success: true, remaining: 5 });
    expect(await getCount("quiet", ip)).toBe(45);
  });

  it("addresses the counter of a header or a composite key, or of the IP address if the header is missing", async () => {
    const [key, ip] = [newName(), newAddress()];
    const headers = { "x-api-key": key };
    await send(cluster, "LHR", "/header", newAddress(), { headers });
    await limit({ rule: "header", key: `header:x-api-key=${key}`, cost: 2 });
    await send(cluster, "LHR", "/both", ip, { headers });
    await limit({ rule: "both", key: `ip=${ip}&header:x-api-key=${key}`, cost: 2 });
    await send(cluster, "LHR", "/header", ip);
    const counts = [
      await getCount("header", `header:x-api-key=${key}`),
      await getCount("both", `ip=${ip}&header:x-api-key=${key}`),
      await getCount("header", `ip=${ip}`),
      // A call would count the bare text separately, but a lookup finds the counter that is in use.
      await getCount("header", `key=${key}`),
      await getCount("header", key),
    ];
    expect(counts).toEqual([3, 3, 1, 0, 3]);
  });

  it.each([
    ["slashes and dot segments", "a//b/../../c/."],
    ["percent signs", "100%25 %2F %"],
    ["separator characters", "a=b&c=d?e#f;g"],
    ["non-ASCII characters", "Grüße 你好 🦊"],
    ["control characters", "\u0000\u001b[2J\u0085"],
    ["the name of a built-in property", "__proto__"],
    ["the maximum length", "ü".repeat(1_024)],
  ])("may have %s, and means the same in a path and in a body", async (_what, text) => {
    const key = `${text}\n${newName()}`.slice(-1_024);
    await limit({ rule: "exact", key, cost: 2 });
    const { body } = await callApi(cluster, "POST", "/v1/inspect", { rule: "exact", key });
    expect(body).toMatchObject({ accounts: [{ count: 2, key: expect.stringMatching(/^key=\P{Cc}+$/u) }] });
    expect((await callApi(cluster, "POST", "/v1/block", { rule: "exact", key, seconds: 60 })).status).toBe(
      200,
    );
    expect(await limit({ rule: "exact", key })).toMatchObject({ success: false });
    expect((await callApi(cluster, "POST", "/v1/reset", { rule: "exact", key })).status).toBe(200);
    expect(await getCount("exact", key)).toBe(0);
  });

  it("is not confused with keys that differ in slashes, escapes or case", async () => {
    const key = newName();
    await limit({ rule: "exact", key: `${key}/b`, cost: 2 });
    for (const other of [key, `${key}/b/`, `${key}%2Fb`, `${key}/B`]) {
      expect([other, await getCount("exact", other)]).toEqual([other, 0]);
    }
    // The displayed form works.
    expect(await getCount("exact", `key=${key}/b`)).toBe(2);
  });

  it("is returned with invisible characters escaped, in JSON that parses to the same key", async () => {
    const key = "customer\u200b \u202e7\u05d0";
    await limit({ rule: "header", key });
    const headers = { Authorization: `Bearer ${LOCAL_TOKEN}` };
    const inspect = { method: "POST", headers, body: JSON.stringify({ rule: "header", key }) };
    for (const [path, init] of [
      ["/v1/inspect", inspect],
      ["/api/state", { headers }],
    ] as const) {
      const text = await (await fetch(cluster.url + path, init)).text();
      expect(text).toContain("customer\\u200b \\u202e7\\u05d0");
      expect(JSON.stringify(JSON.parse(text))).toContain(key);
    }
  });
});
