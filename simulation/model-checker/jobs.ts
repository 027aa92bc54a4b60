/** Runs the model checker on all cores. Each thread takes the next job until none is left. */
import { once } from "node:events";
import { availableParallelism } from "node:os";
import { isMainThread, parentPort, Worker } from "node:worker_threads";
import { type Counterexample, findCounterexample, shrink } from "./counterexample.ts";
import { explore } from "./explore.ts";
import { load, type SourceEdit } from "./load.ts";
import type { ModelWorld } from "./model-world.ts";
import type { Script, WorldSpec } from "./scripts.ts";

/** A thread keeps all states of its script, which takes a few hundred MB. */
const THREADS_MAX = 8;

export interface ScriptJob {
  readonly world: WorldSpec;
  readonly script: Script;
  /** The job's deadline, as Unix time in milliseconds. */
  readonly until: number;
}

export interface ScriptResult {
  readonly orders: bigint;
  readonly steps: number;
  readonly isComplete: boolean;
  readonly counterexample: Counterexample | undefined;
  /** CPU time. */
  readonly seconds: number;
}

export interface MutantJob {
  readonly edits: readonly SourceEdit[];
  readonly worlds: readonly WorldSpec[];
}

let loaded: Promise<typeof ModelWorld> | undefined;

const JOBS = {
  async script({ world, script, until }: ScriptJob): Promise<ScriptResult> {
    loaded ??= load();
    const World = await loaded;
    const before = process.threadCpuUsage();
    const { violating: order, ...searched } = explore(World, script, { isTimeUp: () => Date.now() > until });
    const { user, system } = process.threadCpuUsage(before);
    return {
      ...searched,
      seconds: (user + system) / 1e6,
      counterexample: order && shrink(World, world, { script, order }),
    };
  },
  planted: async ({ edits, worlds }: MutantJob): Promise<Counterexample | undefined> =>
    findCounterexample(await load(edits), worlds),
};

type Jobs = typeof JOBS;

/** @param jobs is advanced only when a thread is free */
export async function runJobs<Name extends keyof Jobs, Job extends Parameters<Jobs[Name]>[0]>(
  name: Name,
  jobs: Iterator<Job>,
  done: (job: Job, result: Awaited<ReturnType<Jobs[Name]>>) => void,
): Promise<void> {
  const thread = async (): Promise<void> => {
    const worker = new Worker(new URL(import.meta.url));
    try {
      for (let next = jobs.next(); next.done !== true; next = jobs.next()) {
        worker.postMessage([name, next.value]);
        done(next.value, (await once(worker, "message"))[0]);
      }
    } finally {
      await worker.terminate();
    }
  };
  await Promise.all(Array.from({ length: Math.min(THREADS_MAX, availableParallelism()) }, thread));
}

if (!isMainThread) {
  parentPort?.on("message", async ([name, job]: [keyof Jobs, never]) =>
    parentPort?.postMessage(await JOBS[name](job)),
  );
}
