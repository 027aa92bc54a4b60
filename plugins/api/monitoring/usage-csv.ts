/** Formats usage as CSV, for the HTTP API, the CLI and the dashboard. */
import { escapeUnsafe } from "../../../shared/quote.ts";
import { createUnicodePattern } from "../../../shared/unicode.ts";

interface UsageCsvRow {
  readonly key: string;
  readonly hash?: string | undefined;
  readonly from: string;
  readonly allowed: number;
  readonly rejected: number;
  readonly refunded?: number | undefined;
  readonly prepaid?: number | undefined;
  readonly overage?: number | undefined;
  readonly billable?: number | undefined;
}

export const INVOICE_FIELDS = ["refunded", "prepaid", "overage", "billable"] as const;

interface UsageCsvReport {
  readonly usage: readonly UsageCsvRow[];
  readonly pending?: number | undefined;
  readonly incomplete?: string | undefined;
  readonly differs: readonly string[] | null;
}

/** The places where a formula could start. In many countries, a spreadsheet starts a new cell after a semicolon. */
const FORMULA_START = /(?<=^|;)(?=[ "]*[=+\-@\uff1d\uff0b\uff0d\uff20])/g;

/**
 * Control and formatting characters in keys are escaped, as in `\u202e`. An apostrophe goes before anything
 * that begins like a formula, so that spreadsheets treat it as text.
 */
export function toCsv({ usage, pending = 0, differs, incomplete }: UsageCsvReport): string {
  const controls = createUnicodePattern("\\p{C}\\p{Zl}\\p{Zp}");
  const formatKey = (key: string): string => {
    const text = key.replace(controls, escapeUnsafe).replace(FORMULA_START, "'");
    return /[",;]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
  };
  const differing = differs && new Set(differs);
  const rows = usage.map(({ key, hash, from, allowed, rejected, ...figures }) =>
    [
      [formatKey(key), from, allowed, rejected, pending, differing?.has(from) ?? "unknown", hash],
      INVOICE_FIELDS.map((field) => figures[field]),
      incomplete !== undefined,
    ].join(","),
  );
  return [`key,from,admitted,denied,pending,differs,hash,${INVOICE_FIELDS},incomplete`, ...rows, ""].join(
    "\r\n",
  );
}
