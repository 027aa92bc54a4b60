/**
 * The demo's last step, which shows how the two collectors of usage records repair each other. It reads each one's
 * storage, because a usage report would already repair the difference.
 */
import type { Cluster } from "./cluster.ts";
import type { ExampleRequest, StoredUsage } from "./cluster-info.ts";

/** Isolates deliver their usage every 10 seconds. */
const POLLS_MAX = 120;
const POLL_MS = 500;

export interface CollectorStep {
  readonly rule: ExampleRequest;
  /** Requests a usage report from the HTTP API. */
  fetchReport(): Promise<unknown>;
}

export const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

/** Returns the step's result. Rejects with a message for the user. */
export async function compareCollectors(
  cluster: Cluster,
  { rule: { rule, path, method }, fetchReport }: CollectorStep,
  ip: string,
): Promise<string> {
  const waitFor = async (
    prepare: () => Promise<unknown>,
    isReached: (stored: StoredUsage) => boolean,
  ): Promise<StoredUsage> => {
    for (let poll = 0; poll < POLLS_MAX; poll += 1) {
      await prepare();
      const stored = await cluster.fetchStoredUsage(rule);
      if (isReached(stored)) {
        return stored;
      }
      await sleep(POLL_MS);
    }
    throw new Error("The usage has not reached the collectors. Restore all links, and start the demo again.");
  };

  let whileStopped: StoredUsage;
  await cluster.fault({ stopCollector: "b", rule });
  try {
    const before = await cluster.fetchStoredUsage(rule);
    const results = await Promise.all(
      cluster.info.pops.map(({ name: pop }) => cluster.send({ pop, ip, path, method })),
    );
    const expected = results.reduce((sum, { sent }) => sum + sent, before.a);
    whileStopped = await waitFor(
      () => cluster.wake(),
      ({ a }) => a >= expected,
    );
  } finally {
    await cluster.fault({ heal: true });
  }

  const repaired = await waitFor(fetchReport, ({ a, b }) => a === b);
  return `While B was stopped, A had stored ${whileStopped.a} requests, and B ${whileStopped.b}. After the restart and a report, A has ${repaired.a}, and B has ${repaired.b}.`;
}
