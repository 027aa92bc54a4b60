/** Cleans up a measurement's processes, connections and folders, whether it succeeds, fails or is interrupted. */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { stoppable } from "../../simulation/tools/stop.ts";
import { ClusterError } from "../cluster/error.ts";

export interface Scope {
  /** Aborted on Ctrl-C. */
  readonly signal: AbortSignal;
  /** Stops `resource` when the scope ends. Resources are stopped in reverse order. */
  keep<T extends { stop(): unknown }>(resource: T): T;
  /** Creates a temporary folder. */
  folder(): Promise<string>;
}

export const withScope = <T>(work: (scope: Scope) => Promise<T>): Promise<T> =>
  stoppable(async (signal) => {
    await using stack = new AsyncDisposableStack();
    return await work({
      signal,
      keep: (resource) => stack.adopt(resource, async () => void (await resource.stop())),
      folder: async () =>
        stack.adopt(await mkdtemp(join(tmpdir(), "onecount-bench-")), (folder) =>
          rm(folder, { recursive: true, force: true }),
        ),
    });
  }, ClusterError);
