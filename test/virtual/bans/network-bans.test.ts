/** Bans of whole networks, from code, the HTTP API and the CLI. */
import { beforeEach, expect, it } from "vitest";
import { runCommand, writeInput } from "../support/command.ts";
import {
  DAY,
  type DefaultWorker,
  type Deployment,
  deploy,
  HOUR,
  type Isolate,
  MINUTE,
  SECOND,
} from "../support/deployment.ts";
import { ADMIN_TOKEN, callApi, createApiClient, getApiTarget, getStatuses } from "../support/requests.ts";

const [NETWORK, MEMBER] = ["198.51.100.0/24", "198.51.100.7"];
const [ALLOWED, REJECTED] = [Array(4).fill(200), Array(4).fill(429)];
const rules = {
  site: { match: { path: "/" }, limit: 1_000, window: "1m", allow: ["198.51.100.99"] },
  api: {
    match: { path: "/api" },
    key: ["header:x-api-key"],
    limit: 1_000,
    window: "1m",
    limits: { by: "header:x-plan", pro: 9_000 },
  },
  subnet: { match: { path: "/subnet" }, limit: 1_000, window: "1m", ipv4_prefix: 24 },
  trial: { match: { path: "/trial" }, limit: 1_000, window: "1m", mode: "shadow" },
  user: { match: false, limit: 1_000, window: "1m" },
} as const;

let site: Deployment;
let pops: readonly Isolate<DefaultWorker>[];
let london: Isolate<DefaultWorker>;

async function startIsolates(): Promise<void> {
  const started = site.startIsolates(4);
  [pops, london] = [started, started[0]];
  await getStatuses(pops, "/", { ip: "192.0.2.1" });
  await site.advance(SECOND);
}

beforeEach(async () => {
  site = await deploy({ rules, env: { ADMIN_TOKEN } });
  await startIsolates();
});

const visit = (ip: string, path = "/"): Promise<number[]> => getStatuses(pops, path, { ip });
const run = (line: string) => runCommand(line.split(" "), getApiTarget(london));
const listNetworks = async () => (await london.limiter.listBlocks()).blocks.map(({ network }) => network);

it.each([
  [NETWORK, ["198.51.100.0", "198.51.100.255", "::ffff:198.51.100.7"], ["198.51.99.255", "198.51.101.0"]],
  ["2001:db8:7::/48", ["2001:db8:7::", "2001:db8:7:ffff::1"], ["2001:db8:6:ffff::1", "2001:db8:8::"]],
])(
  "rejects %s but not its neighbors, in all POPs and after a restart, until the ban ends",
  async (network, members, neighbors) => {
    expect(await london.limiter.block("site", network, "1h", { confirm: true })).toMatchObject({
      success: false,
      reason: "blocked",
    });
    for (let starts = 0; starts < 2; starts += 1) {
      for (const ip of members) {
        expect(await visit(ip)).toEqual(REJECTED);
      }
      for (const ip of neighbors) {
        expect(await visit(ip)).toEqual(ALLOWED);
      }
      expect(await listNetworks()).toEqual([network]);
      await site.redeploy();
      await startIsolates();
    }
    await site.advance(HOUR);
    for (const ip of members) {
      expect(await visit(ip)).toEqual(ALLOWED);
    }
    expect(await listNetworks()).toEqual([]);
    await site.advance(2 * DAY);
    expect(site.objects("hub").filter(({ storage }) => storage.rows.has("network-bans"))).toEqual([]);
  },
);

it("lifts a ban by its hash, even at isolates that were not connected", async () => {
  await london.limiter.block("site", "198.51.100.77/24", "forever", { confirm: true, who: "Anna" });
  expect(await visit(MEMBER)).toEqual(REJECTED);
  await site.advance(MINUTE);
  const [entry] = (await london.limiter.listBlocks()).blocks;
  expect(entry).toMatchObject({ key: `ip=${NETWORK}`, until: "forever", who: "Anna" });
  expect(await london.limiter.unban("site", entry?.hash ?? "", { by: "hash" })).toMatchObject({
    found: true,
  });
  expect(await pops[1]?.limiter.peek("site", MEMBER)).toMatchObject({ success: true });
  expect(await visit(MEMBER)).toEqual(ALLOWED);
  expect(await london.limiter.unban("site", NETWORK, { confirm: true })).toMatchObject({ found: false });
});

