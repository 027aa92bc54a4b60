/** `onecount check --url URL --probe RULE` against a running Worker. */
import { expect, it, vi } from "vitest";
import type { Report } from "../../cli/probe/report.ts";
import { LOCAL_TOKEN } from "../../loadtest/cluster/cluster.ts";
import { callApi } from "./api-client.ts";
import { type CliResult, runCli } from "./cli.ts";
import { ownCluster } from "./clusters.ts";

const rule = { match: false, limit: 100_000, window: "30d", exact: true, usage: true, deadline: "10s" };
const cluster = await ownCluster({
  rules: { quota: rule, priced: { ...rule, cost: 5, usage: false } },
  pops: ["LHR", "CDG"],
  distance: 0,
  limits: { USAGE_INTERVAL: 1_000 },
});
const URLS = cluster.pops.map(({ url }) => `${url}/_onecount`).join();
const POLL = { timeout: 200_000, interval: 200 };

const runProbe = (name: string): Promise<CliResult> =>
  runCli(["check", "--url", URLS, "--probe", name, "--json"], { ONECOUNT_TOKEN: LOCAL_TOKEN });

/** The command starts only if an owner replies to its first call, which can time out on an overloaded machine. */
const probe = (name: string): ReturnType<typeof runProbe> =>
  vi.waitUntil(async () => {
    const result = await runProbe(name);
    return !/^onecount: \S+: (status 503|no response)/.test(result.stderr) && result;
  }, POLL) as ReturnType<typeof runProbe>;

it("finds no violation, and leaves no ban, override or usage behind", { timeout: 600_000 }, async () => {
  const { code, stdout, stderr } = await probe("quota");
  expect(stderr).toMatch(/^The probe sends 191 requests under the rule "quota"/);
  const report: Report = JSON.parse(stdout);
  expect(report).toMatchObject({ ok: true, urls: 2, rule: { limit: 100_000 }, histories: [] });
  expect(stdout).not.toMatch(/127\.0\.0\.1|localhost/);
  // An overloaded machine causes timeouts. The command must then report them, and may check less.
  if (Object.keys(report.failures).length === 0 && report.requests.sent === report.requests.planned) {
    expect(report).toMatchObject({ overshoot: 0, latency: { requests: 40 } });
    expect(report.firstContact).toMatchObject({
      addedMs: expect.any(Number),
      deadlineMs: expect.any(Number),
    });
    expect(report.latency.waited).toBeGreaterThan(0);
    expect(report.checks.filter(({ result }) => result === "passed").map(({ check }) => check)).toEqual(
      expect.arrayContaining(["overshoot", "false-rejection", "retry-too-late", "ban"]),
    );
  }
  const remaining = /could not erase (.*)\. Pass/.exec(stderr)?.[1]?.split(", ") ?? [];
  expect(code).toBe(remaining.length === 0 ? 0 : 1);
  for (const key of remaining) {
    await vi.waitUntil(
      async () => (await callApi(cluster, "POST", "/v1/forget", { rule: "*", key })).status === 200,
      POLL,
    );
  }
  await vi.waitFor(async () => {
    expect((await callApi(cluster, "GET", "/v1/usage?rule=quota&from=0")).body).toMatchObject({ usage: [] });
    expect((await callApi(cluster, "GET", "/v1/blocks")).body).toMatchObject({ blocks: [] });
    expect((await callApi(cluster, "GET", "/v1/overrides")).body).toMatchObject({ overrides: [] });
  }, POLL);
});

it("refuses a rule with a fixed cost", { timeout: 300_000 }, async () => {
  expect(await probe("priced")).toMatchObject({ code: 1, stderr: expect.stringContaining("is above 1") });
});
