/**
 * Several Workers and limiters together: chained Workers, several limiters in one Worker, and Durable Objects of two
 * releases.
 */
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { overrideConstants } from "../../loadtest/cluster/bundle.ts";
import { NO_HISTORY, PREVIOUS_RELEASE, releasedSource } from "../../loadtest/tools/released.ts";
import { ROOT } from "../../scripts/entries.ts";
import { until } from "./client.ts";
import { startWorkers, type WorkerSpec } from "./workers.ts";

const previous = releasedSource(PREVIOUS_RELEASE);
if (previous === undefined) {
  console.warn(NO_HISTORY);
}
const exportWorker = (source: string): string => {
  const entry = JSON.stringify(join(source, "worker/index.ts"));
  return `export * from ${entry}; export { default } from ${entry};`;
};

/**
 * A Worker with one limiter for each path. Some are created at module scope, and some by their first request. Two use
 * the variable RULES.
 */
const buildLimiterWorker = (source: string): string => `
  import { createLimiter } from "${source}/presets/library.ts";
  export { KeyOwner, RegionHub } from "${source}/presets/library.ts";
  const limited = (name, limit = 3) =>
    createLimiter({ rules: { [name]: { limit, window: "1h", deadline: "10s" } } }).protect(() => new Response(name), name);
  const shared = () => createLimiter().protect(() => new Response("shared"));
  const made = { login: limited("login"), search: limited("search"), shared: shared() };
  export default {
    fetch(request, env, ctx) {
      const name = new URL(request.url).pathname.slice(1);
      if (name === "recreated") return limited(name, 5).fetch(request, env, ctx);
      made[name] ??= name === "shared-late" ? shared() : limited(name);
      return made[name].fetch(request, env, ctx);
    },
  };`;

const RULES = { site: { match: { path: "/**" }, limit: 1_000, window: "1m" } };
const ADMIN_TOKEN = "a token that nobody guesses, for a test";
const API = {
  // Clients stay below this threshold, so a rejection proves that the hub has announced the ban.
  RULES: { api: { match: { path: "/**" }, limit: 10_000, window: "1h", threshold: 5_000, usage: true } },
  ADMIN_TOKEN,
  KEY_SECRET: "the secret of a test",
  KEY_DISPLAY: "plain",
};
const current = { code: exportWorker(ROOT), variables: { RULES } };
const limiters = {
  code: buildLimiterWorker(ROOT.replace(/\/$/, "")),
  variables: {
    RULES: { variable: { match: { path: "/**" }, limit: 3, window: "1h", threshold: 1, deadline: "10s" } },
    KEY_SECRET: "0123456789abcdef",
  },
};
const sharedObjects = { objects: { KeyOwner: "one", RegionHub: "one" } };
const older = { code: exportWorker(previous ?? ""), variables: { RULES } };

/**
 * A current Worker whose Durable Objects of one class run the previous release. Those of the other class are current.
 */
function withOldObjects(className: "KeyOwner" | "RegionHub"): Readonly<Record<string, WorkerSpec>> {
  const [currentName, oldName] = [`older ${className}`, `${className} of the previous release`];
  const objects = { KeyOwner: currentName, RegionHub: currentName, [className]: oldName };
  return {
    [currentName]: { ...current, variables: API, objects },
    [oldName]: { ...older, variables: API, objects },
  };
}

const lines: string[] = [];
const urls = await startWorkers(
  {
    site: { code: `export default { fetch: () => new Response("the site") };`, classes: [] },
    front: { ...current, origin: "behind" },
    behind: { ...current, origin: "site" },
    itself: { ...current, origin: "itself" },
    there: { ...current, origin: "back" },
    back: { ...current, origin: "there" },
    // A gradual deployment that also brings a new secret.
    old: { ...current, origin: "new", variables: { RULES, KEY_SECRET: "one" } },
    new: {
      ...current,
      origin: "old",
      variables: { RULES, KEY_SECRET: "another" },
      objects: { KeyOwner: "old", RegionHub: "old" },
    },
    // Two isolates of one Worker.
    one: limiters,
    two: { ...limiters, ...sharedObjects },
    ...(previous !== undefined && {
      released: { ...older, origin: "upgraded" },
      upgraded: { ...current, origin: "released", objects: { KeyOwner: "released", RegionHub: "released" } },
      before: { ...limiters, ...sharedObjects, code: buildLimiterWorker(previous) },
      ...withOldObjects("KeyOwner"),
      ...withOldObjects("RegionHub"),
    }),
  },
  {
    plugins: [overrideConstants({ USAGE_INTERVAL: 1_000 }, new Set())],
    onOutput: (line) => lines.push(line),
  },
);

