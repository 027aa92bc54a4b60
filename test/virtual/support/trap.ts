/** A site whose path `/trap` bans its caller on the whole site for a day. */
import type { RateLimiterClient } from "../../../client/index.ts";
import {
  type DefaultWorker,
  type Deployment,
  deploy,
  type Isolate,
  type Scope,
  type Version,
} from "./deployment.ts";
import { ADMIN_TOKEN, createApiClient } from "./requests.ts";

export const getAddress = (index: number): string => `11.${index >> 16}.${(index >> 8) & 255}.${index & 255}`;

function createWorker({ createLimiter, load, rules }: Scope): DefaultWorker {
  const limiter = createLimiter({ rules, plugins: [load("api").api] });
  const { fetch } = limiter.protect(async (request: Request) => {
    if (!request.url.endsWith("/trap")) {
      return new Response("ok");
    }
    await limiter.block("*", request, "1d");
    return new Response(null, { status: 403 });
  });
  return { limiter, fetch } as DefaultWorker;
}

export const deployTrap = (options: Version<DefaultWorker> = {}): Promise<Deployment> =>
  deploy({
    worker: createWorker,
    rules: { api: { match: { path: "/api/*" }, limit: 100, window: "1m" } },
    env: { ADMIN_TOKEN },
    ...options,
  });

/** Returns the statuses of one request from each client, in turn. */
export async function visit(
  isolate: Isolate,
  path: string,
  ...clients: readonly number[]
): Promise<number[]> {
  const statuses: number[] = [];
  for (const client of clients) {
    statuses.push((await isolate.fetch(path, { ip: getAddress(client) })).status);
  }
  return statuses;
}

export const range = (start: number, length: number): number[] =>
  Array.from({ length }, (_, index) => start + index);

export const importBans = (
  isolate: Isolate,
  clients: readonly number[],
  getEnd: (index: number) => number | "forever" = () => "forever",
): ReturnType<RateLimiterClient["importEntries"]> =>
  createApiClient(isolate).importEntries({
    blocks: clients.map((client, index) => ({ rule: "*", key: getAddress(client), until: getEnd(index) })),
  });
