/** Sites that know their customers, each as four Workers that share their objects, as four POPs do. */
import { join } from "node:path";
import type { Plugin } from "esbuild";
import { describe, expect, it, vi } from "vitest";
import { ENTRIES, ROOT } from "../../scripts/entries.ts";
import { POPS } from "./clusters.ts";
import { startWorkers } from "./workers.ts";

/** One program for all sites: the first segment of the path says which framework answers, and how it is set up. */
const CODE = `
import { Hono } from "hono";
import { AutoRouter } from "itty-router";
import { withRateLimit } from "onecount";
import { rateLimiter } from "onecount/hono";
import { rateLimit } from "onecount/itty";
import { livePage } from "onecount/live-page";
export { KeyOwner, RegionHub } from "onecount";

const rule = (name) => ({ name, limit: 5, limits: { by: "code", paying: 50 }, window: "1h", threshold: 1, lease: 0, deadline: "10s" });
const userOf = async (request) => JSON.parse(request.headers.get("Authorization"));
const optionsOf = (name, user) => ({ rules: [rule(name)], timeoutMs: 30000, customerOf: user });
const customer = (user) => user && { key: user.id, limit: user.plan };
const sites = {};

for (const order of ["before", "after", "forgotten"]) {
  const app = new Hono();
  const logIn = async (c, next) => {
    c.set("user", await userOf(c.req.raw));
    await next();
  };
  const limiter = rateLimiter(optionsOf("hono-" + order, order === "after"
    ? async (c) => customer(await userOf(c.req.raw))
    : (c) => customer(c.get("user"))));
  app.use(...(order === "before" ? [logIn, limiter] : [limiter, logIn]));
  sites["hono-" + order] = app.get("*", (c) => c.text("hello"));

  const withUser = async (request) => void (request.user = await userOf(request));
  const limit = rateLimit(optionsOf("itty-" + order, order === "after"
    ? async (request) => customer(await userOf(request))
    : (request) => customer(request.user)));
  const before = order === "before" ? [withUser, ...limit.before] : [...limit.before, withUser];
  sites["itty-" + order] = AutoRouter({ before, finally: limit.finally }).get("*", () => "hello");
}
sites.proxied = withRateLimit(() => new Response("hello"), { rules: [rule("proxied")] });
// The API is below this segment.
sites._onecount = sites.changed = withRateLimit(() => new Response("hello"), {
  ...optionsOf("changed", async (request) => customer(await userOf(request))),
  livePage,
});

export default { fetch: (request, env, ctx) => sites[request.url.split("/")[3]].fetch(request, env, ctx) };
`;

/** The API is needed here, and the files of the page take long to build. */
const withoutPage: Plugin = {
  name: "without-page",
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^onecount:page$/ }, ({ path }) => ({ path, namespace: "page" }));
    onLoad({ filter: /./, namespace: "page" }, () => ({
      contents: 'export const FILES = {}, VERSION = "";',
    }));
  },
};

const logged: string[] = [];
const ADMIN_TOKEN = "a-token-that-is-long-enough-for-tests";
const site = {
  code: CODE,
  variables: { KEY_SECRET: "a secret", ADMIN_TOKEN, TRUSTED_PROXIES: "198.51.100.0/24, 2001:db8:1::/48" },
  objects: { KeyOwner: POPS[0], RegionHub: POPS[0] },
};
const urls = await startWorkers(Object.fromEntries(POPS.map((pop) => [pop, site])), {
  onOutput: (line) => logged.push(line),
  plugins: [withoutPage],
  alias: {
    hono: join(ROOT, "node_modules/hono"),
    "itty-router": join(ROOT, "node_modules/itty-router/index.mjs"),
    "itty-router/IttyRouter": join(ROOT, "node_modules/itty-router/IttyRouter.mjs"),
    onecount: join(ROOT, ENTRIES.index),
    "onecount/hono": join(ROOT, ENTRIES.hono),
    "onecount/itty": join(ROOT, ENTRIES.itty),
    "onecount/live-page": join(ROOT, ENTRIES["live-page"]),
  },
});

