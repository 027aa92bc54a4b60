/** Commands and lists say what the client's next request gets. */
import { expect, it } from "vitest";
import { deploy, MINUTE, type Scope, SECOND } from "../support/deployment.ts";
import { ADMIN_TOKEN, createFrontEnds } from "../support/front-ends.ts";

const IP = "198.51.100.7";
const IPV6 = "2001:db8:1:2::7";
const WORKERS_IP = "2a06:98c0:3600::103";
const RULES = {
  web: { match: { path: "/web" }, limit: 3, window: "10s" },
  api: { match: { path: "/api" }, key: ["header:x-user"], limit: 100, window: "1m" },
  pages: { match: { path: "/pages" }, key: ["ip", "path"], limit: 100, window: "1m" },
} as const;

async function start(env = {}) {
  const site = await deploy({ rules: RULES, env: { ADMIN_TOKEN, ...env } });
  const [operator, pop] = [site.startIsolate(), site.startIsolate("NRT")];
  const send = async (path: string, ip = IP, headers = {}): Promise<number> => {
    await site.advance(SECOND);
    return (await pop.fetch(path, { ip, headers })).status;
  };
  const ends = createFrontEnds(() => operator);
  const run = async (line: string): Promise<string> => (await ends.cli(...line.split(" "))).stdout;
  /** Returns the hash of a client that has exceeded its limit. */
  const exceed = async (): Promise<string> => {
    for (let sent = 0; sent < 6; sent += 1) {
      await send("/web");
    }
    return (await ends.http("find", { key: IP, rule: "web" })).found[0].hash;
  };
  return { site, operator, pop, send, run, exceed, ...ends };
}

it.each([
  ["web", IP, IP],
  ["api", `ip=${IP}`, IP],
  ["api", `${IP}/32`, IP],
  ["pages", "198.51.100.0/24", IP],
  ["api", "2001:db8:1:2::/64", IPV6],
])("names the ban under %s of %s after a site-wide lift", async (rule, key, ip) => {
  const { http, code, run, send } = await start();
  await http("import", { blocks: [{ rule, key, until: "forever" }] });
  await run(`block --all-rules ${ip} --for 1h`);
  const output = await run(`unban --all-rules ${ip}`);
  expect(output).toContain("The site-wide ban is lifted, but requests are still rejected.");
  expect(output).toMatch(new RegExp(`^\\S+ +${rule} .*banned forever`, "m"));
  expect(output).not.toContain("not blocked");
  expect((await code("unban", "*", ip)).warning).toContain(`"${rule}" still rejects`);
  expect(await send(`/${rule}`, ip)).toBe(429);
});

it("names the ban of an address after a lift of its /64", async () => {
  const { code, run } = await start();
  await code("block", "*", IPV6, "1h");
  expect(await run("unban --all-rules 2001:db8:1:2::/64")).toContain("it is still banned");
});

it("names a site-wide ban after the lift of a network under one rule", async () => {
  const { code, run } = await start();
  await code("block", "*", "198.51.0.0/16", "1h", { network: true });
  expect(await run("unban web 198.51.100.0/24")).toContain("site-wide ban ip=198.51.0.0/16");
});

it.each([
  [IP, `${IP}/32`],
  [IPV6, "2001:db8:1:2::/64"],
])("names the site-wide ban of %s after a lift of %s under one rule", async (ip, range) => {
  const { code, run } = await start();
  await code("block", "*", ip, "1h");
  await code("block", "api", range, "1h", { network: true });
  expect(await run(`unban api ${range}`)).toContain("site-wide ban hash=");
});

it("imports the exported ban of a hash", async () => {
  const { http, run, send, exceed } = await start();
  await run(`block --all-rules web:${await exceed()} --for 1h`);
  const { blocks } = JSON.parse(await run("export"));
  await http("import", { blocks, undo: true });
  expect(await send("/api")).toBe(200);
  await http("import", { blocks });
  expect(await send("/api")).toBe(429);
});

