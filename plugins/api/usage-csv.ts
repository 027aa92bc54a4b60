/** Formats usage as CSV, for the HTTP API and the CLI. */

interface UsageCsvRow {
  readonly key: string;
  readonly from: string;
  readonly admitted: number;
  readonly denied: number;
}

/** A value that begins like a formula is escaped, so that spreadsheets treat it as text. */
export function toCsv(usage: readonly UsageCsvRow[]): string {
  const formatCell = (value: string | number): string => {
    const text = typeof value === "string" && /^[=+\-@\t\r]/.test(value) ? `'${value}` : String(value);
    return /[",\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
  };
  const rows = usage.map(({ key, from, admitted, denied }) =>
    [key, from, admitted, denied].map(formatCell).join(","),
  );
  return [...["key,from,admitted,denied"], ...rows, ""].join("\r\n");
}
