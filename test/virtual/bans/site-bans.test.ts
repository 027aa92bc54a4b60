/** One entry bans an IP address or a network under every rule, and on paths without a rule. */
import { describe, expect, it } from "vitest";
import { deploy, HOUR, MINUTE, type Scope, SECOND } from "../support/deployment.ts";
import { ADMIN_TOKEN, createFrontEnds, type FrontEnds } from "../support/front-ends.ts";

const IP = "198.51.100.7";
const OTHER = "198.51.101.8";
const limits = { limit: 1_000, window: "1m" } as const;
const RULES = {
  web: { match: { path: "/web" }, ...limits },
  api: { match: { path: "/api" }, key: ["header:x-user"], ...limits },
  trial: { match: { path: "/trial" }, mode: "shadow", ...limits },
  keyed: { match: { path: "/keyed" }, key: ["header:x-missing"], missing: "skip", ...limits },
  calls: { match: false, ...limits },
} as const;
const PATHS = ["/web", "/api", "/trial", "/keyed", "/unmatched"];
const [BANNED, ALLOWED] = [PATHS.map(() => 429), PATHS.map(() => 200)];

async function start(env = {}, rules: object = RULES) {
  const site = await deploy({ rules: rules as typeof RULES, env: { ADMIN_TOKEN, ...env } });
  const operator = site.startIsolate();
  /** Sends to each path from an isolate that has received its list. */
  const observe = async (ip = IP, paths = PATHS): Promise<number[]> => {
    const pop = site.startIsolate("NRT");
    await pop.fetch("/unmatched", { ip: "192.0.2.1" });
    await site.advance(2 * SECOND);
    const send = async (path: string) => (await pop.fetch(path, { ip, headers: { "x-user": "ann" } })).status;
    return Promise.all(paths.map(send));
  };
  const getHash = async (rule: string, key: string): Promise<string> =>
    (await ends.http("find", { key, rule })).found[0].hash;
  const ends = createFrontEnds(() => operator);
  return { site, operator, ends, observe, getHash };
}

type Command = (ends: FrontEnds, key: string) => Promise<unknown>;
const WAYS: Readonly<Record<string, readonly [block: Command, unban: Command]>> = {
  code: [
    ({ code }, key) => code("block", "*", key, "1h", { network: true }),
    ({ code }, key) => code("unban", "*", key, { network: true }),
  ],
  binding: [
    ({ binding }, key) => binding("block", "*", key, 3_600),
    ({ binding }, key) => binding("unban", "*", key),
  ],
  client: [({ client }, key) => client.block("*", key, 3_600), ({ client }, key) => client.unban("*", key)],
  cli: [
    ({ cli }, key) => cli("block", "--all-rules", key, "--for", "1h"),
    ({ cli }, key) => cli("unban", "--all-rules", key),
  ],
  import: [
    ({ http }, key) => http("import", { blocks: [{ rule: "*", key, until: "forever" }] }),
    ({ http }, key) => http("import", { blocks: [{ rule: "*", key, until: "forever" }], undo: true }),
  ],
};

describe.each(Object.entries(WAYS))("through %s", (_, [block, unban]) => {
  it.each([
    [IP, IP, "hash"],
    [IP, IP, "plain"],
    ["198.51.100.0/24", IP, "hash"],
    ["2001:db8:1:2::7", "2001:db8:1:2::8", "hash"],
    ["2001:db8:1:2::7", "2001:db8:1:2::8", "plain"],
  ])("one entry for %s rejects %s everywhere, with keys shown as %s", async (key, ip, KEY_DISPLAY) => {
    const { ends, observe } = await start({ KEY_DISPLAY });
    await block(ends, key);
    expect([await observe(ip), await observe(OTHER)]).toEqual([BANNED, ALLOWED]);
    expect(await ends.list("blocks", "")).toMatchObject([{ rule: "*" }]);
    await unban(ends, key);
    expect(await observe(ip)).toEqual(ALLOWED);
    expect(await ends.list("blocks", "")).toEqual([]);
  });
});

it("applies to every call that has the request or its address", async () => {
  const { site, operator, ends } = await start();
  const request = operator.createRequest("/", { ip: IP });
  await ends.code("block", "*", request, "1h");
  const { code, binding, http } = createFrontEnds(() => site.startIsolate("ORD"));
  const rejected = { success: false, reason: "blocked", rule: "calls" };
  for (const method of ["limit", "peek", "reserve"]) {
    expect(await code(method, "calls", "ann", { request }), method).toMatchObject(rejected);
  }
  expect(await code("limit", "calls", "ann", { request, window: "10s" })).toMatchObject(rejected);
  expect(await binding("limit", { rule: "calls", key: "ann", ip: IP })).toMatchObject(rejected);
  expect((await http("limit", { rule: "calls", key: IP })).decision).toMatchObject(rejected);
  expect(await ends.code("limit", "trial", request)).toMatchObject({ success: false, rule: "trial" });
  expect(await code("limit", "calls", "ann")).toMatchObject({ success: true });
});

