/** What a log has at all: known once it was read, and before anything is counted. */

import type { EpochMs } from "../../shared/time.ts";
import type { LogEntry } from "../logs/entry.ts";
import { HalfSet } from "./half-set.ts";
import { Ranked } from "./ranked.ts";

/** Names of headers that are remembered: a log has a fixed set of them. */
const NAMES_MAX = 1_000;

const TOO_MANY = 429;

/** Fields that rules may ask for and logs may lack. */
export interface Fields {
  readonly host: boolean;
  readonly status: boolean;
  readonly country: boolean;
  hasHeader(name: string): boolean;
}

export class Seen implements Fields {
  host = false;
  status = false;
  country = false;
  #userAgent = false;
  readonly #headers = new Set<string>();
  /** The data centres that it names. */
  readonly pops = new Set<string>();
  readonly clients = new HalfSet();
  /** Requests by client. */
  readonly busiest = new Ranked();
  first = Number.POSITIVE_INFINITY as EpochMs;
  last = Number.NEGATIVE_INFINITY as EpochMs;
  /** Whether entries came in the order of time. */
  sorted = true;
  malformed = 0;
  /** Requests that something had denied already. */
  limited = 0;
  unsendable = 0;

  add({ at, client, host, status, country, pop, userAgent, headers, request }: LogEntry): void {
    if (at < this.last) this.sorted = false;
    if (at < this.first) this.first = at;
    if (at > this.last) this.last = at;
    if (this.busiest.add(client)) this.clients.add(client);
    if (host !== undefined) this.host = true;
    if (status !== undefined) this.status = true;
    if (status === TOO_MANY) this.limited += 1;
    if (country !== undefined) this.country = true;
    if (userAgent !== undefined) this.#userAgent = true;
    if (pop !== undefined && this.pops.size < NAMES_MAX) this.pops.add(pop);
    if (request.changed === "malformed") this.malformed += 1;
    else if (request.changed !== undefined) this.unsendable += 1;
    if (headers !== undefined && this.#headers.size < NAMES_MAX)
      for (const name in headers) this.#headers.add(name);
  }

  hasHeader(name: string): boolean {
    return (
      this.#headers.has(name) || (name === "user-agent" && this.#userAgent) || (name === "host" && this.host)
    );
  }
}
