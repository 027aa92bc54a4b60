/** Machine-readable output of commands. */
import { escapeUnsafe } from "../../shared/quote.ts";

/** Rounds numbers to three decimal places. Further digits are floating-point noise. */
const roundNumbers = (_name: string, value: unknown): unknown =>
  typeof value === "number" ? Math.round(value * 1e3) / 1e3 : value;

/**
 * Formats one JSON document. Control characters are escaped, because the document may contain text from
 * clients' requests, which must not be able to control the terminal.
 */
export const formatJson = (document: object): string =>
  `${JSON.stringify(document, roundNumbers, 2).split("\n").map(escapeUnsafe).join("\n")}\n`;
