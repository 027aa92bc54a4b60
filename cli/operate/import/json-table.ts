/** Reads a JSON list of keys or of objects, such as the items of a Cloudflare list, or JSON Lines. */
import { isTable } from "../../../shared/rules/parsing/rule-schema.ts";
import { type ColumnChoices, FileProblem, findColumns, findMeaning } from "./columns.ts";
import { type Row, readRows, type Table } from "./rows.ts";

const toCell = (value: unknown): string =>
  typeof value === "string"
    ? value.trim()
    : value === null || value === undefined
      ? ""
      : JSON.stringify(value);

/** Returns `undefined` if the JSON has no such list. */
export function readJsonTable(json: unknown, choices: ColumnChoices): Table | undefined {
  // Cloudflare's API wraps each page of a list.
  const items: unknown = isTable(json) ? json.result : json;
  if (!Array.isArray(items)) {
    return undefined;
  }
  const isLastPage = !Object(json).result_info?.cursors?.after;
  const objects = items.map((item): Record<string, unknown> => (isTable(item) ? item : { key: item }));
  const names = [...new Set(objects.flatMap(Object.keys))];
  const columns = findColumns(names, choices);
  if (items.length > 0 && !columns.fields.has("key")) {
    throw new FileProblem('has no field "ip" or "key" in its items. Select one with --column NAME=key');
  }
  const records = objects.map((item, index) => ({
    number: index + 1,
    cells: names.map((name) => toCell(item[name])),
  }));
  const { rows, notes } = readRows(names, columns, records);
  return {
    unit: "item",
    rows,
    hasDecimalComma: false,
    notes: isLastPage
      ? notes
      : [...notes, "The file is one page of a longer list. Import the other pages too."],
  };
}

function parseObject(line: string): Record<string, unknown> | undefined {
  try {
    const json: unknown = JSON.parse(line);
    return isTable(json) ? json : undefined;
  } catch {
    return undefined;
  }
}

/** Reads one object from each line. Returns `undefined` if the text is a single JSON document with a list. */
export function readJsonLines(text: string, choices: ColumnChoices): Table | undefined {
  const lines = text
    .split(/\r\n?|\n/)
    .flatMap((line, index) => (line.trim() ? { line, number: index + 1 } : []));
  const first = parseObject(lines[0]?.line ?? "");
  const hasKey = Object.keys(first ?? {}).some((name) => findMeaning(name, choices) === "key");
  if (first === undefined || (lines.length === 1 && !hasKey)) {
    return undefined;
  }
  const parsed = lines.map(({ line, number }) => ({ number, item: parseObject(line) }));
  // Spamhaus ends its lists with such a line.
  const metadata = parsed.filter(({ item }) => item?.type === "metadata");
  const entries = parsed.filter(({ item }) => item?.type !== "metadata");
  const table = readJsonTable(
    entries.map(({ item }) => item ?? {}),
    choices,
  ) as Table;
  return {
    ...table,
    unit: "line",
    rows: entries.map(({ number, item }, index) => ({
      ...(table.rows[index] as Row),
      number,
      ...(item === undefined && { problem: "is not a JSON object" }),
    })),
    notes: [...metadata.map(({ number }) => `Skipped line ${number} as metadata.`), ...table.notes],
  };
}
