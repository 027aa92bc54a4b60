import type { EpochMs } from "../../shared/time.ts";
import type { LoggedRequest } from "./request-line.ts";

export interface LogEntry {
  readonly at: EpochMs;
  /** The log gave no more than the second. */
  readonly wholeSecond: boolean;
  /** The client's address, without a port. */
  readonly client: string;
  /** The list of `X-Forwarded-For`. Only until `Senders` has read it: so long `client` is the address that connected. */
  readonly forwarded?: string;
  readonly request: LoggedRequest;
  readonly host?: string;
  readonly userAgent?: string;
  readonly status?: number;
  /** Two upper-case letters. */
  readonly country?: string;
  /** The data centre that the log names, an IATA code. */
  readonly pop?: string;
  /** Headers that the log has, by lower-case names, for rules that match or count by them. */
  readonly headers?: Readonly<Record<string, string>>;
}

export function pathOf({ request: { target } }: LogEntry): string {
  const end = target.indexOf("?");
  return end < 0 ? target : target.slice(0, end);
}

/** Method and path in one text, to remember things by. Of a GET it is the path alone, so most requests need no new text. */
export function askedFor(entry: LogEntry): string {
  const { method } = entry.request;
  return method === "GET" ? pathOf(entry) : `${method} ${pathOf(entry)}`;
}
