/** Helpers for calling the HTTP API of a cluster. */
import { type Cluster, LOCAL_TOKEN } from "../../loadtest/cluster/cluster.ts";
import { until } from "./client.ts";

export interface ApiResponse {
  readonly status: number;
  readonly type: string | null;
  readonly body: unknown;
  /** The field `detail` of an error response. */
  readonly detail: string;
  readonly headers: Headers;
}

export interface CallOptions {
  /** The POP whose API is called, under its prefix. By default, the dashboard's port forwards to the first POP. */
  readonly pop?: string;
  readonly token?: string;
}

/** @param body is sent as JSON, unless it is a string or bytes */
export async function callApi(
  cluster: Cluster,
  method: string,
  path: string,
  body?: unknown,
  { pop, token = LOCAL_TOKEN }: CallOptions = {},
): Promise<ApiResponse> {
  const popUrl = cluster.pops.find(({ name }) => name === pop)?.url;
  const response = await fetch((popUrl === undefined ? cluster.url : `${popUrl}/_onecount`) + path, {
    method,
    headers: { Authorization: `Bearer ${token}` },
    ...(body !== undefined && { body: encodeBody(body) }),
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

const encodeBody = (body: unknown): string | Uint8Array<ArrayBuffer> =>
  typeof body === "string" || body instanceof Uint8Array
    ? (body as string | Uint8Array<ArrayBuffer>)
    : JSON.stringify(body);

/** Returns the Prometheus metrics. */
export async function fetchMetrics({ url }: Cluster): Promise<string> {
  return (await fetch(`${url}/metrics`, { headers: { Authorization: `Bearer ${LOCAL_TOKEN}` } })).text();
}

/**
 * Waits until every POP has received a client's block or release. In the shared cluster, neither expires during a
 * test.
 */
export const waitForAllPops = (cluster: Cluster, ip: string, what: "block" | "release"): Promise<unknown> =>
  until(`the ${what} of ${ip} at every POP`, async () =>
    // A POP has no entry for an unblocked client without usage.
    (await cluster.state()).pops.every(
      ({ keys }) => (keys.find(({ key }) => key === `ip=${ip}`)?.blockedUntil != null) === (what === "block"),
    ),
  );

/** Returns the audit events in the Workers' output. */
export const parseAuditLog = (lines: readonly string[]): readonly Record<string, unknown>[] =>
  lines.flatMap((line) => {
    const start = line.indexOf('{"event":"audit"');
    return start < 0 ? [] : [JSON.parse(line.slice(start)) as Record<string, unknown>];
  });
