/**
 * Moves work from an isolate's first request to its startup. Startup may take a second of CPU time, whereas a request
 * on the Free plan has 10 ms.
 *
 * Much of that work is V8 compiling each function on its first call. So besides parsing the rules, this module sends a
 * sample request through a limiter that it then discards. Nothing here performs I/O, logs, or calls the application.
 */
import type { Env } from "../../platform/env.ts";
import { runSampleExchange } from "../../shared/isolate/sample-exchange.ts";
import { SECRET_WORDS } from "../../shared/keys/key.ts";
import { decodeFeed } from "../../shared/protocol/announcements.ts";
import { parseRules } from "../../shared/rules/rule.ts";
import { parseTarget } from "../http/request-attributes.ts";
import { RequestContext } from "../http/request-context.ts";
import { buildConfig, type ConfigLoader } from "./config.ts";
import { Limiter } from "./limiter.ts";
import { isStarting, loadPlatform } from "./platform.ts";

/** Its first request is decided locally, and is too far below the threshold to be reported. */
const SAMPLE_RULE = {
  name: "sample",
  match: { path: "/sample/*" },
  limit: 1_000_000,
  window: "1m",
  spread: "off",
};

/** MessagePack for `[3, { a: [] }]`. */
const SAMPLE_FRAME = new Uint8Array([0x92, 3, 0x81, 0xa1, 0x61, 0x90]);

class SampleLimiter extends Limiter {
  override keepHubConnected(): void {}
  override flushOutbox(): void {}
}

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
  const context = new RequestContext(
    request,
    env,
    { ...config, ok: true, limiter, skippedRules: [], parts },
    { waitUntil() {} },
  );
  await context.enter(parseTarget(request));
  await context.runHandler(() => new Response());
  decodeFeed(SAMPLE_FRAME);
}
