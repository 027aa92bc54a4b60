/** A worker thread of the simulator. It runs jobs of one kind, one after another. */
import { parentPort, workerData } from "node:worker_threads";
import { runBatch } from "./batch.ts";
import { runPlanet } from "./planet.ts";
import { runThin } from "./thin.ts";

export const JOBS = { planet: runPlanet, thin: runThin, trials: runBatch } as const;

/** A thread sends its progress, or the result of its job. */
export type ThreadMessage<Result> = { readonly share: number } | { readonly result: Result };

const run = JOBS[workerData as keyof typeof JOBS] as (job: unknown, send: (share: number) => void) => unknown;

parentPort?.on("message", (job: unknown) => {
  const send = (message: ThreadMessage<unknown>): void => parentPort?.postMessage(message);
  send({ result: run(job, (share) => send({ share })) });
});
