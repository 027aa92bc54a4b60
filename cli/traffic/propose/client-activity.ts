/** Summarizes one client's activity in bounded memory. */
import type { LogEntry } from "../logs/entry.ts";
import { GROUPS, type RequestClassification, type RequestGroup } from "./groups.ts";
import { NO_PEAKS, type Peaks, PeakTracker } from "./peak-rates.ts";
import { AUTH_FAILURE_STATUSES, isFailedLogin, isSuccessful, WRITE_METHODS } from "./site-profile.ts";

/** The maximum number of distinct paths that are counted. More would add no information. */
export const DISTINCT_PATHS_MAX = 100;
const NOT_FOUND = 404;
const TOO_MANY_REQUESTS = 429;

export class ClientActivity {
  /** The client's display name. */
  readonly name: string;
  /** The IP address and user agent of the client's first request. */
  readonly address: string;
  readonly agent: string | undefined;
  /** The number of clients that this one stands for in a sample. */
  readonly weight: number;
  requests = 0;
  served = 0;
  servedFiles = 0;
  servedCalls = 0;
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
  /** The number of page and API requests that got a 5xx, and were POST, PUT, PATCH or DELETE. */
  crashedWrites = 0;
  logins = 0;
  wrongLogins = 0;
  /** The number of requests for static files that got a 404. */
  missingFiles = 0;
  /** The number of requests for paths that only scanners request. */
  probes = 0;
  /** One bit for each of the site's endpoints that responded to the client. */
  endpoints = 0;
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

  constructor(name: string, { client, userAgent }: LogEntry, weight: number) {
    this.weight = weight;
    this.name = name;
    this.address = client;
    this.agent = userAgent;
    this.#lastAgent = userAgent;
  }

  /** @param second the number of seconds since the start of the log */
  add(entry: LogEntry, classification: RequestClassification, second: number): void {
    const { groups, kind, path } = classification;
    const { status = 200, userAgent } = entry;
    this.requests += 1;
    const isServed = isSuccessful(entry);
    if (isServed) {
      this.served += 1;
    }
    if (isServed || (classification.isLogin && isFailedLogin(entry))) {
      this.endpoints |= classification.endpoints;
    }
    if (classification.isLogin) {
      this.logins += 1;
    }
    if (classification.isLogin && isFailedLogin(entry)) {
      this.wrongLogins += 1;
    }
    if (classification.isProbe) {
      this.probes += 1;
    }
    if (entry.headers?.referer !== undefined) {
      this.referred += 1;
    }
    if (userAgent !== this.#lastAgent) {
      this.agentChanges += 1;
      this.#lastAgent = userAgent;
    }
    this.#recordActiveHour(Math.floor(second / 3_600));
    for (const { place, counted } of groups) {
      if (counted?.includes(status) === false) {
        continue;
      }
      const tracker = this.#trackers[place];
      if (tracker === undefined) {
        this.#trackers[place] = new PeakTracker(second);
      } else {
        tracker.add(second);
      }
    }
    if (kind === "file") {
      if (isServed) {
        this.servedFiles += 1;
      } else if (status === NOT_FOUND) {
        this.missingFiles += 1;
      }
      return;
    }
    if (kind === "call") {
      this.calls += 1;
    } else {
      this.pages += 1;
    }
    if (kind === "call" && isServed) {
      this.servedCalls += 1;
    }
    if (this.paths.length < DISTINCT_PATHS_MAX && !this.paths.includes(path)) {
      this.paths.push(path);
    }
    if (status >= 500 && WRITE_METHODS.includes(entry.request.method)) {
      this.crashedWrites += 1;
    }
    if (status < 400 || status >= 500 || status === TOO_MANY_REQUESTS) {
      return;
    }
    this.failed += 1;
    if (AUTH_FAILURE_STATUSES.includes(status) || entry.request.method !== "GET") {
      this.rejected += 1;
    }
  }

  getPeaks(group: RequestGroup): Peaks {
    return this.#trackers[GROUPS.indexOf(group)]?.peaks ?? NO_PEAKS;
  }

  /** The groups in which the client sent requests. */
  get groups(): readonly RequestGroup[] {
    return GROUPS.filter((_, index) => this.#trackers[index] !== undefined);
  }

  #recordActiveHour(hour: number): void {
    if (hour === this.#lastHour) {
      return;
    }
    this.#streakHours = hour === this.#lastHour + 1 ? this.#streakHours + 1 : 1;
    this.#lastHour = hour;
    this.hoursAwake = Math.max(this.hoursAwake, this.#streakHours);
  }
}
