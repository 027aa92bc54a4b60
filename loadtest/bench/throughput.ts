/**
 * The deployable Worker in workerd, against the same Worker without a limiter that answers the same, with a trivial one, and
 * with the release before: processor time of the server for each request.
 */
import { readdir } from "node:fs/promises";
import { join } from "node:path";
import { fail } from "../../package/cli/cli.ts";
import { number } from "../../package/cli/columns.ts";
import { releasedSource } from "../tools/released.ts";
import { type ClaimResult, interleave, noiseOf, type Spread, type Summary } from "./interleave.ts";
import type { Columns, Context, Goal, Outcome } from "./part.ts";
import { AGAINST_ITSELF, fixed, outcome, percent, range, step, tabulate } from "./part.ts";
import { type Scope, scoped } from "./scope.ts";
import { type Served, served } from "./served.ts";
import { entryOf, limiterOf, type Service, SOURCE, serve } from "./servers.ts";
import { SCENARIOS, type Scenario } from "./throughput-scenarios.ts";
import { CONNECTIONS, Side } from "./throughput-side.ts";

/** Requests in one run: the shorter it is, the less the machine changes until the other side's. */
const REQUESTS = 500;
/** Runs before the first round: so many that all code is compiled. */
const WARM_UPS = 80;
/**
 * Runs in one turn. V8 collects all garbage once in some 7,000 to 11,000 requests (see `servers.ts`), which is part of
 * the cost: so every turn has two or three of that, not one turn of two.
 */
const SLICES = 45;
/** Figures are told for so many requests. */
const PER_REQUESTS = 100_000;

export interface SideFigures {
  readonly name: string;
  /** Processor seconds of the server for 100,000 requests, and the least and most of the rounds. */
  readonly cpuSeconds: number;
  readonly spread: Spread;
  readonly same: Summary;
  readonly requestsPerSecond: number;
}

/** Another side. `ratio` is its processor time, divided by ours. */
export type Beside = ClaimResult & { readonly side: SideFigures };

export interface ScenarioFigures {
  readonly name: string;
  readonly text: string;
  readonly without: SideFigures;
  readonly with: SideFigures;
  /** The share of the throughput that is left. */
  readonly ratio: number;
  readonly spread: Spread;
  /** How far from 1 the medians of the two sides against themselves are, as a share. */
  readonly noise: number;
  readonly trivial: Beside;
  /** Undefined without a history. */
  readonly before: Beside | undefined;
}

const COLUMNS: Columns<SideFigures> = {
  "": ({ name }) => name,
  "CPU s": ({ cpuSeconds }) => fixed(cpuSeconds),
  rounds: ({ spread }) => range(spread, fixed),
  ...AGAINST_ITSELF,
  "requests/s": ({ requestsPerSecond }) => number(Math.round(requestsPerSecond)),
};

export async function bench({ rounds, progress }: Context): Promise<Outcome> {
  const scenarios: ScenarioFigures[] = [];
  const goals: Goal[] = [];
  for (const [done, scenario] of SCENARIOS.entries()) {
    const context = { rounds, progress: step(progress, done, SCENARIOS.length) };
    const figures = await scoped((scope) => compare(scope, scenario, context));
    scenarios.push(figures);
    goals.push(...goalsOf(scenario, figures));
  }
  const requestsPerTurn = SLICES * REQUESTS;
  const text = [
    `The Worker in workerd without a limiter and with it, over ${CONNECTIONS} connections: processor seconds of the server
for ${number(PER_REQUESTS)} requests, medians of ${rounds} rounds of 2 × ${number(requestsPerTurn)} requests`,
    ...scenarios.map(({ text, ratio, spread, noise, trivial, before, ...sides }) => {
      const table = tabulate(
        [sides.without, sides.with, trivial.side, ...(before ? [before.side] : [])],
        COLUMNS,
      );
      return `${text}: ${fixed(ratio)} of the throughput is left (${range(spread, fixed)}), noise ${percent(noise)}\n${table}`;
    }),
  ];
  return outcome(
    text,
    { rounds, warmUps: WARM_UPS, requestsPerTurn, connections: CONNECTIONS, scenarios },
    goals,
  );
}

async function compare(scope: Scope, scenario: Scenario, context: Context): Promise<ScenarioFigures> {
  const { name, text, rules, owners } = scenario;
  const variants: Served[] = [];
  const start = async (sideName: string, service: Service) => {
    const server = await serve(scope, [service]);
    const side = new Side(sideName, scenario, server, scope.signal);
    const answer = await side.sample();
    variants.push(served(sideName, server.pid, REQUESTS, () => side.load(REQUESTS, answer)));
    return { answer, folder: server.folder };
  };
  const { answer, folder } = await start("with", limiterOf(SOURCE, { RULES: rules }));
  // In each scenario one rule matches, however many there are.
  const policy = answer.headers["RateLimit-Policy"] ?? "";
  if (policy === "" || policy.includes(",")) fail(`${text}: falls under ${policy || "no rule"}`);
  await start("without", { entry: entryOf("plain"), vars: { ANSWER: answer } });
  await start("a trivial one", { entry: entryOf("trivial"), vars: { ANSWER: answer } });
  const released = releasedSource();
  if (released !== undefined) await start("release before", limiterOf(released, { RULES: rules }));
  const claims = variants.slice(1).map((other) => ({ faster: "with", slower: other.name }));
  const measured = await interleave(variants, claims, { ...context, warmUps: WARM_UPS, slices: SLICES });
  // Answers do not tell whether an owner was asked. One more object may count some clients exactly besides.
  const files = await readdir(join(folder, "storage", "KeyOwner")).catch(() => []);
  const found = files.filter((file) => /^[0-9a-f]{64}\.sqlite$/.test(file)).length;
  if (found !== owners && found !== owners + 1)
    fail(`${text}: ${found} clients have an owner in place of ${owners}`);
  const seconds = (ns: number): number => (ns * PER_REQUESTS) / 1e9;
  const [ours, ...others] = measured.figures.map(({ median, spread, ...figure }, at) => ({
    ...{ ...figure, cpuSeconds: seconds(median), requestsPerSecond: variants[at]?.perSecond() },
    spread: { least: seconds(spread.least), most: seconds(spread.most) },
  })) as [SideFigures];
  const besides = measured.claims.map((claim, at) => ({
    ...claim,
    side: others[at] as unknown as SideFigures,
  }));
  const [{ side: without, ratio, spread }, trivial, before] = besides as [Beside, Beside, Beside?];
  const noise = noiseOf([without.same.median, ours.same.median]);
  return { name, text, without, with: ours, ratio, spread, noise, trivial, before };
}

export function goalsOf(
  { text, goal }: Scenario,
  { ratio, noise, trivial, before }: ScenarioFigures,
): readonly Goal[] {
  const noWorse = (other: string, beside: Beside): Goal => ({
    text: `${text}: no less is left than by ${other}, but for a noise of ${percent(beside.noise)}, as a ratio`,
    actual: beside.ratio,
    met: beside.ratio * (1 + beside.noise) >= 1,
  });
  const left = `${text}: at least ${fixed(goal)} of the throughput is left, beyond the noise`;
  return [
    { text: left, actual: ratio, met: ratio / (1 + noise) >= goal },
    noWorse("a trivial limiter", trivial),
    ...(before ? [noWorse("the release before", before)] : []),
  ];
}
