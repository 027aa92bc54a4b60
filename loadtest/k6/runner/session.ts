/** The state of the current run, which the replacements for k6's modules share. */
import { AsyncLocalStorage } from "node:async_hooks";
import { Registry } from "./metrics.ts";

/** A process runs only one script, so the metrics are global. */
export const registry = new Registry();

for (const name of ["http_reqs", "iterations", "dropped_iterations"]) {
  registry.declare(name, "counter");
}
for (const name of ["http_req_failed", "checks"]) {
  registry.declare(name, "rate");
}
for (const name of ["http_req_duration", "iteration_duration"]) {
  registry.declare(name, "trend");
}

/** The checks by name, in the order of their first use. */
export const checks = new Map<string, { passes: number; fails: number }>();

/** Clears the measurements for another run, and keeps the declared metrics. */
export function clearSession(): void {
  registry.clear();
  checks.clear();
}

/** The number of the iteration that is running. */
export const iterations = new AsyncLocalStorage<number>();