it("applies under a rule that is added later, and outlasts the rule whose hash it has", async () => {
  const { site, ends, observe, getHash } = await start();
  await ends.http("block", { rule: "*", key: `web:${await getHash("web", IP)}`, seconds: 3_600 });
  expect([await observe(), await observe(OTHER)]).toEqual([BANNED, ALLOWED]);
  await site.redeploy({ rules: { later: { match: { path: "/later" }, ...limits } } });
  expect(await observe(IP, ["/later", "/web"])).toEqual([429, 429]);
  await site.advance(HOUR);
  expect(await observe(IP, ["/later", "/web"])).toEqual([200, 200]);
});

it("warns if a hash may not be that of an address", async () => {
  const { ends, getHash } = await start();
  const ban = async (rule: string) =>
    (await ends.code("block", "*", `${rule}:${await getHash(rule, IP)}`, "1h")).warning;
  expect(await ban("calls")).toContain("counts this client by its IP address");
  expect(await ban("web")).toBeUndefined();
});

it("bans the whole network that a rule has hashed as one client", async () => {
  const { ends, observe, getHash } = await start({}, { web: { ...RULES.web, ipv4_prefix: 24 } });
  await ends.http("block", { rule: "*", key: `web:${await getHash("web", IP)}`, seconds: 3_600 });
  expect([await observe("198.51.100.99"), await observe(OTHER)]).toEqual([BANNED, ALLOWED]);
});

it("finds the plan whose counter has the hash", async () => {
  const web = { ...RULES.web, limits: { by: "country", DE: 5 } };
  const { operator, ends, observe } = await start({}, { web });
  await operator.fetch("/web", { ip: IP, cf: { country: "DE" } });
  const { accounts } = await ends.http("inspect", { rule: "web", key: IP });
  const { key } = accounts.find(({ plan }: { plan?: string }) => plan === "DE");
  await ends.http("block", { rule: "*", key: `web:${key}`, seconds: 3_600 });
  expect(await observe()).toEqual(BANNED);
});

it("shows no address that the settings hide, and is found and lifted by that address", async () => {
  const { site, ends, observe, getHash } = await start();
  const hash = await getHash("web", IP);
  await ends.http("block", { rule: "*", key: `web:${hash}`, seconds: 3_600, who: "Anna" });
  await ends.http("block", { rule: "*", key: IP, seconds: 60 });
  await observe();
  const entries = await ends.list("blocks", "rule=*");
  expect(entries).toHaveLength(2);
  expect(await ends.list("blocks", "rule=web")).toEqual([]);
  expect(JSON.stringify([entries, site.lines])).not.toContain(IP);
  expect(site.logs()).toContainEqual(expect.objectContaining({ what: "block", rule: "*", who: "Anna" }));

  expect((await ends.cli("inspect", IP)).stdout).toMatch(/^\S+ +\* .*banned/m);
  for (const client of [{ key: IP }, { key: hash, by: "hash" }]) {
    expect((await ends.http("inspect", { rule: "web", ...client })).siteBans).not.toHaveLength(0);
  }
  expect((await ends.cli("unban", "web", IP)).stdout).toContain("it is still banned");
  expect(await ends.http("unban", { rule: "*", key: IP })).toMatchObject({ found: true });
  expect(await observe()).toEqual(ALLOWED);
});

it("is lifted by the hash in the list", async () => {
  const { ends, observe } = await start();
  await ends.code("block", "*", IP, "1h");
  await ends.code("block", "*", "198.51.0.0/16", "1h", { network: true });
  expect(await observe()).toEqual(BANNED);
  for (const { rule, hash } of (await ends.code("listBlocks")).blocks) {
    expect(await ends.code("unban", rule, hash, { by: "hash" })).toMatchObject({ found: true });
  }
  expect(await observe()).toEqual(ALLOWED);
});