it("rejects calls too, and reports the latest end of nested bans", async () => {
  const { limiter } = london;
  await limiter.block("site", "198.51.0.0/16", "1h", { confirm: true });
  await limiter.block("site", NETWORK, "2h", { confirm: true });
  await limiter.block("site", NETWORK, "1m", { confirm: true });
  await limiter.block("site", "198.51.100.0/28", "1m", { confirm: true });
  const banned = (seconds: number) => ({ reason: "blocked", retryAfter: expect.closeTo(seconds, -2) });
  expect(await limiter.limit("site", MEMBER)).toMatchObject(banned(7_200));
  expect(await limiter.limit("site", MEMBER, { window: "10s" })).toMatchObject(banned(7_200));
  expect(await limiter.limit("site", ["abe", MEMBER])).toMatchObject(banned(7_200));
  expect(await limiter.peek("site", MEMBER)).toMatchObject(banned(7_200));
  expect(await limiter.reserve("site", "198.51.7.7")).toMatchObject(banned(3_600));
  await limiter.unban("site", NETWORK, { confirm: true });
  expect(await limiter.limit("site", MEMBER)).toMatchObject(banned(3_600));
  expect((await run(`unban site ${MEMBER}`)).stdout).toContain("networks 198.51.0.0/16, 198.51.100.0/28");
});

it("does not warn about a ban that works", async () => {
  for (const rule of ["user", "site"]) {
    expect((await run(`block ${rule} 198.51.100.0/26 --for 1h`)).stdout).not.toContain("Warning");
  }
  expect(site.logs("ineffective-call")).toEqual([]);
});

it.each([
  [`unban site ${MEMBER}`, "The client has no ban of its own, but it is still banned."],
  ["unban site 198.51.100.8", "The client's own ban is lifted, but it is still banned."],
  [`unblock site ${MEMBER}`, "The counter is reset, but the client is still banned."],
  [`reset site ${MEMBER}`, "The counter is reset, but the client is still banned."],
  ["unban site 198.51.100.0/25", "The network has no ban of its own, but it is still banned."],
  ["inspect site 198.51.100.128/25", expect.stringMatching(/^KEY +RULE +STATUS$/)],
  [`inspect ${MEMBER}`, expect.stringContaining("USED")],
])("names the banned network after %s, even in a new isolate", async (line, headline) => {
  for (const key of [NETWORK, "198.51.100.8", "198.51.101.0/24"]) {
    await run(`block site ${key} --for 1h`);
  }
  const { stdout } = await runCommand(line.split(" "), getApiTarget(site.startIsolate()));
  expect(stdout.split("\n")[0]).toEqual(headline);
  expect(stdout).toContain(`is in the banned network ${NETWORK}.`);
  expect(stdout).toMatch(/^\S+ +site .* banned until/m);
});

it("finds a network under all rules, and reports only the bans that cover all of it", async () => {
  await run("block site 2001:db8::/48 --for 1h");
  const inspect = async (key: string) => (await run(`inspect ${key}`)).stdout;
  expect(await inspect("2001:db8::/48")).toMatch(
    /^ip=2001:db8::\/48 +site +banned until.*\n\S+ +api .* not blocked/m,
  );
  expect(await inspect("2001:db8::/48")).not.toContain("Warning");
  expect(await inspect("2001:db8::/56")).toContain("is in the banned network 2001:db8::/48");
  expect(await inspect("2001:db8::/47")).not.toContain("banned");
  await site.advance(HOUR);
  expect(await inspect("2001:db8::/56")).not.toContain("banned");
});

it("spares the allow list, other rules and rules in shadow mode", async () => {
  await run(`block site ${NETWORK} --for 1h`);
  expect((await run(`block trial ${NETWORK} --for 1h`)).stdout).toContain("not enforced");
  expect(await visit(MEMBER)).toEqual(REJECTED);
  expect(await visit("198.51.100.99")).toEqual(ALLOWED);
  for (const path of ["/api", "/trial"]) {
    expect(await visit(MEMBER, path)).toEqual(ALLOWED);
  }
});

it("does not take an API key for a network, unless the code confirms it", async () => {
  const request = { ip: MEMBER, headers: { "x-api-key": "k1", "x-plan": "pro" } };
  await london.limiter.block("api", NETWORK, "1h");
  expect(await getStatuses(pops, "/api", request)).toEqual(ALLOWED);
  expect(site.logs("ineffective-call")).toMatchObject([
    { problem: expect.stringContaining("network: true") },
  ]);
  await london.limiter.block("api", NETWORK, "1h", { confirm: true });
  await london.limiter.reset("api", NETWORK);
  expect(await getStatuses(pops, "/api", request)).toEqual(REJECTED);
});

it("does not let a user name ban a network", async () => {
  await london.limiter.block("site", NETWORK, "1h");
  expect(await visit(MEMBER)).toEqual(ALLOWED);
  expect(await london.limiter.limit("site", NETWORK)).toMatchObject({ reason: "blocked" });
});

it("does not let a user name lift a network's ban", async () => {
  await run(`block site ${NETWORK} --for 1h`);
  await london.limiter.unban("site", NETWORK);
  expect(await visit(MEMBER)).toEqual(REJECTED);
});

