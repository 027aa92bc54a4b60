/** Finds the meaning of a file's columns, from their names and from the options `--column` and `--ignore-column`. */
import { quote } from "../../../shared/quote.ts";

const FIELDS = ["key", "rule", "until", "limit", "reason", "who"] as const;

export type Field = (typeof FIELDS)[number];

export const FIELD_LIST: string = `${FIELDS.slice(0, -1).join(", ")} or ${FIELDS.at(-1)}`;

export const isField = (text: string): text is Field => FIELDS.includes(text as Field);

/** The meaning that the user has given to columns, by their name or their number from 1. */
export type ColumnChoices = ReadonlyMap<string, Field | "ignored">;

export interface Columns {
  /** The position of each field's column. */
  readonly fields: Map<Field, number>;
  /** The columns that may stay unread. */
  readonly ignored: ReadonlySet<number>;
}

/** The whole file is unusable. The message continues a sentence that begins with the file's name. */
export class FileProblem extends Error {}

/** Column names are compared in lower case, without blanks and punctuation. */
const ADDRESS_NAME =
  /^(?:client|source|src|remote|blocked|banned)?(?:ip(?:v[46])?(?:add?r(?:ess|esse)?)?|address|cidr)(?:e?s)?$/;
const FIELD_NAMES: Readonly<Record<Field, RegExp>> = {
  key: /^(?:(?:api)?key|value|(?:client|user|customer|account)(?:id|name)?)$/,
  rule: /^rule(?:name)?$/,
  until:
    /^(?:(?:banned|blocked|valid)?until|(?:expires|expiry|expiration|ends?)(?:at|on|date)?|for|duration)(?:utc)?$/,
  limit: /^(?:(?:rate)?limit|quota)$/,
  reason: /^reason$/,
  who: /^(?:who|author)$/,
};

/** These columns cannot change what a row means. `sblid` and `rir` are from Spamhaus's lists. */
const HARMLESS_NAME =
  /^(?:id|no|nr|row|index|country(?:code)?|comments?|notes?|description|(?:created|modified|updated)(?:at|on)?|sblid|rir)$/;

const normalizeName = (name: string): string => name.toLowerCase().replace(/[^\p{L}\d]/gu, "");

export const isAddressName = (name: string): boolean => ADDRESS_NAME.test(normalizeName(name));

const isColumnNumber = (choice: string): boolean => /^\d+$/.test(choice);

/** A name such as `#` has nothing left to compare once it is normalized. */
const isSameName = (a: string, b: string): boolean =>
  a === b || (normalizeName(a) !== "" && normalizeName(a) === normalizeName(b));

const findField = (name: string): Field | undefined =>
  isAddressName(name) ? "key" : FIELDS.find((field) => FIELD_NAMES[field].test(normalizeName(name)));

export const isKeyName = (name: string): boolean => findField(name) === "key";

/** Returns the meaning that a cell would have as part of a header. */
export function findMeaning(name: string, choices: ColumnChoices): Field | "ignored" | undefined {
  const chosen = [...choices].find(([choice]) => !isColumnNumber(choice) && isSameName(choice, name));
  return chosen?.[1] ?? findField(name);
}

/**
 * The user's choice wins over a column with exactly the field's name, and that wins over its synonyms.
 * @param names one for each column. It is empty for a column without a header.
 */
export function findColumns(names: readonly string[], choices: ColumnChoices): Columns {
  const chosen = resolveChoices(names, choices);
  const positions = [...names.keys()];
  const others = positions.filter((column) => !chosen.has(column));
  const getName = (column: number): string => names[column] as string;

  const fields = new Map<Field, number>();
  for (const field of FIELDS) {
    const [first, second] =
      [
        positions.filter((column) => chosen.get(column) === field),
        others.filter((column) => normalizeName(getName(column)) === field),
        others.filter((column) => findField(getName(column)) === field),
      ].find((candidates) => candidates.length > 0) ?? [];
    if (first !== undefined && second !== undefined) {
      throw new FileProblem(
        `has the columns ${describeColumn(names, first)} and ${describeColumn(names, second)}, and either could be the ${field === "until" ? "end" : field}. Pass --ignore-column for the wrong one`,
      );
    }
    if (first !== undefined) {
      fields.set(field, first);
    }
  }

  const isIgnored = (column: number): boolean =>
    chosen.has(column)
      ? chosen.get(column) === "ignored"
      : HARMLESS_NAME.test(normalizeName(getName(column)));
  return { fields, ignored: new Set(positions.filter(isIgnored)) };
}

/** Returns the user's choices by the position of their columns. */
function resolveChoices(names: readonly string[], choices: ColumnChoices): Map<number, Field | "ignored"> {
  const chosen = new Map<number, Field | "ignored">();
  for (const [choice, meaning] of choices) {
    const matching = [...names.keys()].filter((column) =>
      isColumnNumber(choice) ? column === Number(choice) - 1 : isSameName(choice, names[column] as string),
    );
    if (matching.length === 0) {
      const all = names.map((_, column) => describeColumn(names, column));
      throw new FileProblem(`has no column ${quote(choice)}. Its columns are ${all.join(", ")}`);
    }

    for (const column of matching) {
      if ((chosen.get(column) ?? meaning) !== meaning) {
        throw new FileProblem(
          `has the column ${describeColumn(names, column)}, to which the options give two meanings`,
        );
      }
      chosen.set(column, meaning);
    }
  }
  return chosen;
}

export const describeColumn = (names: readonly string[], column: number): string =>
  names[column] ? quote(names[column]) : `${column + 1}`;

/** @param examples the first value of each unknown column, by its position */
export function refuseUnknownColumns(
  names: readonly string[],
  examples: ReadonlyMap<number, string | undefined>,
): void {
  const [first] = examples.keys();
  if (first === undefined) {
    return;
  }

  const listed = Array.from(
    examples,
    ([column, example]) => describeColumn(names, column) + (example ? ` (with ${quote(example)})` : ""),
  );
  // A number needs no quotation marks in any shell.
  const argument = /^[a-z][\w.-]*$/i.test(names[first] ?? "") ? names[first] : first + 1;
  throw new FileProblem(
    `has the unknown ${listed.length > 1 ? "columns" : "column"} ${listed.join(", ")}, so nothing was changed. ` +
      `To read a column, pass --column ${argument}=FIELD, where FIELD is ${FIELD_LIST}. ` +
      `If it does not change what a row means, pass --ignore-column ${argument}`,
  );
}
