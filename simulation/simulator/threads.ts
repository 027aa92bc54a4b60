/** Runs jobs on worker threads. A simulation never yields, and the main thread has to be free to show progress. */
import { availableParallelism } from "node:os";
import { Worker } from "node:worker_threads";
import type { JOBS, ThreadMessage } from "./thread.ts";

type Jobs = typeof JOBS;
type Job<Name extends keyof Jobs> = Parameters<Jobs[Name]>[0];
type JobResult<Name extends keyof Jobs> = ReturnType<Jobs[Name]>;

/**
 * Runs all jobs on a pool of threads.
 * @param most the maximum number of threads. The number of cores also limits it.
 * @param progress receives the fraction of its job that a thread has done
 */
export async function runOnThreads<Name extends keyof Jobs>(
  name: Name,
  jobs: Iterable<Job<Name>>,
  max: number,
  done: (result: JobResult<Name>) => void,
  progress: (share: number) => void = () => {},
): Promise<void> {
  const left = jobs[Symbol.iterator]();
  const thread = (): Promise<void> =>
    new Promise((resolve, reject) => {
      const worker = new Worker(new URL("./thread.ts", import.meta.url), { workerData: name });
      const sendNext = (): void => {
        const next = left.next();
        if (next.done === true) {
          void worker.terminate().then(() => resolve());
        } else {
          worker.postMessage(next.value);
        }
      };
      worker.on("message", (message: ThreadMessage<JobResult<Name>>) => {
        if ("share" in message) {
          progress(message.share);
        } else {
          done(message.result);
          sendNext();
        }
      });
      worker.on("error", reject);
      sendNext();
    });
  await Promise.all(Array.from({ length: Math.min(max, availableParallelism()) }, thread));
}
