/**
 * Starts iterations in an open model: each starts on schedule, however slow the responses are. If no virtual user is
 * free at that time, the iteration is dropped.
 */
import { until } from "../../tools/until.ts";

export interface Load {
  /** The start times in ms, in ascending order. */
  readonly arrivals: Iterable<number>;
  /** The most iterations that can run at once. */
  readonly vus: number;
  /** How long iterations may continue after the last one has started. */
  readonly graceMs: number;
}

export interface Outcome {
  readonly dropped: number;
  /** The iterations that were still running after the grace period. */
  readonly interrupted: number;
}

/** If an iteration rejects, the run stops and rejects too. */
export async function runLoad(
  { arrivals, vus, graceMs }: Load,
  iterate: (iteration: number) => Promise<void>,
  signal: AbortSignal,
): Promise<Outcome> {
  const running = new Set<Promise<unknown>>();
  const failures: unknown[] = [];
  const start = performance.now();
  let [started, dropped] = [0, 0];
  for (const at of arrivals) {
    await until(start + at, signal);
    if (signal.aborted || failures.length > 0) {
      break;
    }
    if (running.size >= vus) {
      dropped += 1;
      continue;
    }
    const iteration = iterate(started)
      .catch((error: unknown) => failures.push(error))
      .finally(() => running.delete(iteration));
    running.add(iteration);
    started += 1;
  }
  const done = new AbortController();
  const grace = until(performance.now() + graceMs, AbortSignal.any([done.signal, signal]));
  await Promise.race([Promise.all(running), grace]);
  done.abort();
  if (failures.length > 0) {
    throw failures[0];
  }
  return { dropped, interrupted: running.size };
}
