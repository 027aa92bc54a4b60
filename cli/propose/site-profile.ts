/**
 * Infers a site's structure from its successful requests: logins, forms, APIs and their key, and static
 * assets. Scanners probe for all of these on every site, so failed requests are no evidence.
 */

import { getAssetExtension } from "../logs/asset-extension.ts";
import { getEntryPath, type LogEntry } from "../logs/entry.ts";
import { copyString } from "../logs/memo.ts";
import { TopCounter } from "../replay/top-counter.ts";
import { isBrowser } from "./user-agents.ts";

export interface SiteProfile {
  readonly logins: readonly string[];
  /** Whether a failed login gets one of the `AUTH_FAILURE_STATUSES`. */
  readonly showsWrongLogins: boolean;
  readonly hasForms: boolean;
  /** The first path segment of each API, such as `api`. */
  readonly apis: readonly string[];
  /**
   * Whether the API has no key and most of its clients are browsers. Otherwise its legitimate clients are
   * programs.
   */
  readonly isApiOfPages: boolean;
  /** The key part that nearly all API requests have, such as `header:x-api-key`. */
  readonly apiKey: string | undefined;
  readonly endings: readonly string[];
  readonly hasStatus: boolean;
  readonly hasAgents: boolean;
  readonly hasReferers: boolean;
}

export const AUTH_FAILURE_STATUSES = [401, 403];
export const WRITE_METHODS = ["POST", "PUT", "PATCH", "DELETE"];

/**
 * Clients control the paths, and these end up in a configuration file, so only short paths of plain
 * characters are accepted.
 */
const LOGIN_PATH =
  /^(?=[\w/.-]{1,64}$)(?:\/[\w-]+)*\/(?:(?:wp-|user_?)?(?:log|sign)[-_]?[io]n|sessions?|auth|authenticate)(?:\.\w+)?\/?$/i;
const API_PATH = /^\/(_?api|v\d{1,2}|graphql|rest|t?rpc|wp-json|ajax|(?:web)?hooks?)(?:\/|$)/i;
const API_KEY_SOURCES = [
  ...["x-api-key", "api-key", "x-auth-token", "authorization"].map((name) => `header:${name}`),
  ...["api_key", "apikey", "access_token"].map((name) => `query:${name}`),
];

/**
 * The maximum number of login paths, and of APIs, that rules list. More would not fit in an environment
 * variable.
 */
const PATHS_MAX = 5;
const TRACKED_PATHS_MAX = 1_000;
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

/** Returns a request's value for a key part such as `header:x-api-key`. */
export function getKeyPart({ headers, request: { target } }: LogEntry, part: string): string | undefined {
  const name = part.slice(part.indexOf(":") + 1);
  if (part.startsWith("header:")) return headers?.[name];
  if (!target.includes(`${name}=`)) return undefined;
  return new URLSearchParams(target.slice(target.indexOf("?") + 1)).get(name) ?? undefined;
}

export class SiteProfiler {
  readonly #logins = new TopCounter(TRACKED_PATHS_MAX);
  readonly #failedLogins = new TopCounter(TRACKED_PATHS_MAX);
  readonly #apis = new TopCounter(TRACKED_PATHS_MAX);
  readonly #extensions = new Set<string>();
  /** For each client of the API, whether it is a browser. */
  readonly #apiClients = new Map<string, boolean>();
  readonly #keys = API_KEY_SOURCES.map((part) => ({ part, calls: 0, values: new Set<string>() }));
  #sampledCalls = 0;
  readonly #features = { hasForms: false, hasStatus: false, hasAgents: false, hasReferers: false };

  add(entry: LogEntry): void {
    const { status, request } = entry;
    this.#features.hasStatus ||= status !== undefined;
    this.#features.hasAgents ||= entry.userAgent !== undefined;
    this.#features.hasReferers ||= entry.headers?.referer !== undefined;
    const path = getEntryPath(entry);
    const isLogin = request.method === "POST" && LOGIN_PATH.test(path);
    if (isLogin && AUTH_FAILURE_STATUSES.includes(status ?? 0)) this.#failedLogins.add(path.toLowerCase());
    if (!isSuccessful(entry)) return;
    const api = API_PATH.exec(path)?.[1];
    const extension = api === undefined ? getAssetExtension(path) : undefined;
    if (isLogin) this.#logins.add(path.toLowerCase());
    else if (api !== undefined) this.#recordApiCall(entry, api);
    else if (extension !== undefined) this.#extensions.add(extension);
    else this.#features.hasForms ||= WRITE_METHODS.includes(request.method);
  }

  get site(): SiteProfile {
    const topPaths = (ranked: TopCounter): readonly string[] => ranked.top(PATHS_MAX).map(({ text }) => text);
    // A log may contain only a brute-force attacker's failed attempts.
    const logins = topPaths(this.#logins.size > 0 ? this.#logins : this.#failedLogins);
    const browsers = [...this.#apiClients.values()].filter((isBrowserClient) => isBrowserClient).length;
    const key = this.#keys.find(
      ({ calls, values }) =>
        calls >= KEY_COVERAGE_MIN * this.#sampledCalls && values.size >= DISTINCT_KEYS_MIN,
    );
    return {
      ...this.#features,
      logins,
      showsWrongLogins:
        logins.length > 0 &&
        logins.every(
          (path) => this.#failedLogins.get(path) > FAILED_LOGIN_SHARE_MIN * this.#logins.get(path),
        ),
      apis: topPaths(this.#apis),
      isApiOfPages: key === undefined && browsers > this.#apiClients.size / 2,
      apiKey: key?.part,
      endings: [...this.#extensions].sort(),
    };
  }

  #recordApiCall(entry: LogEntry, api: string): void {
    this.#apis.add(api.toLowerCase());
    if (this.#sampledCalls >= API_SAMPLE_SIZE) return;
    this.#sampledCalls += 1;
    this.#apiClients.set(copyString(entry.client), isBrowser(entry.userAgent));
    for (const key of this.#keys) {
      const value = getKeyPart(entry, key.part);
      if (value === undefined) continue;
      key.calls += 1;
      if (key.values.size < DISTINCT_KEYS_MIN) key.values.add(value);
    }
  }
}
