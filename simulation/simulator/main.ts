/** `npm run simulate`: runs the production core in virtual time, injects faults, and checks invariants. */

import { formatNumber } from "../../cli/terminal/columns.ts";
import { withProgress } from "../../cli/terminal/progress.ts";
import { runCli } from "../../cli/terminal/run.ts";
import { formatPlanet, isPlanetValid } from "./format-planet.ts";
import { formatTrials, toTrialsJson } from "./format-trials.ts";
import {
  type PlanetInvocation,
  readOptions,
  type ThinInvocation,
  type TranscriptInvocation,
  type TrialsInvocation,
} from "./options.ts";
import type { PlanetReport } from "./planet.ts";
import { storeWorld } from "./stored-world.ts";
import type { ThinReport } from "./thin.ts";
import { formatThin, isThinValid, listThinJobs, summarizeThin } from "./thin-report.ts";
import { runOnThreads } from "./threads.ts";
import { runTrial } from "./trial.ts";
import { runTrials } from "./trials.ts";

void runCli(() => {
  const invocation = readOptions();
  if (invocation.kind === "planet") {
    return planet(invocation);
  }
  if (invocation.kind === "thin") {
    return thin(invocation);
  }
  if (invocation.kind === "trials") {
    return trials(invocation);
  }
  return invocation.kind === "store" ? print(`${storeWorld(invocation)}\n`, true) : transcript(invocation);
});

/** Prints a run's result. Returns the exit code. */
function print(text: string, holds: boolean): number {
  process.stdout.write(text);
  return holds ? 0 : 1;
}

const toJson = (value: unknown): string => `${JSON.stringify(value, null, 2)}\n`;

async function trials({ json, more, ...invocation }: TrialsInvocation): Promise<number> {
  const report = await withProgress(
    (done) => `${done} of ${invocation.seeds} trials`,
    (progress) => runTrials(invocation, progress),
  );
  const text = json ? toJson(toTrialsJson(report, more)) : formatTrials(report, more);
  return print(text, report.violations.length === 0);
}

async function planet({ kind: _, json, ...size }: PlanetInvocation): Promise<number> {
  const reports: PlanetReport[] = [];
  await withProgress(
    (share) => `${Math.floor(100 * share)} % of ${formatNumber(size.requests)} requests`,
    (progress) => runOnThreads("planet", [size], 1, (report) => reports.push(report), progress),
  );
  const [report] = reports as [PlanetReport];
  return print(json ? toJson(report) : formatPlanet(report), isPlanetValid(report));
}

async function thin({ json, clients, places, isolatesPerPlace }: ThinInvocation): Promise<number> {
  const reports: ThinReport[] = [];
  await withProgress(
    (done) => `${formatNumber(done)} clients`,
    (progress) =>
      runOnThreads(
        "thin",
        listThinJobs({ places, isolatesPerPlace }, clients),
        Number.POSITIVE_INFINITY,
        (report) => {
          reports.push(report);
          progress(reports.reduce((sum, { runs }) => sum + runs.length, 0));
        },
      ),
  );
  const figures = summarizeThin(reports);
  return print(json ? toJson(figures) : formatThin(figures), isThinValid(figures));
}

function transcript(invocation: TranscriptInvocation): number {
  const line = (text: string): boolean => process.stdout.write(`${text}\n`);
  const { plan, violation } = runTrial({ ...invocation, print: line });
  line("");
  for (const rule of plan.rules) {
    line(`rule ${JSON.stringify(rule)}`);
  }
  line(`faults ${[...plan.faults].join(", ") || "none"}`);
  return print(
    violation === undefined ? "No violation.\n" : `${violation.checker}: ${violation.text}\n`,
    violation === undefined,
  );
}