it("does not let a user name hide a banned address in a key list", async () => {
  await london.limiter.block("site", NETWORK, "1h", { confirm: true });
  for (const name of ["192.0.2.1", "a:b"]) {
    expect(await london.limiter.limit("site", [name, MEMBER])).toMatchObject({ reason: "blocked" });
  }
});

it("treats a range of the rule's own prefix as one client", async () => {
  await london.limiter.block("site", "2001:db8::/64", "1h");
  await london.limiter.block("subnet", NETWORK, "1h");
  expect(await listNetworks()).toEqual([undefined, undefined]);
  await london.limiter.block("site", `${MEMBER}/32`, "1h");
  await site.advance(SECOND);
  for (const path of ["/", "/subnet"]) {
    expect(await visit(MEMBER, path)).toEqual(REJECTED);
  }
});

it.each(["198.50.0.0/15", "2001:db8::/31", "0.0.0.0/0"])("asks before it bans %s", async (key) => {
  await london.limiter.block("site", key, "1h");
  expect(await listNetworks()).toEqual([undefined]);
  await london.limiter.unban("site", key);
  expect(await callApi(london, "/v1/block", { rule: "site", key, seconds: 60 })).toMatchObject({
    status: 400,
  });
  expect((await run(`block site ${key} --for 1h`)).stderr).toContain("--force");
  expect((await run(`import ${writeInput(key)} --rule site --for forever`)).stdout).toContain(
    "is wider than",
  );
  expect(await listNetworks()).toEqual([]);
  expect((await run(`block site ${key} --for 1h --force`)).stdout).toMatch(
    /^The network is banned under the rule "site"|^The ban is stored.\nWarning: the ban overlaps the rule's allow/,
  );
  expect((await run("list blocks")).stdout).toContain(key);
  expect((await run(`inspect site ${key}`)).stdout).toContain("banned until");
  expect((await run(`unblock site ${key}`)).stdout).toContain("The ban is lifted");
  expect(await listNetworks()).toEqual([]);
});

it("survives a new KEY_SECRET, and a change of the rule's key", async () => {
  await run("block site 198.0.0.0/8 --for forever --force");
  await site.redeploy({ env: { KEY_SECRET: "another secret of the same deployment" } });
  await startIsolates();
  expect(await visit(MEMBER)).toEqual(REJECTED);
  await site.redeploy({ rules: { site: { ...rules.site, key: ["ip", "path"] } } });
  await startIsolates();
  expect(await visit(MEMBER)).toEqual(REJECTED);
  expect((await run("prune site")).stdout).toContain("deleted: 0");
  expect(await visit(MEMBER)).toEqual(REJECTED);

  await run(`import --undo ${writeInput((await run("export")).stdout)}`);
  expect(await visit(MEMBER)).toEqual(ALLOWED);
});

it.each(["weur", "apac"])(
  "delivers a ban and an unban again after the hub %s has missed them",
  async (hub) => {
    for (const [line, statuses] of [
      [`block site ${NETWORK} --for forever`, REJECTED],
      [`unban site ${NETWORK}`, ALLOWED],
    ] as const) {
      const heal = site.network.cut({ to: hub });
      expect((await run(line)).stdout).toContain(`does not apply yet in ${hub}`);
      await site.advance(2 * DAY);
      site.resetObjects();
      heal();
      await site.advance(HOUR + MINUTE);
      await startIsolates();
      expect(await visit(MEMBER)).toEqual(statuses);
    }
    await site.advance(2 * DAY);
    expect(site.objects("hub").filter(({ storage }) => storage.rows.has("network-bans"))).toEqual([]);
  },
);

it("does not restore a ban whose copy arrives after its unban", async () => {
  const heal = site.network.slow({ to: "apac", method: "changeNetworks" }, 8 * SECOND);
  await run(`block site ${NETWORK} --for 1h`);
  heal();
  await run(`unban site ${NETWORK}`);
  await site.advance(MINUTE);
  await startIsolates();
  expect(await visit(MEMBER)).toEqual(ALLOWED);
});

it("reports that an unban found the ban, although its reply was lost", async () => {
  await run(`block site ${NETWORK} --for 1h`);
  site.network.loseReplies({ from: "LHR", to: "weur" });
  expect(await london.limiter.unban("site", NETWORK, { confirm: true })).toMatchObject({ found: true });
});

it("repeats a command with a new stub after the hub is reset", async () => {
  const banning = london.limiter.block("site", NETWORK, "1h", { network: true });
  await site.advance(50);
  site.resetObjects();
  await banning;
  expect(site.logs("call-failed")).toEqual([]);
  expect(await listNetworks()).toEqual([NETWORK]);
});

