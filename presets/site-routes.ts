/** Takes the place of site.ts in a framework's build. It has the same exports, but no engine and no plug-in's code. */
import type { BuiltInPlugin } from "../worker/engine/hooks/plugin.ts";

export { LimiterError } from "../worker/library/error.ts";
export { toHeaders, toResponse } from "../worker/library/to-response.ts";
export { createRouteLimiter as createLimiter } from "./site/route-limiter.ts";

export const accuracy: BuiltInPlugin = { kind: "built-in", name: "accuracy" };
export const api: BuiltInPlugin = { kind: "built-in", name: "api" };
export const dashboard: BuiltInPlugin = { kind: "built-in", name: "dashboard" };
export const metrics: BuiltInPlugin = { kind: "built-in", name: "metrics" };
export const usage: BuiltInPlugin = { kind: "built-in", name: "usage" };
