/** A manual ban lasts until a command lifts it, whatever happens to the counter and to an automatic ban. */
import { describe, expect, it } from "vitest";
import { DAY, HOUR, MINUTE, SECOND } from "../support/deployment.ts";
import { deployForEachTest } from "../support/front-ends.ts";

const banning = { match: false, limit: 3, window: "15m", block_for: "1d" } as const;
const { at, advance, now, getSite } = deployForEachTest({
  rules: {
    login: banning,
    fixed: { ...banning, algorithm: "fixed-window", align: "first-request" },
    bucket: { ...banning, algorithm: "token-bucket" },
    office: { ...banning, match: { path: "/office" }, ipv4_prefix: 24 },
  },
});
const { code, binding, http, client, cli, countAllowed, list } = at("ORD");
const ANN = { rule: "login", key: "ann" };

const earnAutomaticBan = async (rule = "login") => expect(await countAllowed(rule, "ann", 4)).toBe(3);

/** Returns what a request gets at another POP, after the owner has left memory. */
async function getOutcome(options: object = {}, rule = "login"): Promise<string> {
  await advance(MINUTE);
  await getSite().resetObjects();
  const { success, reason } = await at("LHR").code("limit", rule, "ann", options);
  return success ? "allowed" : reason;
}

describe.each<[string, () => Promise<unknown>]>([
  ["code", () => code("reset", "login", "ann")],
  ["the service binding", () => binding("reset", "login", "ann")],
  ["the HTTP API", () => http("reset", ANN)],
  ["the Node client", () => client.reset("login", "ann")],
  ["the CLI", () => cli("reset", "login", "ann")],
])("a reset through %s", (_, reset) => {
  it("clears the counter and the automatic ban", async () => {
    await earnAutomaticBan();
    await reset();
    expect(await getOutcome()).toBe("allowed");
  });

  it("keeps a manual ban, and still clears the counter", async () => {
    await earnAutomaticBan();
    await code("block", "login", "ann", "5m", { reason: "chargeback" });
    await reset();
    expect(await getOutcome()).toBe("blocked");
    expect(await list("blocks", "")).toMatchObject([{ reason: "chargeback" }]);

    await advance(4 * MINUTE);
    expect(await countAllowed("login", "ann", 3)).toBe(3);
  });
});

it("the results of a reset say that a manual ban stays", async () => {
  await code("block", "login", "ann", "forever");
  expect(await code("reset", "login", "ann")).toMatchObject({ success: false, reason: "blocked" });
  expect(await http("reset", ANN)).toMatchObject({ found: false, decision: { success: false } });
  expect((await cli("reset", "login", "ann")).stdout).toContain("still banned. To lift the ban, use unban.");
});

it("a reset keeps the ban of the network that a rule counts as one client", async () => {
  const getStatus = async () => (await at("NRT").fetch("/office", { ip: "192.0.2.7" })).status;
  await http("block", { rule: "office", key: "192.0.2.0/24", seconds: "forever" });
  await http("reset", { rule: "office", key: "192.0.2.7" });
  await advance(5 * SECOND);
  expect(await getStatus()).toBe(429);

  await http("unblock", { rule: "office", key: "192.0.2.7" });
  await advance(15 * SECOND);
  expect(await getStatus()).toBe(200);
});

it.each<[string, () => Promise<unknown>]>([
  ["unban", () => code("unban", "login", "ann")],
  ["unblock", () => http("unblock", ANN)],
  ["forget", () => http("forget", { rule: "*", key: "ann" })],
])("%s lifts a manual ban", async (_, lift) => {
  await code("block", "login", "ann", "forever");
  await lift();
  expect(await getOutcome()).toBe("allowed");
});

describe.each<[string, () => Promise<unknown>]>([
  ["code", () => code("block", "login", "ann", "12h", { reason: "chargeback" })],
  [
    "an import",
    () => http("import", { blocks: [{ ...ANN, until: now() + 12 * HOUR, reason: "chargeback" }] }),
  ],
])("a ban by %s during a longer automatic ban", (_, ban) => {
  it("is listed with its own end, and holds until then when a larger plan lifts the automatic ban", async () => {
    await earnAutomaticBan();
    const end = now() + 12 * HOUR;
    await ban();
    expect(await getOutcome({ limit: 100 })).toBe("blocked");
    expect(await list("blocks", "")).toMatchObject([
      { reason: "chargeback", until: expect.closeTo(end, -4) },
    ]);

    await advance(12 * HOUR);
    expect(await getOutcome({ limit: 100 })).toBe("allowed");
  });

  it("does not shorten the automatic ban, which a larger plan can still lift afterwards", async () => {
    await earnAutomaticBan();
    await ban();
    await advance(13 * HOUR);
    expect([await getOutcome(), await getOutcome({ limit: 100 })]).toEqual(["blocked", "allowed"]);
    expect(await list("blocks", "")).toEqual([]);
  });
});

it("a ban with replace ends a longer automatic ban", async () => {
  await earnAutomaticBan();
  await code("block", "login", "ann", "1h", { replace: true });
  expect(await getOutcome()).toBe("blocked");
  await advance(HOUR);
  expect(await getOutcome()).toBe("allowed");
});

describe.each(["login", "fixed", "bucket"])("after an unban under the rule %s", (rule) => {
  it("the client stays limited, but its reloads earn no ban", async () => {
    await earnAutomaticBan(rule);
    await code("unban", rule, "ann");
    expect([await getOutcome({}, rule), await getOutcome({}, rule)]).toEqual(["limit", "limit"]);

    await advance(15 * MINUTE);
    expect(await getOutcome({}, rule)).toBe("allowed");
  });

  it("new excess earns a ban", async () => {
    await earnAutomaticBan(rule);
    await code("unban", rule, "ann");
    await advance(16 * MINUTE);
    await earnAutomaticBan(rule);
    await advance(DAY - HOUR);
    expect(await getOutcome({}, rule)).toBe("blocked");
  });
});

it.each<[string, () => Promise<unknown>]>([
  ["an unban that finds no ban", async () => {}],
  ["the unban of a manual ban below the limit", () => code("block", "login", "ann", "1h")],
])("%s excuses no later excess", async (_, prepare) => {
  await code("limit", "login", "ann");
  await prepare();
  await code("unban", "login", "ann");
  await advance(15 * SECOND);
  expect(await countAllowed("login", "ann", 3)).toBe(2);
  expect(await getOutcome()).toBe("blocked");
});

it("after an unban and a reset, the next excess earns a ban", async () => {
  await earnAutomaticBan();
  await code("unban", "login", "ann");
  await code("reset", "login", "ann");
  await earnAutomaticBan();
  expect(await getOutcome()).toBe("blocked");
});
