import type { EpochMs } from "../../../shared/time.ts";
import type { Readings } from "../../terminal/dates.ts";
import type { LoggedRequest } from "./fields/request-line.ts";

export interface LogEntry {
  readonly at: EpochMs;
  /** Whether the timestamp has only one-second resolution. */
  readonly wholeSecond: boolean;
  /** Set if `at` depends on the order of day and month. `DateOrderResolver` consumes and removes it. */
  readonly readings?: Readings;
  /** How many requests this one stands for, if the log states that. */
  readonly sampleInterval?: number;
  /** The client's IP address, without a port. */
  readonly client: string;
  /**
   * The `X-Forwarded-For` list. `ClientResolver` consumes and removes it. Until then, `client` is the
   * connecting address.
   */
  readonly forwarded?: string;
  readonly request: LoggedRequest;
  readonly host?: string;
  readonly userAgent?: string;
  readonly status?: number;
  /** A two-letter country code in upper case. */
  readonly country?: string;
  /** The IATA code of the data center, if the log has one. */
  readonly pop?: string;
  /** The logged request headers by lower-case name, for rules that match or count by header. */
  readonly headers?: Readonly<Record<string, string>>;
}

export function getEntryPath({ request: { target } }: LogEntry): string {
  const end = target.indexOf("?");
  return end < 0 ? target : target.slice(0, end);
}

/**
 * Returns the method and path as one string, for use as a map key. For a GET it is only the path, so most
 * requests need no concatenation.
 */
export function getEndpointKey(entry: LogEntry): string {
  const { method } = entry.request;
  return method === "GET" ? getEntryPath(entry) : `${method} ${getEntryPath(entry)}`;
}
