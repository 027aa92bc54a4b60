/**
 * Banned networks in a binary form that an isolate searches as it arrives, without parsing or sorting it.
 *
 *     a record:  address (4 or 16 bytes) │ parent (3) │ prefix length (1) │ index in `ends` (2)
 *
 * Records are sorted by address, and then widest first. `parent` is the number, from 1, of the narrowest record that
 * contains this one. Two CIDR ranges are either disjoint or nested. So every range that contains an address is the last
 * record that starts at or before that address, or one of its ancestors.
 */
import type { NetworkTables } from "../protocol/network-bans.ts";
import { containsPrefix, formatPrefix, type Prefix } from "./network.ts";

const TAIL_BYTES = 6;

export type TableEntry = readonly [ruleVersion: string, prefix: Prefix, until: number];

export interface FoundBan {
  readonly network: string;
  readonly until: number;
  /** For a site-wide ban, `network` is its key (`site-bans.ts`). */
  readonly isSiteWide?: true | undefined;
}

const getTableName = (ruleVersion: string, { words }: Prefix): string => `${ruleVersion}.${words.length}`;

function compareEntries([, a]: TableEntry, [, b]: TableEntry): number {
  const at = a.words.findIndex((word, index) => word !== b.words[index]);
  return at < 0 ? a.bits - b.bits : (a.words[at] as number) - (b.words[at] as number);
}

export function buildTables(entries: readonly TableEntry[]): NetworkTables {
  const groups: Record<string, TableEntry[]> = {};
  for (const entry of entries) {
    const name = getTableName(entry[0], entry[1]);
    groups[name] ??= [];
    groups[name].push(entry);
  }
  return Object.fromEntries(
    Object.entries(groups).map(([name, group]) => [name, buildTable(group.sort(compareEntries))]),
  );
}

function buildTable(sorted: readonly TableEntry[]): NetworkTables[string] {
  const getPrefix = (number: number): Prefix => (sorted[number - 1] as TableEntry)[1];
  const size = 4 * getPrefix(1).words.length + TAIL_BYTES;
  const view = new DataView(new ArrayBuffer(size * sorted.length));
  const ends = new Map<number, number>();
  for (const [index, [, prefix, until]] of sorted.entries()) {
    let parent = index;
    while (parent > 0 && !containsPrefix(getPrefix(parent), prefix))
      parent = view.getUint32(parent * size - TAIL_BYTES) >>> 8;
    if (!ends.has(until)) ends.set(until, ends.size);
    for (const [at, word] of [...prefix.words, (parent << 8) | prefix.bits].entries())
      view.setUint32(index * size + 4 * at, word);
    view.setUint16((index + 1) * size - 2, ends.get(until) as number);
  }
  return { records: new Uint8Array(view.buffer), ends: [...ends.keys()] };
}

/** Returns the bans in force that contain a range, widest first. */
export function searchTables(
  tables: NetworkTables,
  ruleVersion: string,
  prefix: Prefix,
  now: number,
): FoundBan[] {
  const found: FoundBan[] = [];
  const table = tables[getTableName(ruleVersion, prefix)];
  if (table === undefined) return found;
  const { records, ends } = table;
  const { words } = prefix;
  const view = new DataView(records.buffer, records.byteOffset);
  const size = 4 * words.length + TAIL_BYTES;
  let number = 0;
  for (let high = records.length / size; number < high; ) {
    const middle = (number + high) >>> 1;
    let difference = 0;
    for (let at = 0; at < words.length; at++)
      difference ||= view.getUint32(middle * size + 4 * at) - (words[at] as number);
    if (difference > 0) high = middle;
    else number = middle + 1;
  }
  while (number > 0) {
    const end = number * size;
    const tail = view.getUint32(end - TAIL_BYTES);
    const range = { words: words.map((_, at) => view.getUint32(end - size + 4 * at)), bits: tail & 0xff };
    const until = ends[view.getUint16(end - 2)] as number;
    if (until > now && containsPrefix(range, prefix)) found.unshift({ network: formatPrefix(range), until });
    number = tail >>> 8;
  }
  return found;
}

/** Returns the different first halves of the addresses in an IPv6 table, each as two words. */
export function listFirstHalves({ records }: NetworkTables[string]): readonly (readonly [number, number])[] {
  const view = new DataView(records.buffer, records.byteOffset);
  const halves: [number, number][] = [];
  for (let at = 0, last = halves[0]; at < records.length; at += 16 + TAIL_BYTES) {
    const high = view.getUint32(at);
    const low = view.getUint32(at + 4);
    if (last?.[0] === high && last[1] === low) continue;
    last = [high, low];
    halves.push(last);
  }
  return halves;
}
