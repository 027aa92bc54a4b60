/** Sends requests to isolates: as a client of the Worker, and as a caller of the HTTP API. */
import { RateLimiterClient } from "../../../client/index.ts";
import { HOUR, type Isolate } from "./deployment.ts";
import type { RequestOptions } from "./isolate.ts";

export const ADMIN_TOKEN = "0123456789abcdef0123456789abcdef";
export const API_URL = "https://site.example/_onecount";

/** Opens the HTTP API, shows keys as they are, and adds the quota and the kind of decision to every response. */
export const VERBOSE_ENV = { ADMIN_TOKEN, KEY_DISPLAY: "plain", HEADERS: "draft-10", DEBUG_HEADERS: "true" };

/** Returns how a request was decided, such as `owner`. It needs `DEBUG_HEADERS`. */
export const readDecision = ({ headers }: Response): string =>
  /decision=(\w+)/.exec(headers.get("x-onecount") ?? "")?.[1] ?? "none";

/** Returns the isolate for a request, if requests go to the isolates in turn. */
export const getInTurn = <T>(isolates: readonly T[], index: number): T =>
  isolates[index % isolates.length] as T;

/** Sends sequential requests to the isolates in turn, by default one to each. */
export async function getStatuses(
  isolates: readonly Isolate[],
  path: string,
  { count = isolates.length, ...options }: RequestOptions & { readonly count?: number } = {},
): Promise<number[]> {
  const statuses: number[] = [];
  for (let sent = 0; sent < count; sent += 1) {
    statuses.push((await getInTurn(isolates, sent).fetch(path, options)).status);
  }
  return statuses;
}

export interface ApiResponse {
  readonly status: number;
  readonly headers: Headers;
  // biome-ignore lint/suspicious/noExplicitAny: the JSON or the text of any route
  readonly body: any;
}

/** @param path such as `/v1/limit` */
export async function callApi(
  isolate: Isolate,
  path: string,
  body?: unknown,
  method: string = body === undefined ? "GET" : "POST",
): Promise<ApiResponse> {
  const init = { method, headers: { Authorization: `Bearer ${ADMIN_TOKEN}` }, body: JSON.stringify(body) };
  const response = await isolate.fetch(API_URL + path, init);
  const { status, headers } = response;
  return {
    status,
    headers,
    body: await (headers.get("Content-Type")?.includes("json") ? response.json() : response.text()),
  };
}

/** The client's timeout runs in real time, so it must never end. */
export const createApiClient = ({ fetch }: Isolate): RateLimiterClient =>
  new RateLimiterClient({ url: API_URL, token: ADMIN_TOKEN, timeoutMs: HOUR, fetch });

/** Returns the target of `runCommand`. */
export const getApiTarget = ({ fetch }: Isolate) => ({ url: API_URL, token: ADMIN_TOKEN, fetch });
