/** The processes, connections and folders of a measurement end with it, however it ends. */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { stoppable } from "../tools/stop.ts";

export interface Scope {
  /** Aborted on Ctrl-C. */
  readonly signal: AbortSignal;
  /** Stops `thing` at the end of the scope, before those that were kept earlier. */
  keep<T extends { stop(): unknown }>(thing: T): T;
  /** Makes an empty folder. */
  folder(): Promise<string>;
}

export const scoped = <T>(work: (scope: Scope) => Promise<T>): Promise<T> =>
  stoppable(async (signal) => {
    await using stack = new AsyncDisposableStack();
    return await work({
      signal,
      keep: (thing) => stack.adopt(thing, async () => void (await thing.stop())),
      folder: async () =>
        stack.adopt(await mkdtemp(join(tmpdir(), "onecount-bench-")), (folder) =>
          rm(folder, { recursive: true, force: true }),
        ),
    });
  });
