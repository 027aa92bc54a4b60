/** Reads a list with one key on each line, or a CSV file with any common separator. */
import { CsvError, parse } from "csv-parse/sync";
import { quote } from "../../../shared/quote.ts";
import { type ColumnChoices, FileProblem, findColumns, findMeaning, isAddressName } from "./columns.ts";
import {
  type Cells,
  countColumns,
  hasPrefix,
  isAddress,
  readRows,
  removeComment,
  type Table,
} from "./rows.ts";

const SEPARATORS = [",", ";", "\t", "|"];

/**
 * `;` starts a comment in Spamhaus's lists, and an empty cell in other files. So it needs a blank after it.
 * A Markdown code fence, as copied from a chat, also counts as a comment.
 */
const COMMENT = /^\s*(?:#|\/\/|;(?: [^;]*)?$|```\w*\s*$)/;

const ROW_OR_COMMENT =
  "starts with #, so it may be a comment. If it is a row, put quotation marks around its first cell. Otherwise put a blank after #";

/** Auth0 names a user by the identity provider, `|` and an id. */
const PROVIDER_KEY =
  /^(?:key=)?(?:auth0|[\w-]*(?:oauth|oidc|openid|saml)[\w-]*|ad|adfs|amazon|apple|bitbucket|discord|dropbox|email|facebook|github|google(?:-apps)?|line|linkedin|microsoft|okta|paypal|salesforce|slack|sms|twitter|waad|windowslive|yahoo)$/;

/** The header must be among this many rows. */
const TITLE_ROWS_MAX = 20;

interface Candidate {
  readonly separator: string;
  readonly records: readonly Cells[];
  /** The line on which the row with invalid quotation marks starts. */
  readonly brokenLine?: number;
}

export function readTextTable(text: string, choices: ColumnChoices): Table {
  const lines = text.split(/\r\n?|\n/);
  // Excel reads and sometimes writes this line.
  const declared = /^"?sep=(.)"?\s*$/.exec(lines[0] ?? "")?.[1];
  const source = (declared === undefined ? lines : ["", ...lines.slice(1)]).join("\n");
  const separators = declared ? [declared] : SEPARATORS.filter((one) => one === "," || source.includes(one));
  const isComment = ({ number }: Cells): boolean => COMMENT.test(lines[number - 1] ?? "");
  const candidates = separators.map((one) => splitCells(source, one));
  const { separator, records, brokenLine } = selectCandidate(candidates, lines, isComment, choices);
  if (brokenLine !== undefined) {
    throw new FileProblem(
      `has a quotation mark that is not closed, in the row that starts on line ${brokenLine}`,
    );
  }

  const header = findHeader(records, isComment, choices);
  const names = header?.cells ?? [];
  // A comment may contain the separator, so a line that has only an IP address and a comment is one cell.
  const joinComment = (record: Cells): Cells => {
    const line = (lines[record.number - 1] ?? "").trim();
    const address = removeComment(line, false);
    return !header && address !== line && !address.includes(separator)
      ? { ...record, cells: [line] }
      : record;
  };
  // Below a header, `#1001` may be a customer's number.
  const mayBeRow = ({ number }: Cells): boolean =>
    header !== undefined &&
    number > header.number &&
    !isAddressName(names[0] ?? "") &&
    /^\s*#[\p{L}\d]/u.test(lines[number - 1] ?? "");
  const content = records
    .filter((record) => (!isComment(record) || mayBeRow(record)) && `${record.cells}` !== `${names}`)
    .map((record) => (mayBeRow(record) ? { ...record, problem: ROW_OR_COMMENT } : joinComment(record)));
  if (content.length === 0) {
    throw new FileProblem("has no entries");
  }

  const columns = findColumns(header?.cells ?? Array<string>(countColumns(content)).fill(""), choices);
  const keyColumn = columns.fields.get("key") ?? findAddressColumn(content);
  if (keyColumn === undefined && content.some(({ cells }) => cells.slice(1).some(Boolean))) {
    throw new FileProblem(
      'has several columns, but no IP addresses and no column named "key". Add a header row, such as key,rule,until, or pass --column 1=key. If each whole line is a key, add the header row "key"',
    );
  }
  if (
    !columns.fields.has("key") &&
    [...columns.fields.values(), ...columns.ignored].includes(keyColumn ?? 0)
  ) {
    throw new FileProblem('has no column named "ip" or "key". Select one with --column NAME=key');
  }
  columns.fields.set("key", keyColumn ?? 0);
  const start = header?.number ?? findFirstLine(content, findAddressColumn(content));
  const titles = content.filter(({ number }) => number < start);
  const { rows, notes } = readRows(names, columns, content.slice(titles.length));
  return {
    unit: "line",
    rows,
    hasDecimalComma: separator === ";",
    notes: [
      ...titles.map(({ number }) => `Skipped line ${number} as a title: ${quote(lines[number - 1])}`),
      ...notes,
    ],
  };
}

/** Returns the rows that are not empty. */
function splitCells(source: string, separator: string): Candidate {
  const records: Cells[] = [];
  let number = 1;
  try {
    parse(source, {
      delimiter: separator,
      record_delimiter: "\n",
      ltrim: true,
      relax_column_count: true,
      relax_quotes: true,
      on_record(raw: string[], { lines }) {
        const cells = raw.map(cleanCell);
        if (cells.some(Boolean)) {
          records.push({ number, cells });
        }
        number = lines + 1;
        return null;
      },
    });
  } catch (error) {
    if (!(error instanceof CsvError)) {
      throw error;
    }
    return { separator, records, brokenLine: number };
  }
  return { separator, records };
}

/** Spreadsheets write `="…"` to keep a value as text. */
const cleanCell = (cell: string): string => cell.trim().replace(/^="(.*)"$/, "$1");

/** Returns the reading of the file under its most plausible separator. The first candidate is the default. */
function selectCandidate(
  candidates: readonly Candidate[],
  lines: readonly string[],
  isComment: (record: Cells) => boolean,
  choices: ColumnChoices,
): Candidate {
  const listSplitRows = ({ separator, records }: Candidate): readonly Cells[] => {
    const header = findHeader(records, isComment, choices);
    const rows = header === undefined ? records.filter((record) => !isComment(record)) : [header];
    const isPartOfKey = (first: string): boolean => separator === "|" && PROVIDER_KEY.test(first);
    return rows.filter(
      ({ cells: [first = "", ...others] }) => others.length > 0 && !/\s#/.test(first) && !isPartOfKey(first),
    );
  };
  const rated = keepBest(candidates, ({ records }) => rate(records, isComment, choices));
  const best = keepBest(rated, (candidate) => listSplitRows(candidate).length);

  // No key or reason has a tab. A comma or a semicolon inside a text has a blank after it.
  const isInText = (candidate: Candidate): boolean =>
    listSplitRows(candidate).every(({ number }) => lines[number - 1]?.includes(`${candidate.separator} `));
  const hasBar = best.some(({ separator }) => separator === "|");
  const [first, second] = keepBest(best, (candidate) =>
    candidate.separator === "\t" ? 2 : Number(hasBar || !isInText(candidate)),
  ) as [Candidate, Candidate?];
  if (listSplitRows(first).length === 0) {
    return best[0] as Candidate;
  }

  // Without the options, either reading has unknown columns or shows its keys.
  if (second !== undefined && [...choices.keys()].some(Number)) {
    throw new FileProblem(
      `could have columns that are separated by ${quote(first.separator)} or by ${quote(second.separator)}. Add a header row, or a first line such as sep=${first.separator}`,
    );
  }
  return first;
}

function keepBest(
  candidates: readonly Candidate[],
  getScore: (candidate: Candidate) => number,
): readonly Candidate[] {
  const scores = candidates.map(getScore);
  return candidates.filter((_, index) => scores[index] === Math.max(...scores));
}

/** The right separator gives the most known column names, or else the most cells that are just an IP address. */
function rate(
  records: readonly Cells[],
  isComment: (record: Cells) => boolean,
  choices: ColumnChoices,
): number {
  const names = findHeader(records, isComment, choices)?.cells ?? [];
  const known = names.filter((name) => findMeaning(name, choices)).length;
  const isWhole = (cell: string): boolean => isAddress(cell) && !/[\s,;|]/.test(cell);
  // Without a header or IP addresses, only the columns that the options name show the separator.
  const hasChosen = [...choices.keys()].every((choice) => !(Number(choice) > countColumns(records)));
  const addresses = records.filter(({ cells }) => cells.some(isWhole)).length;
  return Number(hasChosen) + known + addresses / (records.length + 1);
}

/** Returns the row with the most known column names, among the rows before the first IP address. */
function findHeader(
  records: readonly Cells[],
  isComment: (record: Cells) => boolean,
  choices: ColumnChoices,
): Cells | undefined {
  let [header, mostKnown]: [Cells | undefined, number] = [undefined, 0];
  for (const [index, record] of records.slice(0, TITLE_ROWS_MAX).entries()) {
    const { cells } = record;
    if (!isComment(record) && cells.some(isAddress)) {
      break;
    }
    const fields = cells.map((cell) => findMeaning(cell, choices));
    const known = fields.filter(Boolean).length;
    // A title such as `Author,Dana` may stand above the IP addresses.
    const isMisplaced =
      !fields.includes("key") &&
      records[index + 1]?.cells.some((cell, column) => fields[column] && isAddress(cell));
    // A comment is a header only if it names columns, as in `# ip,until`. A single word further down may be a key, such as `user`.
    const isPlausible = isComment(record)
      ? cells.length > 1 && fields.includes("key")
      : cells.length > 1 || records.slice(0, index).every(({ cells: [first = ""] }) => /[\s#]/.test(first));
    if (isPlausible && !isMisplaced && known > mostKnown) {
      [header, mostKnown] = [record, known];
    }
  }
  return header;
}

/** Returns the first of the columns with the most IP addresses, if at least half of the rows have one there. */
function findAddressColumn(records: readonly Cells[]): number | undefined {
  const counts: number[] = [];
  for (const { cells } of records) {
    for (const [column, cell] of cells.entries()) {
      counts[column] = (counts[column] ?? 0) + Number(isAddress(cell));
    }
  }
  const most = counts.reduce((max, count) => Math.max(max, count), 0);
  // A single word may be a key, so it counts against the addresses.
  const phrases = records
    .slice(0, TITLE_ROWS_MAX)
    .filter((record) => isTitle(record) && /[\s,]/.test(joinCells(record)));
  return most > 0 && 2 * most >= records.length - phrases.length ? counts.indexOf(most) : undefined;
}

const joinCells = ({ cells }: Cells): string =>
  cells
    .filter(Boolean)
    .join()
    .replace(/\s+#.*/, "");

/** A single word with a dot or a digit is more likely a mistyped address, a host name or a key. */
const isTitle = (record: Cells): boolean =>
  !record.cells.some((cell) => isAddress(cell) || hasPrefix(cell)) &&
  !/^[^\s,]*[.\d]\S*(?:,|$)/.test(joinCells(record));

/** In a list of IP addresses without a header, returns the first line that is not a title. */
const findFirstLine = (records: readonly Cells[], addressColumn: number | undefined): number =>
  addressColumn === undefined ? 0 : (records.find((record) => !isTitle(record))?.number ?? 0);
