/** Types and helpers shared by the log formats that have one line per request. */

import type { LogEntry } from "../entry.ts";
import { type ClientOrigin, parseClientOrigin } from "../fields/address.ts";
import { type LoggedRequest, parseRequestLine, unescapeLogged } from "../fields/request-line.ts";
import { copyString } from "../memo.ts";

/** A parsed request, or the reason why the line holds none. */
export type ParseResult = LogEntry | string;

/** Removes `readonly`, for an entry that is being built. */
export type Writable<T> = { -readonly [K in keyof T]: T[K] };

export interface LineFormat {
  readonly name: string;
  /** Returns `undefined` if the line is in another format. */
  read(line: string): ParseResult | undefined;
}

/**
 * Where a line holds the client: `first` is its first IP address, and `last` is its last quoted field. Unless
 * the user chooses a position, the format's default applies.
 */
export type ClientPosition = "first" | "last";

/** The names that servers use for the two positions. */
const POSITION_NAMES: Readonly<Record<ClientPosition, RegExp>> = {
  first: /^(?:first|client|\$?remote_?addr(?:ess)?|remote_?host|%[ah])$/i,
  last: /^(?:last|xff|\$?(?:http_)?x[-_]forwarded[-_]for|%\{x-forwarded-for\}i)$/i,
};

/** Returns the position that the value of `--client` refers to, if any. */
export const parseClientPosition = (field: string): ClientPosition | undefined =>
  (["first", "last"] as const).find((position) => POSITION_NAMES[position].test(field));

/** Parses the client from the last quoted field of a line. */
export function parseLastQuotedClient(line: string): ClientOrigin | undefined {
  const end = line.lastIndexOf('"');
  const start = line.lastIndexOf('"', end - 1);
  return start < 0 ? undefined : parseClientOrigin(copyString(line.slice(start + 1, end)));
}

export const NO_CLIENT = "the client is not an IP address";

/** A regular expression fragment for the content of a quoted string, including escapes. */
export const QUOTED = String.raw`[^"\\]*(?:\\.[^"\\]*)*`;

/** Unescapes and parses a quoted request line. */
export const parseQuotedRequest = (text: string): LoggedRequest => parseRequestLine(unescapeLogged(text));

/** Returns the host of a URL such as `https://shop.example.com:443/login`, without the port. */
export const getUrlHost = (url: string): string | undefined => /^[a-z]+:\/\/([^/?#:[\]]+)/i.exec(url)?.[1];

/** Returns `undefined` for "" and "-", which logs write for a missing value. */
export const omitPlaceholder = (text: string | undefined): string | undefined =>
  text === undefined || text === "" || text === "-" ? undefined : text;
