/** `export --keys`: finds the keys of the entries that are stored under an earlier secret. */
import * as v from "valibot";
import { splitIntoBatches } from "../../client/lists.ts";
import { IMPORT_ENTRIES_MAX } from "../../plugins/api/lists/list-schemas.ts";
import { WHOLE_SITE } from "../../shared/rules/lists/site-bans.ts";
import { KEY_TEXT_MAX } from "../../worker/operations/request-bounds.ts";
import { type CommonValues, callApi, parseResponse } from "../remote/connection.ts";
import { formatNumber } from "../terminal/columns.ts";
import { withProgress } from "../terminal/progress.ts";
import { fail } from "../terminal/run.ts";
import { readText } from "../terminal/text.ts";

export interface ExportedEntry {
  readonly rule: string;
  key: string | null;
  readonly hash: string;
}

const hashesSchema = v.object({ hashes: v.array(v.object({ key: v.string(), hash: v.string() })) });

/** Reads one key from each line. `-` is standard input. */
export function readKeysFile(file: string): readonly string[] {
  const lines = readText(file).split(/\r\n?|\n/);
  const tooLong = lines.findIndex((line) => line.length > KEY_TEXT_MAX);
  if (tooLong >= 0) {
    fail(`--keys, line ${tooLong + 1}: expected one key of at most ${KEY_TEXT_MAX} characters`);
  }

  // Blanks around a key are usually an accident, but they can be part of it.
  const keys = new Set(lines.flatMap((line) => (line.trim() === "" ? [] : [line, line.trim()])));
  return keys.size > 0
    ? [...keys]
    : fail("--keys: expected a file with one key on each line, got an empty one");
}

/** Returns the hash by which an entry is known, or `undefined` if it has its key. */
function getUnresolvedHash({ rule, key, hash }: ExportedEntry): string | undefined {
  if (key === null) {
    return hash;
  }
  return rule === WHOLE_SITE && key.startsWith("hash=") ? key : undefined;
}

const listKeyless = (entries: readonly ExportedEntry[]): readonly ExportedEntry[] =>
  entries.filter((entry) => getUnresolvedHash(entry) !== undefined);

/** Sets `key` in each entry whose hash belongs to one of the keys. Only the Worker can compute those hashes. */
export async function fillKeys(
  values: CommonValues,
  entries: readonly ExportedEntry[],
  keys: readonly string[],
): Promise<void> {
  const keyless = listKeyless(entries);
  for (const name of new Set(keyless.map(({ rule }) => rule))) {
    const ruleEntries = keyless.filter(({ rule }) => rule === name);
    const found = await findKeys(values, name, new Set(ruleEntries.map(getUnresolvedHash)), keys);
    for (const entry of ruleEntries) {
      entry.key = found.get(getUnresolvedHash(entry)) ?? entry.key;
    }
  }
}

/** Returns the keys by their hashes. */
function findKeys(
  values: CommonValues,
  rule: string,
  wanted: ReadonlySet<string | undefined>,
  keys: readonly string[],
): Promise<ReadonlyMap<string | undefined, string>> {
  const formatProgress = (done: number): string =>
    `Matching: ${formatNumber(done)} of ${formatNumber(keys.length)} keys`;

  return withProgress(formatProgress, async (onProgress) => {
    const found = new Map<string, string>();
    for (const [start, batch] of splitIntoBatches(keys, IMPORT_ENTRIES_MAX)) {
      const json = await callApi(values, "/v1/previous-hashes", { rule, keys: batch });
      for (const { hash, key } of parseResponse(hashesSchema, json).hashes) {
        if (wanted.has(hash)) {
          found.set(hash, key);
        }
      }
      onProgress(start + batch.length);
      if (found.size === wanted.size) {
        break;
      }
    }
    return found;
  });
}

/** Says how many entries cannot be imported, and why. */
export function describeKeyless(entries: readonly ExportedEntry[]): string {
  const { length } = listKeyless(entries);
  const summary = `Entries without a key: ${formatNumber(length)} of ${formatNumber(entries.length)}.`;
  return length === 0
    ? summary
    : `${summary} Their keys are not in the file, KEY_SECRET_PREVIOUS is not their secret, or their rule has changed.`;
}