describe("a request", () => {
  const fetchResult = async (name: string): Promise<[status: number, text: string]> => {
    const response = await fetch(urls[name] ?? "");
    return [response.status, await response.text()];
  };

  it("passes through two chained Workers with the same code and rules", async () => {
    expect(await fetchResult("front")).toEqual([200, "the site"]);
  });

  const older: readonly (readonly [how: string, name: string])[] = [
    ["to the previous release", "released"],
    ["through the previous release", "upgraded"],
  ];
  it.each<readonly [how: string, name: string]>([
    ["to the Worker that sent it", "itself"],
    ["through another Worker", "there"],
    ["to another version of that Worker, with another secret", "old"],
    ["to another version of that Worker, from the new one", "new"],
    ...(previous === undefined ? [] : older),
  ])("that loops back %s gets status 508", async (_how, name) => {
    expect(await fetchResult(name)).toEqual([508, expect.stringContaining("loop detected")]);
  });
});

describe("limiters in one Worker", () => {
  /** Returns the statuses of sequential requests, each written as `ISOLATE/LIMITER`. */
  async function getStatuses(ip: string, ...requests: readonly string[]): Promise<number[]> {
    const statuses: number[] = [];
    for (const request of requests) {
      const [isolate = "", limiter] = request.split("/");
      const headers = { "CF-Connecting-IP": ip };
      statuses.push((await fetch(`${urls[isolate]}/${limiter}`, { headers })).status);
    }
    return statuses;
  }

  it.each([
    ["that are created at module scope", "203.0.113.1", "login", "search"],
    ["that are created by the first request", "203.0.113.2", "early", "late"],
  ])("%s have separate counters, whichever an isolate uses first", async (_when, ip, a, b) => {
    // The two isolates first use the limiters in a different order.
    const allowed = [`one/${b}`, `one/${a}`, `two/${a}`, `two/${b}`, `one/${a}`, `one/${b}`];
    expect(await getStatuses(ip, ...allowed)).toEqual(allowed.map(() => 200));
    expect(await getStatuses(ip, `one/${a}`, `two/${a}`, `one/${b}`, `two/${b}`)).toEqual([
      429, 429, 429, 429,
    ]);
  });

  it("share a counter if each request recreates them, or if their rules are identical", async () => {
    const recreated = await getStatuses("203.0.113.5", ...Array<string>(7).fill("one/recreated"));
    expect(recreated).toEqual([200, 200, 200, 200, 200, 429, 429]);
    const shared = ["one/shared", "two/shared-late", "two/shared", "one/shared-late"];
    expect(await getStatuses("203.0.113.3", ...shared)).toEqual([200, 200, 200, 429]);
  });

  it.skipIf(previous === undefined)("continue the counters of the previous release", async () => {
    const counted = ["before/login", "before/login", "before/login"];
    const continued = ["one/login", "two/login", "one/search"];
    expect(await getStatuses("203.0.113.4", ...counted, ...continued)).toEqual([
      200, 200, 200, 429, 429, 200,
    ]);
  });
});

// For minutes after a deploy, some Durable Objects still run the previous release. Owners and hubs of both releases
// must understand each other.
describe.skipIf(previous === undefined).concurrent.each(["KeyOwner", "RegionHub"])(
  "with a %s of the previous release",
  (className) => {
    it("a ban reaches the isolate, and usage is recorded", async () => {
      const call = (path: string, init: RequestInit = {}) => {
        const headers = { "CF-Connecting-IP": "203.0.113.9", Authorization: `Bearer ${ADMIN_TOKEN}` };
        return fetch(`${urls[`older ${className}`]}${path}`, { headers, ...init });
      };
      await until("the first allowed request", async () => (await call("/")).status === 200);
      const block = {
        method: "POST",
        body: JSON.stringify({ rule: "api", key: "ip=203.0.113.9", seconds: 3_600 }),
      };
      expect((await call("/_onecount/v1/block", block)).status).toBe(200);
      await until("the ban to arrive", async () => (await call("/")).status === 429);
      const getUsage = async () => {
        const { usage } = (await (await call("/_onecount/v1/usage?rule=api")).json()) as { usage: object[] };
        return usage.length > 0 && usage;
      };
      const [client] = await until("the client's usage", getUsage, 40);
      expect((client as { allowed: number }).allowed).toBeGreaterThan(0);
      expect(lines.filter((line) => /unreadable|exception/.test(line))).toEqual([]);
    });
  },
);
