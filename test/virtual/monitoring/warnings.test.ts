/** Two ways to warn a client before its quota runs out: a webhook, and the quota headers. */
import { createHmac } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { ROOT } from "../../../scripts/entries.ts";
import { DAY, deploy, SECOND } from "../support/deployment.ts";
import { getStatuses, VERBOSE_ENV } from "../support/requests.ts";

const SECRET = "a secret for signatures of tests";
const rules = {
  api: { match: { path: "/" }, limit: 20, window: "1h", threshold: 1, lease: 0, warn_at: 0.8 },
} as const;
const env = { ...VERBOSE_ENV, WARN_URL: "https://hooks.example/", WARN_SECRET: `whsec_${btoa(SECRET)}` };

it("four POPs cause one signed warning, whose retries keep its id after an owner crash and two failed deliveries", async () => {
  const calls: Request[] = [];
  const failures = [
    new Promise<Response>(() => {}),
    new Response(null, { status: 500 }),
    new Response(null, { status: 302, headers: { Location: "/" } }),
  ];
  const fetch = (request: Request) => {
    calls.push(request);
    return failures.shift() ?? new Response();
  };
  const site = await deploy({ rules, env, fetch });
  const isolates = site.startIsolates(4);
  await getStatuses(isolates, "/", { count: 16 });
  await site.advance(3 * SECOND);
  expect(calls).toHaveLength(1);
  site.resetObjects("owner");
  await Promise.all(isolates.map((isolate) => getStatuses([isolate], "/", { count: 3 })));
  await site.advance(DAY);

  const bodies = await Promise.all(calls.map((call) => call.text()));
  const [body = ""] = bodies;
  expect(bodies).toEqual(Array(4).fill(body));
  for (const { headers, redirect } of calls) {
    const id = headers.get("webhook-id");
    expect(JSON.parse(body)).toEqual({
      id,
      rule: "api",
      key: "ip=203.0.113.1",
      level: 0.8,
      used: 16,
      limit: 20,
      at: expect.any(Number),
    });
    const signed = createHmac("sha256", SECRET).update(`${id}.${headers.get("webhook-timestamp")}.${body}`);
    expect(headers.get("webhook-signature")).toBe(`v1,${signed.digest("base64")}`);
    expect(redirect).toBe("manual");
  }
});

it.each([
  ["a new customer", 0],
  ["a customer that has just upgraded", 5],
])("warns %s at 30 isolates by its own limit, not by the rule's", async (_, sentBefore) => {
  const warnings: unknown[] = [];
  let limit = 30;
  const site = await deploy({
    env,
    fetch: async (request) => {
      warnings.push(await request.json());
      return new Response();
    },
    worker: ({ createLimiter }) =>
      createLimiter({ rules: { api: { limit: 30, window: "1m", warn_at: 0.8 } } }).protect(
        () => new Response("ok"),
        "api",
        { key: () => "ann", limit: () => limit },
      ),
  });
  if (sentBefore > 0) {
    await getStatuses([site.startIsolate()], "/", { count: sentBefore });
    await site.advance(10 * SECOND);
  }
  limit = 200;
  const isolates = site.startIsolates(30);
  for (let sent = 0; sent < 180; sent++) {
    expect((await isolates[sent % 30]?.fetch("/"))?.status).toBe(200);
    await site.advance(100);
  }
  await site.advance(10 * SECOND);
  expect(warnings).toMatchObject([{ limit: 200 }]);
});

it.each([
  ["a window", {}, { max: 20, value: 19 }],
  [
    "a bucket whose burst exceeds its limit",
    { algorithm: "token-bucket", burst: 50 },
    { max: 49, value: 49 },
  ],
] as const)(
  "the manual's showRemaining sample displays the remaining quota of %s",
  async (_, fields, expected) => {
    const page = readFileSync(join(ROOT, "docs/reference/rules.md"), "utf8");
    const [code] = /export function showRemaining.*?^\}/ms.exec(page) ?? [""];
    const site = await deploy({
      rules: { api: { match: { path: "/" }, limit: 20, window: "1m", ...fields } },
      env,
    });
    const meter = {};
    new Function(code.replace("export", "return"))()(await site.startIsolate().fetch(), meter);
    expect(meter).toEqual(expected);
  },
);
