/**
 * Takes the place of platform/workers.ts in Node.
 *
 * Frameworks such as Next.js bundle for Node, and deploy the result as a Worker. So this file checks where it
 * really runs, and never uses the in-memory runtime in workerd. Otherwise each isolate would count alone.
 */
import type * as Workers from "cloudflare:workers";
import type { WorkersModule } from "../../platform/workers.ts";
import { isWorkerd } from "../native.ts";
import { getBuiltinModule } from "./builtins.ts";

/** Bundlers for Node reject or rewrite an import of this module. */
const workers = getBuiltinModule<typeof Workers>("cloudflare:workers");

class Entrypoint {
  readonly ctx: unknown;
  readonly env: unknown;

  constructor(ctx: unknown, env: unknown) {
    this.ctx = ctx;
    this.env = env;
  }
}

export const DurableObject: unknown = workers?.DurableObject ?? Entrypoint;
export const WorkerEntrypoint: unknown = workers?.WorkerEntrypoint ?? Entrypoint;
export const RpcStub: unknown = workers?.RpcStub;
export const exports: object | undefined = workers?.exports;
export const getNativeWorkers = (): WorkersModule | undefined => workers;
export const getHotContext = (): undefined => undefined;

export async function loadWorkers(): Promise<WorkersModule | undefined> {
  if (workers !== undefined || isWorkerd) {
    return workers;
  }
  // The import is dynamic because the runtime needs the classes that extend those above.
  const { startRuntime } = await import("./runtime.ts");
  return startRuntime();
}
