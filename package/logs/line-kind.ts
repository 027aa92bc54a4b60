/** What the kinds of logs that have one line for a request have in common. */
import { type Origin, originIn } from "./address.ts";
import type { LogEntry } from "./entry.ts";
import { copyOf } from "./memo.ts";
import { type LoggedRequest, parseRequestLine, unescapeLogged } from "./request-line.ts";

/** A request, or why there is none in a line that is of this kind. */
export type Parsed = LogEntry | string;

/** An entry that is being put together. */
export type Writable<T> = { -readonly [K in keyof T]: T[K] };

export interface LineKind {
  readonly name: string;
  /** `undefined`: the line is of another kind. */
  read(line: string): Parsed | undefined;
}

/**
 * Where such a line has the client: `first` is its first address, `last` its last field in quotes. Without a wish it is
 * what the kind is known to have.
 */
export type ClientPlace = "first" | "last";

/** The names that servers have for the two places. */
const PLACES: Readonly<Record<ClientPlace, RegExp>> = {
  first: /^(?:first|client|\$?remote_?addr(?:ess)?|remote_?host|%[ah])$/i,
  last: /^(?:last|xff|\$?(?:http_)?x[-_]forwarded[-_]for|%\{x-forwarded-for\}i)$/i,
};

/** The place that `--client` names, if it names one. */
export const clientPlace = (field: string): ClientPlace | undefined =>
  (["first", "last"] as const).find((place) => PLACES[place].test(field));

/** The client in the last field in quotes. */
export function lastQuoted(line: string): Origin | undefined {
  const end = line.lastIndexOf('"');
  const start = line.lastIndexOf('"', end - 1);
  return start < 0 ? undefined : originIn(copyOf(line.slice(start + 1, end)));
}

export const NO_CLIENT = "the client is no IP address";

/** A text in quotes, with its escapes: the inner part of a pattern. */
export const QUOTED = String.raw`[^"\\]*(?:\\.[^"\\]*)*`;

/** The request in a quoted request line. */
export const quotedRequest = (text: string): LoggedRequest => parseRequestLine(unescapeLogged(text));

/** The host of `https://shop.example.com:443/login`, without a port. */
export const hostOfUrl = (url: string): string | undefined => /^[a-z]+:\/\/([^/?#:[\]]+)/i.exec(url)?.[1];

/** What a log writes for nothing. */
export const given = (text: string | undefined): string | undefined =>
  text === undefined || text === "" || text === "-" ? undefined : text;
