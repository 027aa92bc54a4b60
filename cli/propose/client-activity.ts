/** Summarizes one client's activity in bounded memory. */
import type { LogEntry } from "../logs/entry.ts";
import { GROUPS, type RequestClassification, type RequestGroup } from "./groups.ts";
import { NO_PEAKS, type Peaks, PeakTracker } from "./peak-rates.ts";
import { AUTH_FAILURE_STATUSES, isSuccessful } from "./site-profile.ts";

/** The maximum number of distinct paths that are counted. More would add no information. */
export const DISTINCT_PATHS_MAX = 100;
const TOO_MANY_REQUESTS = 429;

export class ClientActivity {
  /** The client's display name. */
  readonly name: string;
  /** The IP address and user agent of the client's first request. */
  readonly address: string;
  readonly agent: string | undefined;
  requests = 0;
  served = 0;
  servedFiles = 0;
  referred = 0;
  /** `pages` counts requests for pages and forms, and `calls` counts API requests. */
  pages = 0;
  calls = 0;
  /**
   * `failed` counts the page and API requests that got a 4xx other than 429. `rejected` counts those of them
   * that got a 401 or 403, or were not a GET.
   */
  failed = 0;
  rejected = 0;
  logins = 0;
  wrongLogins = 0;
  /** The number of requests whose user agent differed from the previous request's. */
  agentChanges = 0;
  /** The longest run of consecutive hours that each had a request. */
  hoursAwake = 0;
  /** Hashes of the distinct paths of page and API requests. */
  readonly paths: number[] = [];
  /** One tracker per request group, in the order of `GROUPS`. */
  readonly #trackers: (PeakTracker | undefined)[] = GROUPS.map(() => undefined);
  #lastAgent: string | undefined;
  #lastHour = -2;
  #streakHours = 0;

  constructor(name: string, { client, userAgent }: LogEntry) {
    this.name = name;
    this.address = client;
    this.agent = userAgent;
    this.#lastAgent = userAgent;
  }

  /** @param second the number of seconds since the start of the log */
  add(entry: LogEntry, { groups, kind, path }: RequestClassification, second: number): void {
    const { status = 200, userAgent } = entry;
    this.requests += 1;
    if (isSuccessful(entry)) this.served += 1;
    if (entry.headers?.referer !== undefined) this.referred += 1;
    if (userAgent !== this.#lastAgent) {
      this.agentChanges += 1;
      this.#lastAgent = userAgent;
    }
    this.#recordActiveHour(Math.floor(second / 3_600));
    for (const { group, place, counted } of groups) {
      if (counted?.includes(status) === false) continue;
      const tracker = this.#trackers[place];
      if (tracker === undefined) this.#trackers[place] = new PeakTracker(second);
      else tracker.add(second);
      if (group === "login") this.logins += 1;
      else if (group === "wrong-login") this.wrongLogins += 1;
    }
    if (kind === "file") {
      if (isSuccessful(entry)) this.servedFiles += 1;
      return;
    }
    if (kind === "call") this.calls += 1;
    else this.pages += 1;
    if (this.paths.length < DISTINCT_PATHS_MAX && !this.paths.includes(path)) this.paths.push(path);
    if (status < 400 || status >= 500 || status === TOO_MANY_REQUESTS) return;
    this.failed += 1;
    if (AUTH_FAILURE_STATUSES.includes(status) || entry.request.method !== "GET") this.rejected += 1;
  }

  getPeaks(group: RequestGroup): Peaks {
    return this.#trackers[GROUPS.indexOf(group)]?.peaks ?? NO_PEAKS;
  }

  /** The groups in which the client sent requests. */
  get groups(): readonly RequestGroup[] {
    return GROUPS.filter((_, index) => this.#trackers[index] !== undefined);
  }

  #recordActiveHour(hour: number): void {
    if (hour === this.#lastHour) return;
    this.#streakHours = hour === this.#lastHour + 1 ? this.#streakHours + 1 : 1;
    this.#lastHour = hour;
    this.hoursAwake = Math.max(this.hoursAwake, this.#streakHours);
  }
}
