/**
 * Recognizes files that are often mistaken for access logs, from a single line. Each message says what the
 * file is and what to use instead.
 */

const UNSUPPORTED_FORMATS: readonly (readonly [pattern: RegExp, refusal: string])[] = [
  [
    /^\d{4}\/\d\d\/\d\d \d\d:\d\d:\d\d \[[a-z]+\] \d+#\d+: /,
    "a line of nginx's error log, which lacks most requests: use access.log",
  ],
  [
    /^\[[A-Z][a-z]{2} [A-Z][a-z]{2} \d\d \d\d:\d\d:\d\d(?:\.\d+)? \d{4}\] \[/,
    "a line of Apache's error log, which lacks most requests: use access.log",
  ],
  [
    /^[A-Z]+ https?:\/\/\S+ - (?:Ok|Canceled|Exce|Unknown)/,
    "wrangler tail's pretty format, which has no IP addresses: add --format json",
  ],
  [/^[\da-f]{64} \S+ \[/, "an S3 access log, which does not record a site's requests"],
  [/^\s*<(?:!doctype|html|\?xml)/i, "HTML or XML, not a log"],
  [
    /^"?(?:[\da-fA-F.:]+|\d{10,19}|\d{4}-\d\d-\d\d[^",;\t|]*)"?[,;\t|]/,
    "a table without a header: add a first line with the column names, such as ClientIP,EdgeStartTimestamp,ClientRequestMethod,ClientRequestURI",
  ],
];

export const describeUnsupportedFormat = (line: string): string | undefined =>
  UNSUPPORTED_FORMATS.find(([pattern]) => pattern.test(line))?.[1];
