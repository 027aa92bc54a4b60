/**
 * Moves work from an isolate's first request to its startup. Startup may take a second of CPU time, whereas a request
 * on the Free plan has 10 ms.
 *
 * Much of that work is V8 compiling each function on its first call. So besides parsing the rules, this module sends a
 * sample request through a limiter that it then discards. Nothing here performs I/O, logs, or calls the application.
 */

import type { Env } from "../../platform/env.ts";
import { FOREVER } from "../../shared/forever.ts";
import { runSampleExchange } from "../../shared/isolate/sample-exchange.ts";
import { SECRET_WORDS } from "../../shared/keys/key.ts";
import { decodeFeed } from "../../shared/protocol/announcements.ts";
import { parseRules } from "../../shared/rules/rule.ts";
import { type EpochMs, NEVER } from "../../shared/time.ts";
import { Middleware, type MiddlewareCallbacks } from "../http/middleware/middleware.ts";
import { RequestContext } from "../http/request-context.ts";
import { buildConfig, type ConfigLoader } from "./config.ts";
import { Limiter } from "./limiter.ts";
import { shareBudget } from "./owners/call-budget.ts";
import type { WaitUntilContext } from "./owners/wait-until.ts";
import { isStarting, loadPlatform } from "./platform.ts";

/** Its first request is decided locally, and is too far below the threshold to be reported. */
const SAMPLE_RULE = {
  name: "sample",
  match: { path: "/sample/*" },
  limit: 1_000_000,
  window: "1m",
  spread: "off",
};

/** MessagePack for a hub's empty frame. The encoder is not used, because most first requests do not need it. */
const SAMPLE_FRAME = `\x92\x03\x84\xa4feed\xd9\x24${"0".repeat(36)}\xa5after\0\xa4upTo\0\xa4news\x90`;

/** Runs up to the point at which it would connect. The isolate's location must come from a real request. */
class SampleLimiter extends Limiter {
  override keepHubConnected(_: Request | undefined, now: EpochMs, ctx: WaitUntilContext): void {
    shareBudget(ctx, { calls: 0, exhaustedUntil: FOREVER });
    super.keepHubConnected(undefined, now, ctx);
  }
}

const NO_CALLBACKS: MiddlewareCallbacks<Env, undefined> = {
  buildArgs: () => undefined,
  getAppCallbacks: () => ({ readsQuotas: true, hasOwnCost: () => false, costAfter: () => undefined }),
  getOverrides: () => ({}),
  invokeOnDenied: () => undefined,
};

let hasStarted = false;

/** Call it at module scope. Only the first limiter is prepared. The others then find most code compiled. */
export function warmUp(loader: ConfigLoader): void {
  if (hasStarted) return;
  hasStarted = true;
  // If anything fails, the first request does the work and reports the problem.
  prepare(loader).catch(() => undefined);
}

async function prepare(loader: ConfigLoader): Promise<void> {
  const { ambient } = await loadPlatform();
  // After startup, the work would count against some request.
  if (ambient === undefined || !isStarting()) return;
  loader.prepare(ambient.env as Env);
  await decideSampleRequest();
  // Under other rules, an isolate's first request rarely waits for an owner.
  if (loader.preparedRules.some(({ threshold }) => threshold === 1)) runSampleExchange();
}

async function decideSampleRequest(): Promise<void> {
  const env = { HEADERS: "near" } as Env;
  // Without rules this builds no limiter, which would need random numbers. Those are not available during startup.
  const config = await buildConfig(env, {}, { ok: true, rules: [] });
  const zeros = new Uint32Array(SECRET_WORDS);
  const { rules } = parseRules([SAMPLE_RULE]);
  const parts = { env, secrets: { keys: zeros, sample: zeros }, plugins: { builtIn: [] } };
  const limiter = new SampleLimiter(env, rules, parts.secrets, parts.plugins, { sets: 1 }, zeros);
  const request = new Request("https://sample.invalid/sample/1", {
    headers: { "CF-Connecting-IP": "192.0.2.1" },
  });
  const middleware = new Middleware({
    getLoader: () => ({ for: () => ({ ...config, ok: true, limiter, skippedRules: [], parts }) }),
    callbacks: NO_CALLBACKS,
    serve: undefined,
  });
  const context = await middleware.enter(request, env, {} as ExecutionContext, undefined);
  if (context instanceof RequestContext) await context.runHandler(() => new Response());
  const frame = decodeFeed(Uint8Array.from(SAMPLE_FRAME, (character) => character.charCodeAt(0)));
  if (frame.ok) limiter.clients.onFrame(frame.value, NEVER);
}
