/** Runs the limiter in Node, with the real `KeyOwner` class on in-memory storage. */
import type { WorkersModule } from "../../platform/workers.ts";
import { KeyOwner } from "../../presets/objects.ts";
import { warnMisplacedOnce } from "../../worker/engine/warnings/misplaced.ts";
import { installHooks } from "../hooks.ts";
import { getBuiltinModule, getProcess } from "./builtins.ts";
import { createMemoryNamespace } from "./namespace.ts";

const IN_MEMORY_WARNING =
  "this is not Cloudflare Workers, so the counters are in the memory of this process, and no other process shares them. " +
  'That is meant for tests and development. In a test, import "onecount/testing" to reset the counters';

export function startRuntime(): WorkersModule {
  addMissingGlobals();
  const hooks = installHooks();
  hooks.createObjects = (env) => createMemoryNamespace(KeyOwner, env);
  if (!hooks.isInTest) {
    warnMisplacedOnce(hooks, IN_MEMORY_WARNING);
  }
  // In Node, background work needs nothing to keep it running.
  return { env: getProcess()?.env ?? {}, waitUntil: (work) => void work.catch(console.error) };
}

/** Adds the two extensions of workerd that the limiter uses outside its Durable Objects. */
function addMissingGlobals(): void {
  (globalThis as { FixedLengthStream?: unknown }).FixedLengthStream ??= class extends TransformStream {
    constructor(_length: number) {
      super();
    }
  };
  crypto.subtle.timingSafeEqual ??= (a, b) =>
    getBuiltinModule<Pick<SubtleCrypto, "timingSafeEqual">>("node:crypto")?.timingSafeEqual(a, b) === true;
}
