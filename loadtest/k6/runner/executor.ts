/**
 * Starts iterations. The load is open: an iteration starts at its time however slow the answers are, and when no VU is free
 * then, it is dropped and never made up for.
 */
import { until } from "../../tools/until.ts";

export interface Load {
  /** Ms from the start, ascending. */
  readonly arrivals: Iterable<number>;
  /** So many iterations can run at once. */
  readonly vus: number;
  /** How long iterations may go on after the last start. */
  readonly graceMs: number;
}

export interface Outcome {
  readonly dropped: number;
  /** Still running when the grace was over. */
  readonly interrupted: number;
}

/** When an iteration rejects, the run ends and rejects as well. */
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
    if (signal.aborted || failures.length > 0) break;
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
  if (failures.length > 0) throw failures[0];
  return { dropped, interrupted: running.size };
}
