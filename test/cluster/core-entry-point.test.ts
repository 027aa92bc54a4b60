/** Workers that use `onecount/core`, compared with the default preset and with the previous release. */
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { overrideConstants } from "../../loadtest/cluster/bundle.ts";
import { NO_HISTORY, PREVIOUS_RELEASE, releasedSource } from "../../loadtest/tools/released.ts";
import { ENTRIES, ROOT } from "../../scripts/entries.ts";
import { until } from "./client.ts";
import { startWorkers, type WorkerSpec } from "./workers.ts";

const released = releasedSource(PREVIOUS_RELEASE);
if (released === undefined) {
  console.warn(NO_HISTORY);
}

const ADMIN_TOKEN = "a token that nobody guesses, for a test";
const SECRETS = { ADMIN_TOKEN, KEY_SECRET: "the secret of a test" };

const createRule = (name: string, fields: object) => ({
  match: { path: `/${name}` },
  window: "30d",
  deadline: "10s",
  limit: 5,
  threshold: 1,
  lease: 0,
  grace: 0,
  ...fields,
});

/** Each rule, and how many of a client's requests it allows. */
const CASES = [
  { name: "fixed", fields: { algorithm: "fixed-window" }, allowed: 5 },
  { name: "sliding", fields: { algorithm: "sliding-window" }, allowed: 5 },
  { name: "bucket", fields: { algorithm: "token-bucket" }, allowed: 5 },
  { name: "cost", fields: { cost: 2 }, allowed: 2 },
  { name: "ban", fields: { block_for: "1h" }, allowed: 5 },
  { name: "response", fields: { count: { status: [200] } }, allowed: 5 },
  { name: "other-response", fields: { count: { status: [404] } }, allowed: 8 },
  { name: "queue", fields: { over: "wait", wait_max: "1s" }, allowed: 5 },
  { name: "shadow", fields: { mode: "shadow" }, allowed: 8 },
];
const REQUESTS = 8;

const variables = {
  ...SECRETS,
  HEADERS: "draft-10",
  RULES: {
    ...Object.fromEntries(CASES.map(({ name, fields }) => [name, createRule(name, fields)])),
    local: createRule("local", { limit: 12, threshold: 4 }),
    // Under a long window, a response has no quota headers until the owner has replied.
    changed: createRule("changed", { limit: 1_000, threshold: 500, window: "1m" }),
    spread: createRule("spread", { limit: 12, threshold: 4 }),
  },
};

const createWorker = (entry: string): WorkerSpec => ({
  variables,
  code: `
    import { createLimiter } from "${entry}";
    export { KeyOwner, RegionHub } from "${entry}";
    export default createLimiter().protect(() => new Response("ok"));`,
});

const useObjects = (name: string) => ({ objects: { KeyOwner: name, RegionHub: name } });

/** Sends 600 clients' requests to the limiter, and reports what reached the Durable Objects. They share the Worker's isolate. */
const createMeasuredWorker = (entry: string): WorkerSpec => ({
  variables: {
    ...SECRETS,
    RULES: { site: { match: { path: "/**" }, limit: 100, window: "1h", spread: "off" } },
  },
  code: `
    import * as onecount from "${entry}";
    const objects = [];
    let auditCalls = 0;
    const measure = (Base, binding) => class extends Base {
      constructor(ctx, env) {
        super(ctx, env);
        objects.push([binding, ctx.id.toString()]);
      }
      observe(report) {
        auditCalls += 1;
        return super.observe(report);
      }
      countWrites() {
        return this.ctx.storage.sql.exec("SELECT total_changes() AS n").one().n;
      }
    };
    export const KeyOwner = measure(onecount.KeyOwner, "KEY_OWNER");
    export const RegionHub = measure(onecount.RegionHub, "REGION_HUB");
    const limited = onecount.createLimiter().protect(() => new Response("ok"));
    export default {
      async fetch(request, env, ctx) {
        if (request.method === "POST") {
          const statuses = [];
          for (let client = 0; client < 600; client++) {
            const headers = { "CF-Connecting-IP": "10.0." + (client >> 8) + "." + (client & 255) };
            statuses.push((await limited.fetch(new Request(request.url, { headers }), env, ctx)).status);
          }
          return Response.json(statuses);
        }
        const getStub = ([binding, id]) => env[binding].get(env[binding].idFromString(id));
        const writes = await Promise.all(objects.map((object) => getStub(object).countWrites()));
        const hubs = objects.filter(([binding]) => binding === "REGION_HUB").length;
        return Response.json({ hubs, auditCalls, rowWrites: writes.reduce((sum, n) => sum + n, 0) });
      },
    };`,
});

const core = createWorker("onecount/core");
const preset = createWorker("onecount");
const FAMILIES = {
  core,
  preset,
  ...(released !== undefined && { released: createWorker(join(released, ENTRIES.index)) }),
};
const NAMES = Object.keys(FAMILIES);

