/**
 * `npm run faults`: runs the packed package on several workerd processes under seeded faults, and checks what the
 * clients saw against the published guarantees. Everything listens on 127.0.0.1.
 *
 * `plan.ts` draws the faults, `run.ts` carries out one run, and `cli/probe/checker.ts` judges it.
 */
import { setMaxListeners } from "node:events";
import type { History } from "../../cli/probe/history.ts";
import { fail, parseOptions, runCli } from "../../cli/terminal/run.ts";
import { parseIntegerOption } from "../../cli/terminal/values.ts";
import { type Scope, withScope } from "../bench/scope.ts";
import { PREVIOUS_RELEASE, releasedSource } from "../tools/released.ts";
import { findSeaweed, NO_SEAWEED, startBucket } from "./bucket.ts";
import { buildPlantedBug, PLANTED_BUGS } from "./mutants.ts";
import { drawPlan, type Plan } from "./plan.ts";
import { formatRun, summarize } from "./report.ts";
import { type RunResult, runPlan, type Setup } from "./run.ts";
import { buildWorker } from "./worker.ts";

const HELP = `npm run faults -- [--seeds N] [--from SEED] [--jobs N] [--mutants]

Runs the packed package on three or four workerd processes, and kills, pauses, restarts, upgrades, delays and partitions
them. Then checks what the clients saw. A run takes about a minute, and needs SeaweedFS's \`weed\` on the PATH.

  --seeds N    The number of runs (default: 8, which covers every kind of fault)
  --from SEED  The first seed (default: 0)
  --jobs N     How many runs go at the same time (default: 2)
  --mutants    Plant bugs in the product instead, and run at most --seeds runs until the checker has found each
  --help       Show this help

Exit code: 1 if a run has a violation, or if a planted bug is not found.`;

/** Runs the plans, `jobs` at a time. Starts no further run once `onResult` has returned true. */
async function runPlans(
  plans: readonly Plan[],
  jobs: number,
  setup: Setup,
  onResult: (plan: Plan, result: RunResult) => boolean,
): Promise<void> {
  const waiting = [...plans];
  const work = async (): Promise<void> => {
    try {
      for (let plan = waiting.shift(); plan !== undefined; plan = waiting.shift()) {
        if (onResult(plan, await runPlan(plan, setup))) {
          return;
        }
      }
    } finally {
      waiting.length = 0;
    }
  };
  // All runs must have stopped their processes before the bucket goes away.
  const ended = await Promise.allSettled(Array.from({ length: jobs }, work));
  for (const result of ended) {
    if (result.status === "rejected") {
      throw result.reason;
    }
  }
}

async function checkProduct(scope: Scope, plans: readonly Plan[], jobs: number): Promise<number> {
  const current = await buildWorker(scope);
  const previous = plans.some(({ faults }) => faults[0]?.kind === "upgrade")
    ? await buildWorker(
        scope,
        releasedSource(PREVIOUS_RELEASE) ??
          fail(`an upgrade needs commit ${PREVIOUS_RELEASE} in the Git history`),
      )
    : current;
  const histories: History[] = [];
  let failed = 0;
  await runPlans(plans, jobs, { bucketPort: await startBucket(scope), current, previous }, (plan, result) => {
    console.log(formatRun(plan, result));
    histories.push(result.history);
    if (result.violations.length > 0) {
      failed += 1;
    }
    return false;
  });
  console.log(`${histories.length} runs, ${failed} with a violation; ${summarize(histories)}`);
  return failed === 0 ? 0 : 1;
}

/** Two of the bugs show only when an owner's process dies, so each run kills all processes once. */
const killAll = (plan: Plan): Plan => ({
  ...plan,
  faults: plan.faults
    .slice(0, 1)
    .map((fault) => ({ ...fault, kind: "kill", afterMs: 9_000, members: [...Array(plan.size).keys()] })),
});

async function findPlantedBugs(scope: Scope, plans: readonly Plan[], jobs: number): Promise<number> {
  const bucketPort = await startBucket(scope);
  let missed = 0;
  for (const bug of PLANTED_BUGS) {
    const program = await buildPlantedBug(scope, bug);
    let finding: string | undefined;
    await runPlans(
      plans.map(killAll),
      jobs,
      { bucketPort, current: program, previous: program },
      ({ seed }, { violations }) => {
        const found = violations.find(({ check }) => check === bug.check);
        finding ??= found && `seed ${seed}, "${found.client.name}": ${found.description}`;
        return finding !== undefined;
      },
    );
    console.log(finding === undefined ? `MISSED: ${bug.name}` : `found: ${bug.name} (${finding})`);
    if (finding === undefined) {
      missed += 1;
    }
  }
  return missed === 0 ? 0 : 1;
}

await runCli(() => {
  const spec = {
    seeds: { type: "string" },
    from: { type: "string" },
    jobs: { type: "string" },
    mutants: { type: "boolean" },
  } as const;
  const { values } = parseOptions(spec, HELP);
  const seeds = parseIntegerOption("--seeds", values.seeds ?? "8", 1, 10_000);
  const from = parseIntegerOption("--from", values.from ?? "0", 0, 2 ** 31);
  const jobs = parseIntegerOption("--jobs", values.jobs ?? "2", 1, 16);
  // Each run listens for Ctrl-C.
  setMaxListeners(jobs + 10, process);
  const plans = Array.from({ length: seeds }, (_, index) => drawPlan(from + index));
  if (findSeaweed() === undefined) {
    fail(NO_SEAWEED);
  }
  return withScope((scope) => (values.mutants ? findPlantedBugs : checkProduct)(scope, plans, jobs));
});
// All processes and folders are gone. A socket that was reset at a bad moment must not keep Node from exiting.
process.exit();