it("lifts a site-wide ban while the owners are unreachable, and says what it could not check", async () => {
  const { site, code } = await start();
  await code("block", "*", IP, "1h");
  site.network.fail({ to: "owner" });
  expect(await code("unban", "*", IP)).toMatchObject({
    found: true,
    warning: expect.stringContaining("web is unknown"),
  });
});

it.each(["hash", "address", "network"] as const)(
  "shows a hashed client that is banned by its %s",
  async (by) => {
    const { site, run, send, exceed } = await start();
    const hash = await exceed();
    const key = { hash: `web:${hash}`, address: IP, network: "198.51.100.0/24" }[by];
    await run(`block --all-rules ${key} --for 1h`);
    if (by === "network") {
      await send("/web");
    }
    await site.advance(MINUTE);
    for (const line of ["list", `inspect web ${hash} --hash`]) {
      expect(await run(line), line).toMatch(new RegExp(`banned until .* ${hash}`));
    }
    if (by === "hash") {
      expect(await run("list blocks")).toContain(key);
    }
    await run(`unban --all-rules ${key}`);
    expect(await send("/web")).toBe(200);
    expect(await run("list")).not.toContain("banned until");
  },
);

it.each([12, 16, 20])(
  "lists a banned client after %i s, when an idle hub has lost its claim",
  async (seconds) => {
    const { run, send, exceed } = await start();
    const hash = await exceed();
    await run(`block --all-rules web:${hash} --for 1h`);
    for (let sent = 0; sent < seconds; sent += 1) {
      await send("/web");
    }
    expect(await run("list")).toMatch(new RegExp(`banned until .* ${hash}`));
  },
);

it("warns of banned networks when it lifts the ban of a hash", async () => {
  const { run, exceed } = await start();
  const key = `web:${await exceed()}`;
  await run(`block --all-rules ${key} --for 1d`);
  await run("block api 198.51.100.0/24 --for 1h");
  expect(await run(`unban --all-rules ${key}`)).toContain("a banned network may still contain the client");
});

it.each(["hash", "plain"])(
  "bans the zone of a calling Worker, with keys shown as %s",
  async (KEY_DISPLAY) => {
    const { operator, code, run, send } = await start({ KEY_DISPLAY });
    const visit = (zone: string) => send("/api", WORKERS_IP, { "cf-worker": zone });
    const request = operator.createRequest("/", { ip: WORKERS_IP, headers: { "cf-worker": "bad.example" } });
    expect(await code("block", "*", request, "1h")).toMatchObject({ reason: "blocked" });
    expect([await visit("bad.example"), await visit("good.example")]).toEqual([429, 200]);
    expect(await run("inspect worker:bad.example")).toMatch(/^\S+ +web .*banned/m);
    await run("unban --all-rules worker:bad.example");
    expect(await visit("bad.example")).toBe(200);
    expect((await code("block", "*", WORKERS_IP, "1h")).warning).toContain("worker:ZONE");
    // A zone that hides its name must not get the other zones banned.
    expect([await visit("bad.example, forged"), await visit("good.example")]).toEqual([429, 200]);
    await run(`block --all-rules ${WORKERS_IP}/128 --for 1h`);
    expect(await run("unban --all-rules worker:bad.example")).toContain("it is still banned");
    expect(await visit("good.example")).toBe(429);
  },
);

it.each([
  ["office", "route", 200],
  ["route", "office", 429],
] as const)("with %s outside and %s inside, gives an allowed address %i", async (outer, inner, status) => {
  const worker = ({ createLimiter }: Scope) => {
    const limits = { limit: 2, window: "1m" } as const;
    const limiter = createLimiter({ rules: { office: { ...limits, allow: [IP] }, route: limits } });
    return {
      limiter,
      ...limiter.protect(
        limiter.protect(() => new Response("ok"), inner),
        outer,
      ),
    };
  };
  const pop = (await deploy({ worker })).startIsolate();
  expect((await pop.limiter.block("*", IP, "1h")).warning).toContain("its first middleware");
  const send = async (): Promise<number> => (await pop.fetch("/", { ip: IP })).status;
  expect([await send(), await send(), await send()]).toEqual([status, status, 429]);
});
