/**
 * Measures the CPU time per request in workerd. The proxy Worker is compared with a Worker without a limiter, with a
 * trivial limiter, and with an earlier commit. The middleware is compared with other limiters.
 */
import { formatNumber } from "../../cli/terminal/columns.ts";
import { fail } from "../../cli/terminal/run.ts";
import {
  atLeast,
  type Context,
  createOutcome,
  fixed,
  type Goal,
  type Outcome,
  percent,
  range,
  scaleProgress,
  tabulate,
} from "./benchmark.ts";
import type { Spread } from "./interleave.ts";
import { type Scope, withScope } from "./scope.ts";
import { createProxyService, getEntryPath, type Service, SOURCE, serve } from "./servers.ts";
import { SITE_CASES } from "./sites.ts";
import type { RelativeResult, ServerResult } from "./throughput-comparison.ts";
import {
  CONNECTIONS,
  Comparison,
  checkOwners,
  PER_REQUESTS,
  REQUESTS,
  SERVER_COLUMNS,
  SLICES,
  WARM_UPS,
} from "./throughput-comparison.ts";
import { compareSites } from "./throughput-middleware.ts";
import { compareNetworks } from "./throughput-networks.ts";
import { NETWORKS, SCENARIOS, type Scenario, SITE_BANS } from "./throughput-scenarios.ts";

interface ScenarioFigures {
  readonly name: string;
  readonly text: string;
  readonly without: ServerResult;
  readonly with: ServerResult;
  /** The throughput, as a share of that without a limiter. */
  readonly ratio: number;
  readonly spread: Spread;
  /** The noise of the comparison, as a share. */
  readonly noise: number;
  readonly trivial: RelativeResult;
  /** The earlier commit's result. Undefined without Git history. */
  readonly before: RelativeResult | undefined;
}

export async function bench(context: Context): Promise<Outcome> {
  const { rounds, cases = [...SCENARIOS.map(({ name }) => name), ...Object.keys(SITE_CASES)] } = context;
  const [workers, sites]: [Outcome[], Outcome[]] = [[], []];
  for (const [done, name] of cases.entries()) {
    const own = { ...context, progress: scaleProgress(context.progress, done, cases.length) };
    const scenario = SCENARIOS.find((one) => one.name === name);
    if (scenario === undefined) {
      sites.push(await compareSites(name, own));
    } else {
      workers.push(
        await withScope((scope) =>
          (scenario === NETWORKS || scenario === SITE_BANS ? compareNetworks : compare)(scope, scenario, own),
        ),
      );
    }
  }
  const requestsPerMeasurement = SLICES * REQUESTS;
  const title = `Workers in workerd with and without a limiter, over ${CONNECTIONS} connections: the server's CPU seconds
for ${formatNumber(PER_REQUESTS)} requests, means of ${rounds} rounds of 2 × ${formatNumber(requestsPerMeasurement)} requests`;
  const all = [...workers, ...sites];
  return {
    figures: {
      rounds,
      warmUps: WARM_UPS,
      requestsPerMeasurement,
      connections: CONNECTIONS,
      scenarios: workers.map(({ figures }) => figures),
      middleware: sites.map(({ figures }) => figures),
      goals: all.flatMap(({ figures }) => figures.goals ?? []),
    },
    text: [title, ...all.map(({ text }) => text)].join("\n\n"),
  };
}

async function compare(scope: Scope, scenario: Scenario, context: Context): Promise<Outcome> {
  const { name, text, vars } = scenario;
  const comparison = new Comparison(scope);
  const add = async (label: string, service: Service) =>
    comparison.add(label, scenario, await serve(scope, [service]));
  const server = await serve(scope, [createProxyService(SOURCE, vars)]);
  const response = await comparison.add("Onecount", scenario, server);
  // Exactly one rule matches in each scenario. With "near", the response has no quota headers.
  const policy = response.headers["RateLimit-Policy"] ?? "";
  if (policy.includes(",") || (policy === "") !== (vars.HEADERS === "near")) {
    fail(`${text}: unexpected RateLimit-Policy: ${policy || "none"}`);
  }
  await add("no limiter", { entry: getEntryPath("plain"), vars: { RESPONSE: response } });
  await add("a trivial limiter", { entry: getEntryPath("trivial"), vars: { RESPONSE: response } });
  if (context.beside) {
    const { name: label, source } = context.beside;
    await add(label, createProxyService(source, scenario.vars));
  }
  const { onecount, others } = await comparison.measure(context);
  await checkOwners(scenario, server);
  const [{ result: without, ratio, spread, noise }, trivial, before] = others as [
    RelativeResult,
    RelativeResult,
    RelativeResult?,
  ];
  const figures = { name, text, without, with: onecount, ratio, spread, noise, trivial, before };
  const title = `${text}: ${fixed(ratio)} of the throughput without a limiter (${range(spread, fixed)}), noise ${percent(noise)}`;
  const table = tabulate([onecount, ...others.map(({ result }) => result)], SERVER_COLUMNS);
  return createOutcome([`${title}\n${table}`], figures, getGoals(scenario, figures));
}

function getGoals(
  { text, goal, minShare, timesTrivial }: Scenario,
  { ratio, noise, trivial, before }: ScenarioFigures,
): readonly Goal[] {
  const checkNoSlower = (other: string, beside: RelativeResult): Goal => ({
    text: `${text}: at least as fast as ${other}, within a noise of ${percent(beside.noise)}, as a ratio`,
    actual: beside.ratio,
    met: beside.ratio * (1 + beside.noise) >= 1,
  });
  const goalText = `${text}: at least ${fixed(goal)} of the throughput without a limiter, beyond the noise`;
  return [
    { text: goalText, actual: ratio, met: ratio / (1 + noise) >= goal },
    ...(minShare === undefined
      ? []
      : [atLeast(`${text}: at least ${fixed(minShare)} of that throughput`, ratio, minShare)]),
    checkNoSlower("a trivial limiter", trivial),
    ...(timesTrivial === undefined
      ? []
      : [
          atLeast(
            `${text}: at least ${fixed(timesTrivial)} times a trivial limiter's throughput`,
            trivial.ratio,
            timesTrivial,
          ),
        ]),
    ...(before ? [checkNoSlower(before.slower, before)] : []),
  ];
}
