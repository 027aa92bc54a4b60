/**
 * Infers a site's structure from its successful requests: logins, forms, APIs and their key, and static
 * assets. Scanners probe for all of these on every site, so failed requests are no evidence. Some sites
 * respond with 200 to any path, so the endpoints are only candidates until the clients have been classified.
 */

import { ClientAddress } from "../../../shared/request/address.ts";
import { getIpRanges, type IpRanges } from "../../../shared/rules/lists/ip-ranges.ts";
import { getAssetExtension } from "../logs/asset-extension.ts";
import { getEntryPath, type LogEntry } from "../logs/entry.ts";
import { copyString, Memo } from "../logs/memo.ts";
import { type Endpoint, findEndpoints, getEndpointId, getRequestKey } from "./endpoints.ts";
import { isBrowser } from "./user-agents.ts";

export interface SiteEndpoint extends Endpoint {
  /** Whether a failed login gets one of the `AUTH_FAILURE_STATUSES`. Undefined if no client tried. */
  readonly showsFailures: boolean | undefined;
  /** Whether the endpoint has too large a share of the site's successful requests to be a probe's. */
  readonly isMajor: boolean;
}

export interface SiteProfile {
  /** The candidates, starting with the most requested. */
  readonly endpoints: readonly SiteEndpoint[];
  readonly hasForms: boolean;
  /**
   * Whether the API has no key and most of its clients are browsers. Otherwise its legitimate clients are
   * programs.
   */
  readonly isApiOfPages: boolean;
  /** The key part that nearly all API requests have, such as `header:x-api-key`. */
  readonly apiKey: string | undefined;
  readonly hasAssets: boolean;
  readonly hasStatus: boolean;
  readonly hasAgents: boolean;
  readonly hasReferers: boolean;
}

export const AUTH_FAILURE_STATUSES = [401, 403];
export const WRITE_METHODS = ["POST", "PUT", "PATCH", "DELETE"];

const API_KEY_SOURCES = [
  ...["x-api-key", "api-key", "x-auth-token", "authorization"].map((name) => `header:${name}`),
  ...["api_key", "apikey", "access_token"].map((name) => `query:${name}`),
];

/** The maximum number of candidate endpoints. Each client has one bit for each. */
const ENDPOINTS_MAX = 30;
const TRACKED_ENDPOINTS_MAX = 1_000;
const MAJOR_ENDPOINT_SHARE = 0.1;
/** The number of API requests that are sampled to characterize the API's clients. */
const API_SAMPLE_SIZE = 20_000;
/** A field with fewer distinct values is not a usable key: logs write `REDACTED` for secrets. */
const DISTINCT_KEYS_MIN = 5;
/**
 * People mistype passwords more often than this. Rarer 401 and 403 responses have another cause, such as an
 * expired form.
 */
const FAILED_LOGIN_SHARE_MIN = 0.05;
const KEY_COVERAGE_MIN = 0.9;

/**
 * A permanent redirect is not a success, because many sites redirect every request to a secondary host or
 * port.
 */
export const isSuccessful = ({ status = 200 }: LogEntry): boolean =>
  status < 400 && status !== 301 && status !== 308;

/** Whether a request looks like a rejected password, if its endpoint is a login. */
export const isFailedLogin = ({ request, status = 200 }: LogEntry): boolean =>
  request.method === "POST" && AUTH_FAILURE_STATUSES.includes(status);

/** Returns a request's value for a key part such as `header:x-api-key`. */
export function getKeyPart({ headers, request: { target } }: LogEntry, part: string): string | undefined {
  const name = part.slice(part.indexOf(":") + 1);
  if (part.startsWith("header:")) {
    return headers?.[name];
  }
  if (!target.includes(`${name}=`)) {
    return undefined;
  }
  return new URLSearchParams(target.slice(target.indexOf("?") + 1)).get(name) ?? undefined;
}

interface EndpointCounts {
  readonly endpoint: Endpoint;
  served: number;
  servedPosts: number;
  /** The POST requests that got one of the `AUTH_FAILURE_STATUSES`. */
  failedPosts: number;
}

interface RequestKind {
  readonly endpoints: readonly Endpoint[];
  readonly ids: readonly string[];
  readonly isApi: boolean;
  readonly isAsset: boolean;
}

/** Returns a function that describes a request, and caches the result by `getRequestKey`. */
export function memoizeByRequest<T extends object>(
  describe: (entry: LogEntry, key: string) => T,
): (entry: LogEntry) => T {
  let current: LogEntry;
  const cache = new Memo((key) => describe(current, key));
  return (entry) => {
    current = entry;
    return cache.get(getRequestKey(entry));
  };
}

function describeRequest(entry: LogEntry): RequestKind {
  const endpoints = findEndpoints(entry);
  return {
    endpoints,
    ids: endpoints.map(getEndpointId),
    isApi: endpoints.some(({ kind }) => kind === "api"),
    isAsset: getAssetExtension(getEntryPath(entry)) !== undefined,
  };
}