/** Sends requests to the POPs in turn, and counts those that pass. */
async function admitted(
  path: string,
  requests: number,
  headersOf: (at: number) => NonNullable<RequestInit["headers"]>,
): Promise<number> {
  const statuses: number[] = [];
  for (let at = 0; at < requests; at += 1) {
    const answer = await fetch(`${urls[POPS[at % POPS.length] ?? ""]}/${path}`, { headers: headersOf(at) });
    await answer.arrayBuffer();
    statuses.push(answer.status);
  }
  expect(statuses.filter((status) => status !== 200 && status !== 429)).toEqual([]);
  return statuses.filter((status) => status === 200).length;
}

describe.each(["hono", "itty"])("%s at four POPs", (framework) => {
  const asUser = (order: string, plan: string | number) =>
    admitted(`${framework}-${order}`, plan === "free" ? 8 : 54, () => ({
      Authorization: JSON.stringify({ id: `user ${plan}`, plan }),
      "CF-Connecting-IP": order === "forgotten" && plan === "free" ? "192.0.2.2" : "192.0.2.1",
    }));
  const warnings = (): number => logged.filter((line) => line.includes("Run authentication before")).length;

  it.each([
    ["before", "the log-in comes before the limiter"],
    ["after", "it comes after, and customerOf looks the user up"],
  ])("gives a free user 5 and a paying one 50 (%s: %s)", async (order) => {
    const before = warnings();
    const plans = ["free", "paying", 50];
    expect(await Promise.all(plans.map((plan) => asUser(order, plan)))).toEqual([5, 50, 50]);
    expect(warnings()).toBe(before);
  });

  it("warns once at each POP where customerOf reads what a later log-in sets", async () => {
    const before = warnings();
    expect([await asUser("forgotten", "free"), await asUser("forgotten", "paying")]).toEqual([5, 5]);
    await vi.waitFor(() => expect(warnings()).toBe(before + POPS.length), 10_000);
  });
});

it("a number from code comes before a change for everybody, also if it is the rule's own limit", async () => {
  const changed = await fetch(`${urls[POPS[0]]}/_onecount/v1/rules/changed`, {
    method: "POST",
    headers: { Authorization: `Bearer ${ADMIN_TOKEN}` },
    body: JSON.stringify({ limit: 2, seconds: 600, confirm: true }),
  });
  expect(changed.status).toBe(200);
  const as = (id: string, plan?: number) => ({ Authorization: JSON.stringify({ id, plan }) });
  for (const url of Object.values(urls))
    await vi.waitFor(async () => {
      const { headers } = await fetch(`${url}/changed`, { method: "HEAD", headers: as(crypto.randomUUID()) });
      expect(headers.get("RateLimit-Policy")).toContain(";q=2;");
    }, 20_000);
  expect(await admitted("changed", 8, () => as("ann", 5))).toBe(5);
});

describe("behind trusted proxies", () => {
  const ways: readonly ((own: string) => readonly string[])[] = [
    (own) => [own],
    (own) => [`${own}, 198.51.100.7`],
    (own) => [`198.51.100.7, ${own}`],
    (own) => [own, "2001:db8:1::7"],
    (own) => [`${own}:4711`],
    (own) => [`[::ffff:${own}]:443`],
  ];
  const sent = (from: string, lines: readonly string[]): [string, string][] => [
    ["CF-Connecting-IP", from],
    ...lines.map((line): [string, string] => ["X-Forwarded-For", line]),
  ];

  it("six ways to write X-Forwarded-For give no new quota from outside", async () => {
    const headersOf = (at: number) => sent("192.0.2.9", ways[at % ways.length]?.(`203.0.113.${at}`) ?? []);
    expect(await admitted("proxied", 18, headersOf)).toBe(5);
  });

  it.each([
    ["198.51.100.1", 100],
    ["2001:db8:1::1", 200],
  ])("each visitor of %s has a quota of his own, whatever he writes himself", async (proxy, first) => {
    const visits = ways.map((way, visitor) =>
      admitted("proxied", 7, (at) => sent(proxy, [`192.0.2.${at}`, ...way(`203.0.113.${first + visitor}`)])),
    );
    expect(await Promise.all(visits)).toEqual(ways.map(() => 5));
  });
});
