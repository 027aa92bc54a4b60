/**
 * The fields and totals of a log. They are known after the log is read, and before any request is decided.
 */

import type { EpochMs } from "../../../shared/time.ts";
import type { LogEntry } from "../logs/entry.ts";
import { DistinctCounter } from "./collections/distinct-counter.ts";
import { TopCounter } from "./collections/top-counter.ts";

/** The maximum number of header names and of POPs to remember. A log normally has a fixed set of them. */
const NAMES_MAX = 1_000;

const TOO_MANY_REQUESTS = 429;

/** The fields that rules may need and a log may lack. */
export interface AvailableFields {
  readonly host: boolean;
  readonly status: boolean;
  readonly country: boolean;
  hasHeader(name: string): boolean;
}

export class LogProfile implements AvailableFields {
  host = false;
  status = false;
  country = false;
  #userAgent = false;
  readonly #headers = new Set<string>();
  #lastHeaders: LogEntry["headers"];
  /** The POPs that occur in the log. */
  readonly pops = new Set<string>();
  readonly clients = new DistinctCounter();
  /** The number of requests per client. */
  readonly busiest = new TopCounter();
  first = Number.POSITIVE_INFINITY as EpochMs;
  last = Number.NEGATIVE_INFINITY as EpochMs;
  /** Whether the entries were in chronological order. */
  sorted = true;
  malformed = 0;
  /** The number of requests that already have status 429 in the log. */
  limited = 0;
  unsendable = 0;

  add({ at, client, host, status, country, pop, userAgent, headers, request }: LogEntry): void {
    if (at < this.last) {
      this.sorted = false;
    }
    if (at < this.first) {
      this.first = at;
    }
    if (at > this.last) {
      this.last = at;
    }
    if (this.busiest.add(client)) {
      this.clients.add(client);
    }
    if (host !== undefined) {
      this.host = true;
    }
    if (status !== undefined) {
      this.status = true;
    }
    if (status === TOO_MANY_REQUESTS) {
      this.limited += 1;
    }
    if (country !== undefined) {
      this.country = true;
    }
    if (userAgent !== undefined) {
      this.#userAgent = true;
    }
    if (pop !== undefined && this.pops.size < NAMES_MAX) {
      this.pops.add(pop);
    }
    if (request.changed === "malformed") {
      this.malformed += 1;
    } else if (request.changed !== undefined) {
      this.unsendable += 1;
    }
    if (headers !== this.#lastHeaders && this.#headers.size < NAMES_MAX) {
      for (const name in headers) {
        this.#headers.add(name);
      }
    }
    this.#lastHeaders = headers;
  }

  hasHeader(name: string): boolean {
    return (
      this.#headers.has(name) || (name === "user-agent" && this.#userAgent) || (name === "host" && this.host)
    );
  }
}