const withPlugins = (objectPlugins: string): WorkerSpec => ({
  variables: { ...variables, RULES: { ...variables.RULES, metered: createRule("metered", { usage: true }) } },
  code: `
    import { createKeyOwner, createLimiter, createRegionHub } from "onecount/core";
    import { api, apiObjects } from "onecount/api";
    import { metrics } from "onecount/metrics";
    import { usage, usageObjects } from "onecount/usage";
    export class KeyOwner extends createKeyOwner([${objectPlugins}]) {}
    export class RegionHub extends createRegionHub([${objectPlugins}]) {}
    export default createLimiter({ plugins: [api, metrics, usage] }).protect(() => new Response("ok"));`,
});

const toPath = (entry: keyof typeof ENTRIES): string => join(ROOT, ENTRIES[entry]);
const lines: string[] = [];
const urls = await startWorkers(
  {
    // `a-on-b` is an isolate of `a` that uses the Durable Objects of `b`.
    ...FAMILIES,
    ...Object.fromEntries(
      Object.entries(FAMILIES).flatMap(([name, worker]) =>
        NAMES.map((objects) => [`${name}-on-${objects}`, { ...worker, ...useObjects(objects) }]),
      ),
    ),
    "measured-core": createMeasuredWorker("onecount/core"),
    "measured-preset": createMeasuredWorker("onecount"),
    complete: withPlugins("apiObjects, usageObjects"),
    incomplete: withPlugins(""),
    "core-on-incomplete": { ...core, ...useObjects("incomplete") },
    spread: {
      variables,
      code: `
        import { createLimiter, KeyOwner as Owner } from "onecount/core";
        export { RegionHub } from "onecount/core";
        export class KeyOwner extends Owner {
          ask(frame) {
            if (new TextDecoder().decode(frame).includes("sample-")) console.log("an owner received a sample");
            return super.ask(frame);
          }
        }
        export default createLimiter().protect(() => new Response("ok"));`,
    },
    example: {
      variables: SECRETS,
      classes: ["KeyOwner"],
      isBound: false,
      code: `
        import example from "${join(ROOT, "examples/recipes/src/observer.ts")}";
        export { KeyOwner } from "onecount/core";
        // The example's origin, and its dataset: workerd alone has no Analytics Engine.
        globalThis.fetch = async () => new Response("ok");
        const points = [];
        const DECISIONS = { writeDataPoint: (point) => points.push(point) };
        export default {
          fetch: (request, env, ctx) =>
            request.url.endsWith("/points") ? Response.json(points) : example.fetch(request, { ...env, DECISIONS }, ctx),
        };`,
    },
  },
  {
    alias: {
      onecount: toPath("index"),
      ...Object.fromEntries(
        (["core", "api", "metrics", "usage"] as const).map((name) => [`onecount/${name}`, toPath(name)]),
      ),
    },
    plugins: [
      overrideConstants(
        { USAGE_INTERVAL: 1_000, OBSERVE_INTERVAL: 1_000, REPORT_INTERVAL_MIN: 1_000 },
        new Set(),
      ),
    ],
    onOutput: (line) => lines.push(line),
  },
);

let clientCount = 0;
const createIp = (): string => `203.0.113.${++clientCount}`;

async function send(worker: string, path: string, ip: string): Promise<Response> {
  const response = await fetch(`${urls[worker]}${path}`, { headers: { "CF-Connecting-IP": ip } });
  await response.arrayBuffer();
  return response;
}

const callApi = (worker: string, path: string, method = "GET", body?: object): Promise<Response> =>
  fetch(`${urls[worker]}/_onecount${path}`, {
    method,
    headers: { Authorization: `Bearer ${ADMIN_TOKEN}` },
    ...(body !== undefined && { body: JSON.stringify(body) }),
  });

/** Sends a new client's requests to these Workers in turn. Returns each status and remaining quota. */
async function listDecisions(workers: readonly string[], rule: string, count: number) {
  const ip = createIp();
  const decisions: { status: number; remaining: string | undefined }[] = [];
  for (let index = 0; index < count; index++) {
    const { status, headers } = await send(workers[index % workers.length] ?? "", `/${rule}`, ip);
    decisions.push({ status, remaining: /\br=(\d+)/.exec(headers.get("RateLimit") ?? "")?.[1] });
  }
  return decisions;
}

