/**
 * Metrics, spread detection and usage: the isolates' reports are counted once, can be read through the API, and can
 * be erased.
 */
import { expect, it } from "vitest";
import { isFull } from "../../length.ts";
import { MINUTE, SECOND } from "../support/deployment.ts";
import { deployForEachTest, getDecision, POPS } from "../support/front-ends.ts";

const USAGE_DELAY_MS = 30 * SECOND;
const base = { window: "1h", threshold: 1, usage: true } as const;
const { at, advance, getSite } = deployForEachTest({
  rules: {
    api: { match: { path: "/api" }, limit: 5, window: "60s", threshold: 3 },
    metered: { ...base, match: { path: "/metered" }, limit: 20 },
    tokens: {
      ...base,
      match: { path: "/chat" },
      limit: 10_000,
      cost: { by: "response-header:x-tokens", hold: 500, max: 8_000 },
    },
    // With a limit of 12, each locally allowed request is reported, and three reports claim the client.
    spread: {
      ...base,
      match: { path: "/spread" },
      limit: 12,
      threshold: 4,
      spread: "auto",
      lease: 0,
      grace: 0,
    },
  },
  env: { KEY_DISPLAY: "plain", DEBUG_HEADERS: "true" },
  worker: ({ createLimiter, load, rules }) =>
    createLimiter({ rules, plugins: [load("api").api, load("dashboard").dashboard] }).protect(
      ({ url }: Request) => new Response("ok", { headers: [...new URL(url).searchParams] }),
    ),
});
const { api, fetchApi, client } = at("LHR");

const createIps = (network: number, length: number): string[] =>
  Array.from({ length }, (_, host) => `10.0.${network}.${host}`);

/** Sums the samples of a metric under a rule, grouped by a label. */
async function sumMetric(name: string, rule: string, label = "rule"): Promise<Record<string, number>> {
  const text = await (await fetchApi("/metrics")).text();
  const sums: Record<string, number> = {};
  for (const line of text.split("\n")) {
    if (!line.startsWith(`${name}{`) || !line.includes(`rule="${rule}"`)) {
      continue;
    }
    const value = new RegExp(`${label}="([^"]*)"`).exec(line)?.[1] ?? "";
    sums[value] = (sums[value] ?? 0) + Number(line.slice(line.lastIndexOf(" ")));
  }
  return sums;
}

it("metrics count every request exactly once, although hubs crash and links are cut", async () => {
  const seen: Record<string, number> = {};
  const burst = async (network: number): Promise<void> => {
    for (const [index, ip] of createIps(network, 5).entries()) {
      for (let round = 0; round < 8; round++) {
        const decision = getDecision(await at(POPS[(round + index) % 4] ?? "").fetch("/api", { ip }));
        await advance(200);
        seen[decision] = (seen[decision] ?? 0) + 1;
      }
    }
  };
  const site = getSite();
  const faults = [
    () => site.resetObjects("weur"),
    () => site.network.cut({ from: "ORD", to: "hub" }),
    // The hub counts these reports, but their isolate has to send them again.
    () => site.network.cut({ from: "LHR", method: "frame-out" }),
    () => site.resetObjects("apac"),
    () => site.network.heal(),
    () => site.resetObjects("enam"),
  ];
  for (const [index, injectFault] of faults.entries()) {
    await burst(index);
    injectFault();
  }
  // An isolate needs a request to reconnect.
  for (let round = 0; round < 3; round += 1) {
    for (const pop of POPS) {
      await at(pop).fetch("/metered");
    }
    await advance(MINUTE / 2);
  }
  expect(await sumMetric("onecount_decisions_total", "api", "decision")).toEqual(seen);
});

it("a client below the threshold at every POP is claimed after three reports, and appears in the metrics", async () => {
  const ip = "203.0.113.7";
  for (const pop of POPS) {
    expect(getDecision(await at(pop).fetch("/spread", { ip }))).toBe("credit");
  }
  await advance(2 * SECOND);
  // No POP has any local allowance left.
  for (const pop of POPS) {
    expect(getDecision(await at(pop).fetch("/spread", { ip }))).toBe("owner");
  }
  await advance(MINUTE);
  expect(await sumMetric("onecount_found_total", "spread")).toEqual({ spread: 1 });
  expect((await api("inspect", { rule: "spread", key: ip })).body.accounts).toMatchObject([{ count: 8 }]);
});

