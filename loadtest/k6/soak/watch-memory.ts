import type { Cluster } from "../../cluster/cluster.ts";
import { ClusterError } from "../../cluster/error.ts";
import { Heaps } from "../../cluster/heap.ts";
import { until } from "../../tools/until.ts";
import type { MemorySample } from "./memory.ts";
import { readResidentBytes } from "./utilization.ts";

/** Each reading forces garbage collections, which pause the cluster for a few hundred ms. */
const READ_EVERY_MS = 5_000;

/**
 * Reads the isolates' memory until `work` is done. Returns its result, and the readings.
 * @param startMs the delay before the first reading
 */
export async function watchMemory<T>(
  cluster: Cluster,
  startMs: number,
  work: () => Promise<T>,
): Promise<{ readonly result: T; readonly samples: readonly MemorySample[] }> {
  if (cluster.inspectorUrl === undefined) {
    throw new ClusterError("this cluster has no inspector, so its memory cannot be read");
  }
  const heaps = await Heaps.open(cluster.inspectorUrl);
  const done = new AbortController();
  const samples: MemorySample[] = [];
  const startedAt = performance.now() + startMs;
  const read = async (): Promise<void> => {
    for (;;) {
      await until(startedAt + READ_EVERY_MS * samples.length, done.signal);
      if (done.signal.aborted) {
        return;
      }
      const atMs = performance.now() - startedAt;
      samples.push({ atMs, heaps: await heaps.read(), resident: readResidentBytes(cluster.workerdPid) });
    }
  };
  try {
    // A failed reading ends the run, because the test would be meaningless without it.
    const reading = read();
    const result = await Promise.race([work(), reading.then(() => new Promise<never>(() => undefined))]);
    done.abort();
    await reading;
    return { result, samples };
  } finally {
    done.abort();
    heaps.close();
  }
}