export class SiteProfiler {
  readonly #describe = memoizeByRequest(describeRequest);
  readonly #endpoints = new Map<string, EndpointCounts>();
  /** For each client of the API, whether it is a browser. */
  readonly #apiClients = new Map<string, boolean>();
  readonly #keys = API_KEY_SOURCES.map((part) => ({ part, calls: 0, values: new Set<string>() }));
  readonly #allowed: IpRanges;
  #sampledCalls = 0;
  #served = 0;
  readonly #features = {
    hasForms: false,
    hasAssets: false,
    hasStatus: false,
    hasAgents: false,
    hasReferers: false,
  };

  /** @param siteAllow the site-wide allow list */
  constructor(siteAllow: readonly string[] = []) {
    this.#allowed = getIpRanges(siteAllow);
  }

  /** No rule applies to a client on the site-wide allow list, so it is no suspect and sets no limit. */
  isExempt({ client }: LogEntry): boolean {
    return !this.#allowed.isEmpty && this.#allowed.has(new ClientAddress().read(client));
  }

  add(entry: LogEntry): void {
    if (this.isExempt(entry)) {
      return;
    }

    const { status, request } = entry;
    this.#features.hasStatus ||= status !== undefined;
    this.#features.hasAgents ||= entry.userAgent !== undefined;
    this.#features.hasReferers ||= entry.headers?.referer !== undefined;
    const isServed = isSuccessful(entry);
    if (!isServed && !isFailedLogin(entry)) {
      return;
    }
    const { endpoints, ids, isApi, isAsset } = this.#describe(entry);
    for (let index = 0; index < ids.length; index++) {
      const counts = this.#getCounts(ids[index] as string, endpoints[index] as Endpoint);
      if (isServed) {
        counts.served += 1;
      }
      if (request.method === "POST") {
        counts[isServed ? "servedPosts" : "failedPosts"] += 1;
      }
    }
    if (!isServed) {
      return;
    }
    this.#served += 1;
    if (isApi) {
      this.#recordApiCall(entry);
    } else if (isAsset) {
      this.#features.hasAssets = true;
    } else if (ids.length === 0) {
      this.#features.hasForms ||= WRITE_METHODS.includes(request.method);
    }
  }

  get site(): SiteProfile {
    const browsers = [...this.#apiClients.values()].filter((isBrowserClient) => isBrowserClient).length;
    const key = this.#keys.find(
      ({ calls, values }) =>
        calls >= KEY_COVERAGE_MIN * this.#sampledCalls && values.size >= DISTINCT_KEYS_MIN,
    );
    // A log may contain only a brute-force attacker's failed logins.
    const candidates = this.#rankEndpoints().filter(
      ({ endpoint, served }) => served > 0 || endpoint.kind !== "api",
    );
    return {
      ...this.#features,
      endpoints: candidates.slice(0, ENDPOINTS_MAX).map(({ endpoint, served, servedPosts, failedPosts }) => ({
        ...endpoint,
        showsFailures:
          servedPosts + failedPosts === 0 ? undefined : failedPosts > FAILED_LOGIN_SHARE_MIN * servedPosts,
        isMajor: served > 0 && served >= MAJOR_ENDPOINT_SHARE * this.#served,
      })),
      isApiOfPages: key === undefined && browsers > this.#apiClients.size / 2,
      apiKey: key?.part,
    };
  }

  #getCounts(id: string, endpoint: Endpoint): EndpointCounts {
    const known = this.#endpoints.get(id);
    if (known !== undefined) {
      return known;
    }
    if (this.#endpoints.size >= TRACKED_ENDPOINTS_MAX) {
      for (const rare of this.#rankEndpoints().slice(TRACKED_ENDPOINTS_MAX / 2)) {
        this.#endpoints.delete(getEndpointId(rare.endpoint));
      }
    }
    const pattern = copyString(endpoint.pattern);
    const counts = { endpoint: { ...endpoint, pattern }, served: 0, servedPosts: 0, failedPosts: 0 };
    this.#endpoints.set(copyString(id), counts);
    return counts;
  }

  #rankEndpoints(): readonly EndpointCounts[] {
    return [...this.#endpoints.values()].sort(
      (a, b) => b.served + b.failedPosts - (a.served + a.failedPosts),
    );
  }

  #recordApiCall(entry: LogEntry): void {
    if (this.#sampledCalls >= API_SAMPLE_SIZE) {
      return;
    }
    this.#sampledCalls += 1;
    this.#apiClients.set(copyString(entry.client), isBrowser(entry.userAgent));
    for (const key of this.#keys) {
      const value = getKeyPart(entry, key.part);
      if (value === undefined) {
        continue;
      }
      key.calls += 1;
      if (key.values.size < DISTINCT_KEYS_MIN) {
        key.values.add(value);
      }
    }
  }
}