it("is exported and imported, and a hashed address ends with its secret", async () => {
  const { site, ends, observe } = await start({ KEY_SECRET: "the first secret, which is long enough" });
  await ends.code("block", "*", IP, "forever");
  await ends.code("block", "*", "198.51.101.0/24", "forever", { network: true });
  const { blocks } = JSON.parse((await ends.cli("export")).stdout);
  expect(await ends.http("import", { blocks, undo: true })).toMatchObject({ imported: 2, notFound: 0 });
  expect(await observe()).toEqual(ALLOWED);
  expect(await ends.http("import", { blocks })).toMatchObject({ imported: 2, failed: [] });
  expect([await observe(), await observe(OTHER)]).toEqual([BANNED, BANNED]);

  await site.redeploy({ env: { ADMIN_TOKEN, KEY_SECRET: "the second secret, which is long enough" } });
  const { list, http } = createFrontEnds(() => site.startIsolate());
  expect([await observe(), await observe(OTHER)]).toEqual([ALLOWED, BANNED]);
  expect(await list("blocks", "")).toMatchObject([{ network: "198.51.101.0/24" }]);
  expect(await list("blocks", "inactive=true")).toMatchObject([{ key: expect.stringMatching(/^hash=/) }]);
  expect((await http("import", { blocks })).failed).toMatchObject([
    { message: expect.stringContaining("another secret") },
  ]);
});

it("exempts an address on an allow list for that rule's requests, and says so", async () => {
  const all = { match: { path: "/**" }, ...limits };
  const { operator, ends, observe } = await start({}, { ...RULES, all, web: { ...RULES.web, allow: [IP] } });
  expect((await ends.code("block", "*", IP, "1h")).warning).toContain("allow list of web");
  expect(await observe()).toEqual([200, 429, 429, 429, 429]);
  expect(await ends.code("limit", "web", operator.createRequest("/", { ip: IP }))).toMatchObject({
    success: true,
  });
});

it("follows the allow list of a rule that a route names, and calls onDenied on a path without a rule", async () => {
  const worker = ({ createLimiter }: Scope) => {
    const limiter = createLimiter({ rules: { web: { ...RULES.web, allow: [IP] } } });
    const onDenied = (...args: unknown[]) => new Response(JSON.stringify(args[0]), { status: 418 });
    return { limiter, ...limiter.protect(() => new Response("ok"), "web", { onDenied }) };
  };
  const site = await deploy({ worker });
  const pop = site.startIsolate();
  await pop.limiter.block("*", IP, "1h");
  expect([(await pop.fetch("/web", { ip: IP })).status, (await pop.fetch("/", { ip: IP })).status]).toEqual([
    200, 418,
  ]);
  expect(site.logs().filter(({ event }) => `${event}`.includes("fault"))).toEqual([]);
});

it("leaves the API reachable from the banned address", async () => {
  const { ends } = await start();
  await ends.code("block", "*", IP, "1h");
  expect((await ends.fetch("/", { ip: IP })).status).toBe(429);
  expect((await ends.api("rules", undefined, { ip: IP } as RequestInit)).status).toBe(200);
});

it("rejects nothing with ENFORCE = false, and says so", async () => {
  const { ends, observe } = await start({ ENFORCE: "false" });
  expect((await ends.code("block", "*", IP, "1h")).warning).toContain("ENFORCE");
  expect(await observe()).toEqual(ALLOWED);
});

it("makes no request without a rule wait for a new isolate's hub", async () => {
  const { site, ends } = await start();
  await ends.code("block", "*", IP, "1h");
  const pop = site.startIsolate("NRT");
  await pop.fetch("/unmatched", { ip: OTHER });
  const startedAt = site.now;
  await site.startIsolate("NRT").fetch("/unmatched", { ip: IP });
  expect(site.now).toBe(startedAt);
  await site.advance(2 * SECOND);
  const response = await pop.fetch("/unmatched", { ip: IP });
  expect([response.status, Number(response.headers.get("Retry-After")) > 3_500]).toEqual([429, true]);
  expect(await response.json()).toMatchObject({ "violated-policies": ["*"] });
});

it("rejects nobody by the outdated list of an idle isolate", async () => {
  const { site, ends } = await start();
  const pop = site.startIsolate("NRT");
  await ends.code("block", "*", IP, "1h");
  expect((await pop.fetch("/web", { ip: IP })).status).toBe(429);
  await site.advance(2 * MINUTE);
  await ends.code("unban", "*", IP);
  expect((await pop.fetch("/unmatched", { ip: IP })).status).toBe(200);
});

it.each([
  ["block", ["ann", "1h"], "expects an IP address"],
  ["block", [`missing:${"0".repeat(32)}`, "1h"], "unknown rule"],
  ["block", ["198.51.100.0/24", "1h"], "pass network: true"],
  ["block", ["198.0.0.0/8", "1h", { network: true }], "pass confirm: true"],
  ["reset", [IP], "has only bans"],
  ["override", [IP, 5, "1h"], "has only bans"],
  ["limit", [IP], "unknown rule"],
])("refuses %s with %j", async (method, args, message) => {
  const { ends } = await start();
  expect((await ends.code(method, "*", ...args)).message).toContain(message);
  expect(await ends.list("blocks", "")).toEqual([]);
});
