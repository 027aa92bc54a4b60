/** The limiters whose latency is measured. */
import { RateLimiterRedis } from "rate-limiter-flexible";
import { DEFAULT_POPS, resolvePops } from "../../simulation/tools/pops.ts";
import { startCluster } from "../cluster/cluster.ts";
import { coreEntrypoint } from "../cluster/config.ts";
import { HOST } from "../cluster/ports.ts";
import { LIMIT, WINDOW_S } from "./addresses.ts";
import { startDelayProxy } from "./delay-proxy.ts";
import { HttpClient } from "./http-client.ts";
import { getDecision } from "./http-response.ts";
import { connectRedis, startRedis } from "./redis-server.ts";
import type { Scope } from "./scope.ts";
import { getEntryPath, serve } from "./servers.ts";

/** The requests at one POP before Onecount contacts the owner. */
export const THRESHOLD = 4;

export interface Sample {
  /** The index of the POP. */
  readonly pop: number;
  /** The response time. */
  readonly ms: number;
  /** Onecount's decision, or "" for other limiters. */
  readonly decision: string;
}

export interface LatencyLimiter {
  /** Sends a request that the limiter counts. */
  limited(pop: number, client: string): Promise<Sample>;
  /** Sends a request that skips the limiter. It is absent if the limiter runs in this process. */
  readonly free?: (pop: number) => Promise<Sample>;
}

async function measure(pop: number, request: () => Promise<string>): Promise<Sample> {
  const started = performance.now();
  const decision = await request();
  return { pop, ms: performance.now() - started, decision };
}

function createHttpLimiter(pops: readonly HttpClient[]): LatencyLimiter {
  const send = (pop: number, path: string, client?: string): Promise<Sample> =>
    measure(pop, async () => {
      const response = await pops[pop]?.get(path, client);
      if (response?.status !== 200) {
        throw new Error(`${path} responded with ${response?.status}`);
      }
      return getDecision(response);
    });
  return { limited: (pop, client) => send(pop, "/limited", client), free: (pop) => send(pop, "/free") };
}

/**
 * Starts the local cluster. @param lease with 0, every request of a claimed client waits, as under the other limiters
 */
export async function startOnecount(scope: Scope, lease: 0 | "auto"): Promise<LatencyLimiter> {
  const limit = { limit: LIMIT, threshold: THRESHOLD, window: `${WINDOW_S}s`, lease, grace: lease };
  const rules = { bench: { match: { path: "/limited" }, ...limit } };
  const { pops } = scope.keep(await startCluster({ rules, signal: scope.signal }));
  return createHttpLimiter(pops.map(({ url }) => scope.keep(new HttpClient(url))));
}

/** Starts a Worker that calls a Durable Object for each request, at the cluster's POPs and distances. */
export async function startNaive(scope: Scope): Promise<LatencyLimiter> {
  const pops = resolvePops(DEFAULT_POPS).map((pop) => ({ ...pop, url: "" }));
  const vars = { CLUSTER: { pops, distance: 1 }, LIMIT, WINDOW_S };
  const core = { entry: getEntryPath("naive"), vars, objects: { LIMITER: "DistantCounter" } };
  const atPops = pops.map((POP) => ({
    ...core,
    vars: { ...vars, POP },
    bindings: [coreEntrypoint("ORIGIN", "Origin", POP)],
  }));
  return createHttpLimiter(
    (await serve(scope, [core, ...atPops], { hasDefaultHeap: true })).clients.slice(1),
  );
}

/** Runs `rate-limiter-flexible` in this process, with the given round trip from each POP to Redis. */
export async function startRedisLimiter(
  scope: Scope,
  program: string,
  tripsMs: readonly number[],
): Promise<LatencyLimiter> {
  const socket = await startRedis(scope, program);
  const pops: RateLimiterRedis[] = [];
  for (const tripMs of tripsMs) {
    const port = await startDelayProxy(scope, socket, tripMs / 2);
    const storeClient = await connectRedis(scope, { host: HOST, port });
    pops.push(new RateLimiterRedis({ storeClient, points: LIMIT, duration: WINDOW_S }));
  }
  return {
    limited: (pop, client) =>
      measure(pop, () => (pops[pop] as RateLimiterRedis).consume(client).then(() => "")),
  };
}
