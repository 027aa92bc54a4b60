/** Strips what syslog, Docker, Kubernetes and spreadsheets add around a server's log line. */

const PREFIXES: readonly RegExp[] = [
  // Kubernetes log files: 2026-01-12T07:27:00.120000Z stdout F …
  /^\d{4}-\d\d-\d\dT\S+ (?:stdout|stderr) [FP] /,
  // Traditional syslog, which most daemons still write: <134>Jan 12 07:27:00 web1 nginx[7]: …
  /^(?:<\d{1,3}>)?(?:[A-Z][a-z]{2} [ \d]\d \d\d:\d\d:\d\d|\d{4}-\d\d-\d\dT\S+) \S+ [^\s:[]+(?:\[\d+\])?: ?/,
  // RFC 5424: <134>1 2026-01-12T07:27:00Z web1 nginx 7 - - …
  /^<\d{1,3}>1 \S+ \S+ \S+ \S+ \S+ (?:-|(?:\[[^\]]*\])+) (?:\ufeff)?/,
  // docker compose logs, kubectl logs --prefix, and either with --timestamps
  /^[\w.-]+ +\| /,
  /^\[pod\/[^\]]+\] /,
  /^\d{4}-\d\d-\d\dT[\d:.]+(?:Z|[+-]\d\d:\d\d) /,
];
/** A Fastly host name contains the code of its data center. */
const FASTLY = / cache-([a-z]{3})/;

export interface Unwrapped {
  readonly line: string;
  /** The data center named in the prefix. */
  readonly pop?: string;
}

/** Returns the line without its wrapper, or `undefined` if it has none. */
export function unwrap(line: string): Unwrapped | undefined {
  for (const pattern of PREFIXES) {
    const prefix = pattern.exec(line)?.[0];
    if (prefix === undefined) {
      continue;
    }
    const pop = FASTLY.exec(prefix)?.[1]?.toUpperCase();
    return { line: line.slice(prefix.length), ...(pop !== undefined && { pop }) };
  }
  // A spreadsheet that imported the whole line as one cell has put it in quotes.
  const cell = /^"((?:[^"]|"")*)"[,;\t]*$/.exec(line)?.[1];
  return cell?.includes('""') ? { line: cell.replaceAll('""', '"') } : undefined;
}