describe.concurrent.each([...CASES, { name: "local", allowed: 12 }])(
  "the rule $name",
  ({ name: rule, allowed }) => {
    const count = Math.max(REQUESTS, rule === "local" ? allowed + 3 : 0);
    const expected = Array.from({ length: count }, (_, index) => (index < allowed ? 200 : 429));

    it("decides the same in the core, the preset and the previous release", async () => {
      const [ofCore = [], ...others] = await Promise.all(
        NAMES.map((name) => listDecisions([name], rule, count)),
      );
      expect(ofCore.map(({ status }) => status)).toEqual(expected);
      for (const decisions of others) {
        expect(decisions).toEqual(ofCore);
      }
    });

    // With a local allowance, several isolates may overshoot.
    if (rule !== "local") {
      it.each(NAMES)("has one counter for all kinds of isolates, on the objects of %s", async (objects) => {
        const decisions = await listDecisions(
          NAMES.map((name) => `${name}-on-${objects}`),
          rule,
          count,
        );
        expect(decisions.map(({ status }) => status)).toEqual(expected);
      });
    }
  },
);

describe.concurrent("the core's hub connection", () => {
  const isRejected = (ip: string) => async () =>
    (await send("core-on-incomplete", "/changed", ip)).status !== 200;

  it("carries announcements and rule changes", async () => {
    const [ip, other] = [createIp(), createIp()];
    // Both clients stay far below the threshold, so the isolate learns of the ban only from its hub.
    expect(await isRejected(ip)()).toBe(false);
    expect(
      (await callApi("incomplete", "/v1/block", "POST", { rule: "changed", key: `ip=${ip}`, seconds: 3_600 }))
        .status,
    ).toBe(200);
    await until("the ban to arrive", isRejected(ip));
    const changed = await callApi("incomplete", "/v1/rules/changed", "POST", { limit: 2_000, seconds: 600 });
    expect(changed.status, await changed.text()).toBe(200);
    await until("the new limit to arrive", async () =>
      (await send("core-on-incomplete", "/changed", other)).headers
        .get("RateLimit-Policy")
        ?.includes("q=2000"),
    );
  });

  it("carries spread samples", async () => {
    await until("spread samples to arrive", async () => {
      await listDecisions(["spread"], "spread", 40);
      return lines.some((line) => line.includes("an owner received a sample"));
    });
  });
});

it.concurrent("with the core alone and without samples, 600 clients below the threshold cause no row writes and no audit calls", async () => {
  const measure = async (name: string) =>
    (await (await fetch(`${urls[name]}`)).json()) as { hubs: number; auditCalls: number; rowWrites: number };
  for (const name of ["measured-core", "measured-preset"]) {
    expect(await (await fetch(`${urls[name]}`, { method: "POST" })).json()).toEqual(Array(600).fill(200));
  }
  // The preset started later, and shows that enough time has passed and that the measurement works.
  await until("the preset to write rows", async () => {
    const { auditCalls, rowWrites } = await measure("measured-preset");
    return auditCalls > 0 && rowWrites > 0;
  });
  const { hubs, ...cost } = await measure("measured-core");
  expect(hubs).toBeGreaterThan(0);
  expect(cost).toEqual({ auditCalls: 0, rowWrites: 0 });
});

describe.concurrent("the core with chosen plug-ins", () => {
  it("records usage and metrics", async () => {
    await listDecisions(["complete"], "metered", 2);
    await until("the usage to be stored", async () => {
      const { usage } = (await (await callApi("complete", "/v1/usage?rule=metered")).json()) as {
        usage: { allowed: number }[];
      };
      return usage[0]?.allowed === 2;
    });
    await listDecisions(["complete"], "changed", 40);
    await until("the decisions to be counted", async () =>
      (await (await callApi("complete", "/metrics")).text()).includes('rule="changed",mode='),
    );
  });

  it.each([
    ["/v1/usage?rule=metered", "usage"],
    ["/metrics", "metrics"],
    ["/v1/history", "metrics"],
    ["/v1/claims", "api"],
  ])("responds to %s with the import that its Durable Objects lack", async (path, name) => {
    const detail = expect.stringContaining(`{ ${name}Objects } from "onecount/${name}"`);
    expect(await (await callApi("incomplete", path)).json()).toMatchObject({ status: 501, detail });
  });

  it("reports to a dashboard which import its hubs lack", async () => {
    const { body } = await callApi("complete", "/v1/live");
    let text = "";
    for await (const chunk of body?.pipeThrough(new TextDecoderStream()) ?? []) {
      text += chunk;
      if (text.includes('"error"')) {
        break;
      }
    }
    expect(text).toContain("dashboardObjects");
  });

  it("logs the import if a rule records usage and its Durable Objects cannot store it", async () => {
    await listDecisions(["incomplete"], "metered", 1);
    await until("the error to be logged", async () =>
      lines.some((line) => /missing-plugin.*usageObjects/.test(line)),
    );
  });
});

it.concurrent("the example observer writes a data point for each decision", async () => {
  const statuses = (await listDecisions(["example"], "", 22)).map(({ status }) => status);
  expect(statuses).toContain(429);
  const points = (await (await fetch(`${urls.example}/points`)).json()) as { blobs: string[] }[];
  expect(points.map(({ blobs }) => blobs.slice(0, 2))).toEqual(
    statuses.map((status) => ["site", status === 200 ? "allowed" : "rejected"]),
  );
});
