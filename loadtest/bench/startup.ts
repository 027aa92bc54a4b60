/** What a new isolate costs in workerd: loading the Worker's code, and handling the first request. */

import { median } from "../../simulation/tools/statistics.ts";
import {
  atMost,
  type Context,
  createOutcome,
  fixed,
  type Goal,
  type Outcome,
  range,
  tabulate,
} from "./benchmark.ts";
import { summarize } from "./interleave.ts";
import { withScope } from "./scope.ts";
import { measureStartup, type StartupSample } from "./startup-process.ts";
import { buildWorkers, STARTUP_CASES, type StartupCase } from "./startup-workers.ts";

/** Every run has these Workers, because the others are compared with them. */
const BASELINES: readonly StartupCase[] = ["empty", "upstash"];

const format = (value: number): string => value.toFixed(1);

export const bench = ({ rounds, progress, starts }: Context): Promise<Outcome> =>
  withScope(async (scope) => {
    const names = (Object.keys(STARTUP_CASES) as StartupCase[]).filter(
      (name) => BASELINES.includes(name) || (starts?.includes(name) ?? true),
    );
    const setup = await buildWorkers(scope, names);
    const workers = setup.workers.map((worker) => ({ ...worker, samples: [] as StartupSample[] }));
    for (let round = 1; round <= rounds; round++) {
      for (const worker of workers) {
        worker.samples.push(await measureStartup(setup, worker));
      }
      progress(round / rounds);
    }
    const emptySamples = workers.find(({ name }) => name === "empty")?.samples ?? [];
    const figures = workers.map(({ name, gzipKib, samples }) => {
      const subtractEmpty = (read: (sample: StartupSample) => number): number[] =>
        samples.map((sample) => read(sample) - median(emptySamples.map(read)));
      const total = summarize(subtractEmpty(({ loadMs, firstRequestMs }) => loadMs + firstRequestMs));
      return {
        name,
        gzipKib,
        loadMs: median(subtractEmpty(({ loadMs }) => loadMs)),
        firstRequestMs: median(subtractEmpty(({ firstRequestMs }) => firstRequestMs)),
        totalMs: total.median,
        spread: total.spread,
        memoryMb: median(subtractEmpty(({ memoryMb }) => memoryMb)),
      };
    });
    const table = tabulate(figures, {
      "": ({ name }) => STARTUP_CASES[name],
      "KiB gzipped": ({ gzipKib }) => format(gzipKib),
      load: ({ loadMs }) => format(loadMs),
      "first request": ({ firstRequestMs }) => format(firstRequestMs),
      both: ({ totalMs }) => format(totalMs),
      rounds: ({ spread }) => range(spread, format),
      MB: ({ memoryMb }) => format(memoryMb),
    });
    /** Shows the noise of a ratio. */
    const formatRounds = (figure: keyof StartupSample, name: StartupCase, base: StartupCase): string => {
      const empty = median(emptySamples.map((sample) => sample[figure]));
      const read = (wanted: StartupCase, round: number): number =>
        (workers.find((worker) => worker.name === wanted)?.samples[round]?.[figure] ?? Number.NaN) - empty;
      const ratios = summarize(emptySamples.map((_, round) => read(name, round) / read(base, round)));
      return `by round: ${range(ratios.spread, fixed)}, median ${fixed(ratios.median)}`;
    };
    /** @param base the Worker whose figure divides that of `name` */
    const createGoal = (
      text: string,
      figure: "totalMs" | "firstRequestMs",
      most: number,
      name: StartupCase,
      base: StartupCase,
    ): readonly Goal[] => {
      const read = (wanted: StartupCase) => figures.find((row) => row.name === wanted)?.[figure];
      const [value, divisor] = [read(name), read(base)];
      if (value === undefined || divisor === undefined) {
        return [];
      }
      const hasRounds = figure === "firstRequestMs";
      return [
        atMost(hasRounds ? `${text} (${formatRounds(figure, name, base)})` : text, value / divisor, most),
      ];
    };
    const heading = `A new isolate in workerd: ms of CPU time and MB of memory beyond an empty Worker, medians of ${rounds} rounds`;
    return createOutcome([heading, table], { workers: figures }, [
      ...createGoal(
        "a cold start takes at most 1.05 times as long as in version 0.12.0",
        "totalMs",
        1.05,
        "init",
        "init-previous",
      ),
      ...createGoal("so does one under an exact rule", "totalMs", 1.05, "init-exact", "init-exact-previous"),
      ...createGoal(
        "a full hub at most doubles the first request's time",
        "firstRequestMs",
        2,
        "init-full-hub",
        "init",
      ),
      ...createGoal("so does a rule that sheds load", "firstRequestMs", 2, "init-shedding", "init"),
    ]);
  });