/** Returns the usage of each client, after the isolates have reported. Both collectors must agree. */
async function getUsage(rule: string): Promise<Record<string, readonly [allowed: number, rejected: number]>> {
  await advance(USAGE_DELAY_MS);
  const result = await client.usage({ rule });
  if (result.kind === "failed") {
    throw new Error(result.message);
  }
  expect(result.differs).toEqual([]);
  return Object.fromEntries(result.usage.map(({ key, allowed, rejected }) => [key, [allowed, rejected]]));
}

it("usage includes the decisions of all POPs, costs from responses, and amounts from `record`", async () => {
  const clients = createIps(0, 6);
  const expected: Record<string, [allowed: number, rejected: number]> = {};
  for (const [rank, ip] of clients.entries()) {
    const sent = Array.from({ length: 6 * (rank + 1) }, (_, index) =>
      at(POPS[index % 4] ?? "").fetch("/metered", { ip }),
    );
    const admitted = (await Promise.all(sent)).filter(({ status }) => status === 200).length;
    expected[`ip=${ip}`] = [admitted, sent.length - admitted];
  }
  for (const cost of [120, 700]) {
    await at("LHR").fetch(`/chat?x-tokens=${cost}`, { ip: clients[0] ?? "" });
  }
  expect(await client.record("tokens", "=SUM(A1)", 7)).toEqual({ kind: "done" });
  const tokens = { [`ip=${clients[0]}`]: [820, 0], "key==SUM(A1)": [7, 0] };
  for (const [rule, all] of Object.entries({ tokens, metered: expected })) {
    expect(await getUsage(rule)).toEqual(all);
  }
  const csv = await fetchApi("/v1/usage?rule=tokens&format=csv");
  expect(csv.headers.get("Content-Type")).toBe("text/csv; charset=utf-8");
  expect((await csv.text()).split("\r\n")[0]).toBe(
    "key,from,admitted,denied,pending,differs,hash,refunded,prepaid,overage,billable,incomplete",
  );
});

it.runIf(isFull)(
  "forget erases a client from usage, claims and history, and later reports do not bring it back",
  async () => {
    // An open dashboard keeps the hubs awake, so that they remember their claims.
    const dashboard = await fetchApi("/v1/live");
    void dashboard.body?.pipeTo(new WritableStream());
    const [ann, bob] = ["203.0.113.1", "203.0.113.2"];
    for (const ip of [ann, bob]) {
      for (let times = 0; times < 24; times += 1) {
        await at(times % 2 ? "LHR" : "CDG").fetch("/metered", { ip });
      }
    }
    /** Returns the API paths whose response mentions the client. */
    const findClient = async (ip: string): Promise<readonly string[]> => {
      const paths = ["usage?rule=metered", "claims", "history?from=0"];
      const bodies = paths.map(async (path) => JSON.stringify((await api(path)).body));
      const all = await Promise.all(bodies);
      return paths.filter((_, index) => all[index]?.includes(`ip=${ip}"`));
    };
    const override = { rule: "metered", key: ann, limit: 7, seconds: 600, who: "Eve" };
    await api("override", override);
    await advance(USAGE_DELAY_MS);
    for (const ip of [ann, bob]) {
      expect((await findClient(ip)).length).toBeGreaterThanOrEqual(2);
    }
    const { status, body } = await api("forget", { rule: "*", key: ann, who: "Eve" });
    const anyNumber = expect.any(Number);
    expect([status, body]).toEqual([
      200,
      {
        found: {
          rules: expect.arrayContaining(["metered"]),
          history: anyNumber,
          usage: anyNumber,
          accuracy: anyNumber,
        },
        complete: true,
        unreached: [],
      },
    ]);
    const { found } = body as { found: { history: number; usage: number } };
    expect(Math.min(found.history, found.usage)).toBeGreaterThan(0);
    expect(await findClient(ann)).toEqual([]);
    const audit = {
      event: "audit",
      at: expect.any(String),
      by: expect.any(String),
      who: "Eve",
      what: "forget",
    };
    expect(getSite().logs("audit").at(-1)).toEqual({ ...audit, outcome: "done" });
    // Waits for two more rounds of reports, about another client.
    for (const denied of [8, 12]) {
      for (const pop of POPS) {
        await at(pop).fetch("/metered", { ip: bob });
      }
      expect((await getUsage("metered"))[`ip=${bob}`]).toEqual([20, denied]);
    }
    expect(await findClient(ann)).toEqual([]);
    expect((await findClient(bob)).length).toBeGreaterThanOrEqual(2);
  },
);
