/** A caller of the HTTP API of a cluster. */
import { type Cluster, LOCAL_TOKEN } from "../../loadtest/cluster/cluster.ts";
import { until } from "./client.ts";

export interface Answered {
  readonly status: number;
  readonly type: string | null;
  readonly body: unknown;
  /** What a problem says. */
  readonly detail: string;
  readonly headers: Headers;
}

export interface Caller {
  /** The POP whose API is called, below its prefix; without it, the first one's on the page's port. */
  readonly pop?: string;
  readonly token?: string;
}

/** @param body as JSON, or as it is if it is text or bytes */
export async function callApi(
  cluster: Cluster,
  method: string,
  path: string,
  body?: unknown,
  { pop, token = LOCAL_TOKEN }: Caller = {},
): Promise<Answered> {
  const popUrl = cluster.pops.find(({ name }) => name === pop)?.url;
  const response = await fetch((popUrl === undefined ? cluster.url : `${popUrl}/_onecount`) + path, {
    method,
    headers: { Authorization: `Bearer ${token}` },
    ...(body !== undefined && { body: bodyOf(body) }),
  });
  const text = await response.text();
  const parsed: unknown = text === "" ? undefined : JSON.parse(text);
  return {
    status: response.status,
    type: response.headers.get("Content-Type"),
    body: parsed,
    detail: String((parsed as { detail?: unknown } | undefined)?.detail ?? ""),
    headers: response.headers,
  };
}

const bodyOf = (body: unknown): string | Uint8Array<ArrayBuffer> =>
  typeof body === "string" || body instanceof Uint8Array
    ? (body as string | Uint8Array<ArrayBuffer>)
    : JSON.stringify(body);

/** What a scrape gets. */
export async function metricsOf({ url }: Cluster): Promise<string> {
  return (await fetch(`${url}/metrics`, { headers: { Authorization: `Bearer ${LOCAL_TOKEN}` } })).text();
}

/** A rule's key in a path. */
export const keyPath = (what: "keys" | "blocks" | "overrides", rule: string, key: string): string =>
  `/v1/${what}/${rule}/${encodeURIComponent(key)}`;

/** Waits until every POP has heard of a client's block or release. The shared cluster's forget neither by themselves. */
export const heardEverywhere = (cluster: Cluster, ip: string, what: "block" | "release"): Promise<unknown> =>
  until(`the ${what} of ${ip} at every POP`, async () =>
    // Of a client that is free and has done nothing a POP remembers nothing.
    (await cluster.state()).pops.every(
      ({ keys }) => (keys.find(({ key }) => key === `ip=${ip}`)?.blockedUntil != null) === (what === "block"),
    ),
  );

/** The audit lines among what the Workers print. */
export const audits = (lines: readonly string[]): readonly Record<string, unknown>[] =>
  lines.flatMap((line) => {
    const start = line.indexOf('{"event":"audit"');
    return start < 0 ? [] : [JSON.parse(line.slice(start)) as Record<string, unknown>];
  });
