/** A deployment with one rule and the HTTP API, and ways to observe it. */
import { expect } from "vitest";
import type { RuleDefinition } from "../../../presets/library.ts";
import { epochMs } from "../../../shared/time.ts";
import { sum } from "../../../simulation/tools/statistics.ts";
import type { Limiter } from "../../../worker/engine/limiter.ts";
import {
  type DefaultWorker,
  type Deployment,
  type DeploymentOptions,
  deploy,
  type Isolate,
} from "./deployment.ts";
import type { RequestOptions } from "./isolate.ts";

export const ADMIN_TOKEN = "a-token-that-is-long-enough-for-tests";
export const AS_ADMIN = { headers: { Authorization: `Bearer ${ADMIN_TOKEN}` } };
/** The IP address of a request that names none. */
export const CLIENT_IP = "203.0.113.1";

/** Deploys the rule `api`, which matches all paths, and starts an isolate in London. Its hub is `weur`. */
export async function deployRule<W = DefaultWorker>(
  rule: object,
  options: DeploymentOptions<W> = {},
): Promise<{ site: Deployment<W>; isolate: Isolate<W> }> {
  const api = { match: { path: "/**" }, limit: 5, window: "30d", ...rule } as RuleDefinition;
  const site = await deploy({
    ...options,
    rules: { api, ...options.rules },
    env: { ADMIN_TOKEN, ...options.env },
  });
  return { site, isolate: site.startIsolate() };
}

/** Calls a route below `/v1/`, with POST if there is a body. */
export const fetchApi = (isolate: Pick<Isolate, "fetch">, path: string, body?: unknown): Promise<Response> =>
  isolate.fetch(`/_onecount/v1/${path}`, {
    ...AS_ADMIN,
    ...(body !== undefined && { method: "POST", body: JSON.stringify(body) }),
  });

/** The same, for a call that must succeed. Returns its JSON. */
export async function callApi<T = Record<string, unknown>>(...args: Parameters<typeof fetchApi>): Promise<T> {
  const response = await fetchApi(...args);
  const text = await response.text();
  expect(response.status, text).toBe(200);
  return JSON.parse(text);
}

/** Sends requests one after another. */
export async function getStatuses(
  isolate: Pick<Isolate, "fetch">,
  count: number,
  options?: RequestOptions,
  path = "/",
): Promise<number[]> {
  const statuses: number[] = [];
  while (statuses.length < count) {
    statuses.push((await isolate.fetch(path, options)).status);
  }
  return statuses;
}

/** Returns the decisions that isolates have reported to a hub. */
export async function countReported(isolate: Pick<Isolate, "object">, hub = "weur"): Promise<number> {
  return sum((await isolate.object(hub).metrics()).rules.flatMap(({ counts }) => counts));
}

/** Returns the open WebSockets of all hubs: `watch` for isolates, and `live` for dashboards. */
export const countSockets = (site: Pick<Deployment, "objects">, tag = "watch"): number =>
  site
    .objects("hub")
    .flatMap((hub) => [...hub.tagsByConnection.values()])
    .filter((tags) => tags.includes(tag)).length;

/** Returns the engine behind an isolate's limiter, for state that no interface shows. */
export async function getEngine<W>(isolate: Isolate<W>): Promise<Limiter> {
  const [config] = await isolate.run(() =>
    isolate.onecount.load("internals").loadWorkerConfigs(isolate.env as never),
  );
  if (config === undefined) {
    throw new Error("The isolate has no working limiter");
  }
  return config.limiter;
}

export const countLeased = ({ clients }: Limiter, now: number): number =>
  sum(Array.from(clients.records(), ({ lease }) => lease.getLeased(epochMs(now))));
