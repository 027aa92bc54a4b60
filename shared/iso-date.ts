/** Parses ISO 8601. `Date.parse` alone guesses: it reads `01.12.2026` as 12 January, and `2026-02-31` as 3 March. */

/** SQL databases put a space before the time, and PostgreSQL omits the minutes of an offset. */
const ISO_DATE =
  /^((\d{4})-(\d\d)-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?)(Z|([+-]\d\d)(?::?(\d\d))?)?)?$/i;

export interface IsoDate {
  /** Unix time in milliseconds, or `NaN` if the text is not an existing date with an optional time. */
  readonly time: number;
  /** True if the text has neither `Z` nor an offset. `time` then reads it as UTC. */
  readonly isLocal: boolean;
}

export function parseIsoDate(text: string): IsoDate {
  const [, date = "", year, month, clock = "00:00", zone, hours, minutes = "00"] = ISO_DATE.exec(text) ?? [];
  const exists = Date.parse(date) < Date.UTC(Number(year), Number(month));
  const offset = hours === undefined ? "Z" : `${hours}:${minutes}`;
  return { time: exists ? Date.parse(`${date}T${clock}${offset}`) : Number.NaN, isLocal: zone === undefined };
}
