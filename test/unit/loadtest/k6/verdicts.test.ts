/** The verdicts and the reports of the k6 scripts, against servers whose counts the test knows. */
import { execFile } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, it } from "vitest";
import type { ClusterState } from "../../../../loadtest/cluster/types.ts";
import { readWranglerFile } from "../../../../loadtest/cluster/wrangler-file.ts";
import { PLANS, type ScriptName, SOAK_LOGIN } from "../../../../loadtest/k6/plans.ts";
import { createReport, formatReport, type LimiterReport } from "../../../../loadtest/k6/report.ts";
import { ROOT } from "../../../../scripts/entries.ts";

const POPS = ["LHR", "CDG", "CHI", "TYO"];
/** Each run lasts a second. That is enough to exceed the limits of every script but `steady`. */
const RATES: Record<ScriptName, number> = {
  demo: 1,
  steady: 200,
  "flash-crowd": 300,
  "credential-stuffing": 10,
  spread: 40,
  soak: 40,
};
/** Two clients have an owner, and one of them has accounts under two rules. */
const STATE = { owners: [{ key: "ann" }, { key: "ann" }, { key: "bob" }] } as object as ClusterState;

/** @param limit replaces the limits that the script expects */
async function runScript(script: ScriptName, limit?: number, settings: object = {}) {
  const plan = PLANS[script];
  const counts = { allowed: 0, rejected: 0, byClient: new Map<unknown, number>() };
  const server = createServer(({ headers, url }, response) => {
    const client = headers["cf-connecting-ip"];
    const used = counts.byClient.get(client) ?? 0;
    const isAllowed = used < (limit ?? (url === plan.path ? plan : SOAK_LOGIN).limit);
    counts.byClient.set(client, used + Number(isAllowed));
    counts[isAllowed ? "allowed" : "rejected"] += 1;
    response.writeHead(isAllowed ? 200 : 429).end();
  }).listen(0, "127.0.0.1");
  await once(server, "listening");

  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const env = {
    POPS: JSON.stringify(Object.fromEntries(POPS.map((pop) => [pop, url]))),
    RATE: String(RATES[script]),
    SECONDS: "1",
    WINDOWS: "1",
    // Latency is meaningless while other tests share the machine.
    LATENCY_MS: "60000",
    ...settings,
  };
  const args = [join(import.meta.dirname, "run-script.ts"), script, JSON.stringify(env)];
  const { stdout } = await promisify(execFile)(process.execPath, args).finally(() => server.close());

  const { exitCode, summary, counters } = JSON.parse(stdout);
  const run = { script, runner: "built-in", exitCode, plan, pops: POPS, windows: 1, state: STATE };
  const printed = formatReport(createReport({ ...run, counters: new Map(counters) }) as LimiterReport);
  const read = (pattern: RegExp) => Number(pattern.exec(printed)?.[1]?.replaceAll(",", ""));
  expect([read(/(\S+) allowed/), read(/(\S+) rejected/), read(/claims +(\S+)/)]).toEqual([
    counts.allowed,
    counts.rejected,
    2,
  ]);

  const getExcess = (allowed: number) => Math.max(0, allowed - plan.limit);
  return {
    exitCode,
    printed,
    failed: Array.from(String(summary).matchAll(/✗ +(\S+) +(?:count|min|max|rate)/g), ([, metric]) => metric),
    overshoot: read(/overshoot +(\S+)/),
    trueOvershoot: counts.byClient.values().reduce((sum, allowed) => sum + getExcess(allowed), 0),
  };
}

it.concurrent.each([
  ["demo", "admitted"],
  ["flash-crowd", "admitted"],
  ["credential-stuffing", "admitted_per_client"],
  ["spread", "admitted"],
  ["soak", "admitted{client:0}"],
] as const)("%s fails if everything is allowed, and prints the overshoot", async (script, metric) => {
  const { exitCode, failed, overshoot, trueOvershoot } = await runScript(script, Number.POSITIVE_INFINITY);
  expect({ exitCode, failed }).toEqual({ exitCode: 99, failed: expect.arrayContaining([metric]) });
  expect(overshoot).toBe(trueOvershoot);
  expect(overshoot).toBeGreaterThan(0);
});

it.concurrent.each([
  ["demo", ["admitted"]],
  ["steady", ["admitted", "denied"]],
  ["flash-crowd", ["admitted"]],
  ["credential-stuffing", ["admitted_per_client"]],
  ["spread", ["admitted"]],
  ["soak", ["admitted{client:0}", "denied{visitor:yes}", "admitted_per_attacker"]],
] as const)("%s fails if everything is rejected", async (script, metrics) => {
  const failed = expect.arrayContaining([...metrics]);
  expect(await runScript(script, 0)).toMatchObject({ exitCode: 99, failed, overshoot: 0 });
});

it.concurrent.each(["steady", "flash-crowd", "soak"] as const)(
  "%s passes an exact limiter",
  async (script) => {
    expect(await runScript(script)).toMatchObject({ exitCode: 0, failed: [], overshoot: 0 });
  },
);

it.concurrent("steady prints an overshoot if its clients do exceed the limit", async () => {
  const settings = { LIMIT: String(8 * PLANS.steady.limit) };
  const { overshoot, trueOvershoot } = await runScript("steady", Number.POSITIVE_INFINITY, settings);
  expect(overshoot).toBe(trueOvershoot);
  expect(overshoot).toBeGreaterThan(0);
});

it.concurrent("the maximum is printed as an overshoot too", async () => {
  const { printed } = await runScript("flash-crowd", 110);
  expect(printed).toMatch(/^overshoot +10 beyond the limit\. The maximum is 27 per client/m);
});

it("the guide's first command expects a rule of the repository's Worker", () => {
  const [command = ""] = /^k6 run .*/m.exec(readFileSync(join(ROOT, "loadtest/README.md"), "utf8")) ?? [];
  const {
    URL: url,
    METHOD,
    LIMIT,
    WINDOW,
  } = Object.fromEntries(command.split(" ").map((word) => word.split("=")));
  const match = { path: new URL(url).pathname, methods: [METHOD] };
  expect(Object.values(readWranglerFile(join(ROOT, "wrangler.toml")).vars.RULES as object)).toContainEqual(
    expect.objectContaining({ match, limit: Number(LIMIT), window: WINDOW }),
  );
});
