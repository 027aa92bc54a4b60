/** What one client did, in bounded memory. */
import type { LogEntry } from "../logs/entry.ts";
import { GROUPS, type Group, type Sorted } from "./groups.ts";
import { NO_PEAKS, Pace, type Peaks } from "./pace.ts";
import { isServed, REFUSED } from "./survey.ts";

/** Different paths that are counted. More tell nothing new. */
export const PATHS_MAX = 100;
const TOO_MANY = 429;

export class Visitor {
  /** As it is shown. */
  readonly name: string;
  /** The first address and agent that it had. */
  readonly address: string;
  readonly agent: string | undefined;
  requests = 0;
  served = 0;
  servedFiles = 0;
  referred = 0;
  /** Requests for pages and forms, and calls of the API. */
  pages = 0;
  calls = 0;
  /** Those of them that were answered with 4xx, and those that were refused or tried to write. */
  failed = 0;
  rejected = 0;
  logins = 0;
  wrongLogins = 0;
  /** Requests with another agent than the one before. */
  agentChanges = 0;
  /** The most hours in a row that each had a request. */
  hoursAwake = 0;
  /** Hashes of the paths of pages and calls. */
  readonly paths: number[] = [];
  /** In the order of `GROUPS`. */
  readonly #paces: (Pace | undefined)[] = GROUPS.map(() => undefined);
  #lastAgent: string | undefined;
  #hour = -2;
  #hours = 0;

  constructor(name: string, { client, userAgent }: LogEntry) {
    this.name = name;
    this.address = client;
    this.agent = userAgent;
    this.#lastAgent = userAgent;
  }

  /** @param second since the log began */
  add(entry: LogEntry, { groups, kind, path }: Sorted, second: number): void {
    const { status = 200, userAgent } = entry;
    this.requests += 1;
    if (isServed(entry)) this.served += 1;
    if (entry.headers?.referer !== undefined) this.referred += 1;
    if (userAgent !== this.#lastAgent) {
      this.agentChanges += 1;
      this.#lastAgent = userAgent;
    }
    this.#wake(Math.floor(second / 3_600));
    for (const { group, place, counted } of groups) {
      if (counted?.includes(status) === false) continue;
      const pace = this.#paces[place];
      if (pace === undefined) this.#paces[place] = new Pace(second);
      else pace.add(second);
      if (group === "login") this.logins += 1;
      else if (group === "wrong-login") this.wrongLogins += 1;
    }
    if (kind === "file") {
      if (isServed(entry)) this.servedFiles += 1;
      return;
    }
    if (kind === "call") this.calls += 1;
    else this.pages += 1;
    if (this.paths.length < PATHS_MAX && !this.paths.includes(path)) this.paths.push(path);
    if (status < 400 || status >= 500 || status === TOO_MANY) return;
    this.failed += 1;
    if (REFUSED.includes(status) || entry.request.method !== "GET") this.rejected += 1;
  }

  peaksOf(group: Group): Peaks {
    return this.#paces[GROUPS.indexOf(group)]?.peaks ?? NO_PEAKS;
  }

  /** The groups that it used. */
  get groups(): readonly Group[] {
    return GROUPS.filter((_, place) => this.#paces[place] !== undefined);
  }

  #wake(hour: number): void {
    if (hour === this.#hour) return;
    this.#hours = hour === this.#hour + 1 ? this.#hours + 1 : 1;
    this.#hour = hour;
    this.hoursAwake = Math.max(this.hoursAwake, this.#hours);
  }
}