it.each([
  ["api", "2001:db8:1:2::/64", "2001:db8:1:2::7"],
  ["api", `${MEMBER}/32`, MEMBER],
  ["user", `${MEMBER}/32`, MEMBER],
  ["user", "2001:db8:1:2::/64", "2001:db8:1:2::7"],
])("bans a small range under the rule %s, which counts other keys: %s", async (rule, range, ip) => {
  const request = london.createRequest("/api", { ip, headers: { "x-api-key": "k1" } });
  const isAllowed = async () =>
    rule === "api"
      ? (await london.fetch(request)).ok
      : (await london.limiter.limit(rule, "ann", { request })).success;
  await run(`block ${rule} ${range} --for 1h`);
  expect(await isAllowed()).toBe(false);
  await run(`block ${rule} ${ip} --for 1h`);
  const { stdout } = await run(`unban ${rule} ${range}`);
  expect(stdout).toContain("The ban is lifted.");
  expect(await isAllowed()).toBe(true);
  expect(await london.limiter.peek(rule, `ip=${ip}`)).toMatchObject({ success: true });
});

it("lets an operator lift a small range that code has banned as a network", async () => {
  await london.limiter.block("site", `${MEMBER}/32`, "1h", { network: true });
  await runCommand(["unban", "site", `${MEMBER}/32`], getApiTarget(site.startIsolate()));
  expect(await listNetworks()).toEqual([]);
});

it("rejects a request without its key under missing = skip, and never counts it", async () => {
  await site.redeploy({
    rules: { site: { ...rules.site, key: ["header:x-api-key"], missing: "skip", limit: 0 } },
  });
  await startIsolates();
  await run(`block site ${NETWORK} --for 1h`);
  expect([await visit(MEMBER), await visit("198.51.100.99"), await visit("192.0.2.1")]).toEqual([
    REJECTED,
    ALLOWED,
    ALLOWED,
  ]);
  await site.advance(10 * MINUTE);
  await run(`unban site ${NETWORK}`);
  expect(await visit(MEMBER)).toEqual(ALLOWED);
});

it("keeps the width check with the option network", async () => {
  const block = (key: string, options = {}) =>
    london.limiter.block("site", key, "1h", { network: true, ...options });
  await expect(block("198.51.100.0/2")).rejects.toThrow("192.0.0.0/2 is wider than /16");
  await expect(block("ann")).rejects.toThrow("expected a network");
  await expect(block(NETWORK, { network: "yes" })).rejects.toThrow("network: expected true or false");
  await expect(block(NETWORK, { window: "10s" })).rejects.toThrow("applies to all windows");
  expect((await block(NETWORK)).warning).toMatch(/^the ban overlaps the rule's allow list[^.]*$/);
  await block("10.0.0.0/8", { confirm: true });
  expect((await listNetworks()).sort()).toEqual(["10.0.0.0/8", NETWORK]);
});

it("says in each kind of result that a command lacks its effect", async () => {
  const warns = (text: string) => ({ warning: expect.stringContaining(text) });
  expect(await london.limiter.block("site", NETWORK, "1h")).toMatchObject(warns("no network was banned"));
  expect(await london.service.block("site", "198.51.100.99", 60)).toMatchObject([warns("allow list")]);
  expect(await createApiClient(london).block("api", MEMBER, 60)).toMatchObject(
    warns("still pass with another key"),
  );
  expect((await run(`block trial ${MEMBER} --for 1h`)).stdout).toMatch(/^The ban is stored.\nWarning/);
  expect((await run(`import ${writeInput(NETWORK)} --rule trial --for forever`)).stdout).toContain(
    "not enforced",
  );
  await run(`block site ${NETWORK} --for 1h`);
  for (const caller of [london.limiter, london.service, createApiClient(london)]) {
    expect(await caller.unban("site", MEMBER)).toMatchObject(warns(`banned network ${NETWORK}`));
  }
});

it("records the rejections in the usage", async () => {
  await site.redeploy({ rules: { site: { ...rules.site, window: "month", usage: true } } });
  await startIsolates();
  await run(`block site ${NETWORK} --for 1h`);
  await visit(MEMBER);
  await london.limiter.reserve("site", MEMBER);
  await site.advance(5 * MINUTE);
  expect(await london.limiter.usage("site", MEMBER)).toMatchObject({ allowed: 0, rejected: 5 });
});

it("gives all hubs the same result of simultaneous changes", async () => {
  await Promise.all(
    pops.map(({ limiter }, index) =>
      limiter.block("site", NETWORK, 3_600 * (index + 1), { confirm: true, replace: true }),
    ),
  );
  const [first, ...others] = await Promise.all(pops.map(({ limiter }) => limiter.listBlocks()));
  expect(first?.blocks).toMatchObject([{ network: NETWORK }]);
  expect(others).toEqual([first, first, first]);
});
