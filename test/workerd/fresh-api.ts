/** The service binding and the HTTP client: two ways to call the limiter with a rule name and a key. */

import { createExecutionContext } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { vi } from "vitest";
import { RateLimiterClient } from "../../client/index.ts";
import type { Env } from "../../platform/env.ts";
import { deployedConfig } from "../../presets/deployed-config.ts";
import { PRESET_PLUGINS } from "../../presets/plugins.ts";
import { RateLimiter } from "../../presets/service-binding.ts";
import { buildConfig } from "../../worker/engine/config/config.ts";
import type { FreshWorker } from "./fresh-worker.ts";

/** Creates the service binding with a new isolate's state and the given bindings. */
export async function freshBinding(overrides: object): Promise<RateLimiter> {
  const bindings = { ...env, ...overrides } as unknown as Env;
  vi.spyOn(deployedConfig, "for").mockReturnValue(await buildConfig(bindings, { plugins: PRESET_PLUGINS }));
  return new RateLimiter(createExecutionContext(), bindings);
}

/** Creates a client that calls this Worker's HTTP API. */
export function createApiClient(worker: FreshWorker, token: string): RateLimiterClient {
  const fetch = (url: string, init: object) => worker.fetch(url.slice(new URL(url).origin.length), init);
  return new RateLimiterClient({ url: "http://localhost/_onecount", token, timeoutMs: 10_000, fetch });
}
