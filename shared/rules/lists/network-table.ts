/**
 * Banned networks in a binary form that an isolate searches as it arrives, without parsing or sorting it.
 *
 *     a record:  address (4 or 16 bytes) │ parent (3) │ prefix length (1) │ index in `ends` (2)
 *
 * Records are sorted by address, and then widest first. `parent` is the number, from 1, of the narrowest record that
 * contains this one. Two CIDR ranges are either disjoint or nested. So every range that contains an address is the last
 * record that starts at or before that address, or one of its ancestors.
 */
import type { NetworkList, NetworkTables } from "../../protocol/network-bans.ts";
import { buildMask } from "./ip-ranges.ts";
import { containsPrefix, formatPrefix, type Prefix, parseNetwork } from "./network.ts";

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

/**
 * Merges entries into tables, in linear time. A network's last entry counts. A table that changes loses the bans that
 * have ended by `now`.
 */
export function buildTables(
  entries: readonly TableEntry[],
  base: NetworkTables = {},
  now = 0,
): NetworkTables {
  const groups: Record<string, TableEntry[]> = {};
  for (const entry of entries) {
    const name = getTableName(entry[0], entry[1]);
    groups[name] ??= [];
    groups[name].push(entry);
  }
  const tables = { ...base };
  for (const [name, group] of Object.entries(groups)) {
    const table = mergeTable(
      base[name] ?? { records: new Uint8Array(), ends: [] },
      group.sort(compareEntries),
      now,
    );
    if (table.records.length > 0) {
      tables[name] = table;
    } else {
      delete tables[name];
    }
  }
  return tables;
}

type Table = NetworkTables[string];

function mergeTable(base: Table, sorted: readonly TableEntry[], now: number): Table {
  const words = [...(sorted[0] as TableEntry)[1].words];
  const size = 4 * words.length + TAIL_BYTES;
  const oldBytes = base.records.length;
  const old = new DataView(base.records.buffer, base.records.byteOffset);
  const view = new DataView(new ArrayBuffer(oldBytes + size * sorted.length));
  const ends: number[] = [];
  let count = 0;
  const append = (address: readonly number[], bits: number, until: number): void => {
    if (until <= now) {
      return;
    }
    let parent = count;
    while (parent > 0) {
      const tail = view.getUint32(parent * size - TAIL_BYTES);
      let differs = (tail & 0xff) >= bits;
      for (let at = 0; at < address.length && !differs; at++) {
        const word = view.getUint32((parent - 1) * size + 4 * at) ^ (address[at] as number);
        differs = (word & buildMask((tail & 0xff) - 32 * at)) !== 0;
      }
      if (!differs) {
        break;
      }
      parent = tail >>> 8;
    }
    for (let at = 0; at < address.length; at++) {
      view.setUint32(count * size + 4 * at, address[at] as number);
    }
    count += 1;
    view.setUint32(count * size - TAIL_BYTES, (parent << 8) | bits);
    // Neighbors from one import share their end.
    if (count === 1 || ends[ends.length - 1] !== until) {
      ends.push(until);
    }
    view.setUint16(count * size - 2, ends.length - 1);
  };
  let start = 0;
  /** Copies the old records that sort before a range, and skips the range's own. */
  const copyBefore = (range?: Prefix): void => {
    for (; start < oldBytes; start += size) {
      const bits = old.getUint8(start + size - 3);
      let order = range ? 0 : -1;
      for (let at = 0; at < words.length; at++) {
        words[at] = old.getUint32(start + 4 * at);
        order ||= (words[at] as number) - (range?.words[at] as number);
      }
      order ||= bits - (range?.bits as number);
      if (order > 0) {
        return;
      }
      if (order < 0) {
        append(words, bits, base.ends[old.getUint16(start + size - 2)] as number);
      }
    }
  };
  for (const [index, entry] of sorted.entries()) {
    const next = sorted[index + 1];
    if (next && compareEntries(entry, next) === 0) {
      continue;
    }
    copyBefore(entry[1]);
    append(entry[1].words, entry[1].bits, entry[2]);
  }
  copyBefore();
  return { records: new Uint8Array(view.buffer.slice(0, count * size)), ends };
}

export const parseBans = (bans: NetworkList["bans"]): TableEntry[] =>
  bans.map(([version, network, until]) => [version, parseNetwork(network) as Prefix, until]);

/** Applies bans and lifts in the text form. */
export const applyBans = (bans: NetworkList["bans"], base?: NetworkTables, now?: number): NetworkTables =>
  buildTables(parseBans(bans), base, now);

/** Returns the bans in force that contain a range, widest first. */
export function searchTables(
  tables: NetworkTables,
  ruleVersion: string,
  prefix: Prefix,
  now: number,
): FoundBan[] {
  const found: FoundBan[] = [];
  const table = tables[getTableName(ruleVersion, prefix)];
  if (table === undefined) {
    return found;
  }
  const { records, ends } = table;
  const { words } = prefix;
  const view = new DataView(records.buffer, records.byteOffset);
  const size = 4 * words.length + TAIL_BYTES;
  let number = 0;
  for (let high = records.length / size; number < high;) {
    const middle = (number + high) >>> 1;
    let difference = 0;
    for (let at = 0; at < words.length; at++) {
      difference ||= view.getUint32(middle * size + 4 * at) - (words[at] as number);
    }
    if (difference > 0) {
      high = middle;
    } else {
      number = middle + 1;
    }
  }
  while (number > 0) {
    const end = number * size;
    const tail = view.getUint32(end - TAIL_BYTES);
    const range = { words: words.map((_, at) => view.getUint32(end - size + 4 * at)), bits: tail & 0xff };
    const until = ends[view.getUint16(end - 2)] as number;
    if (until > now && containsPrefix(range, prefix)) {
      found.unshift({ network: formatPrefix(range), until });
    }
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
    if (last?.[0] === high && last[1] === low) {
      continue;
    }
    last = [high, low];
    halves.push(last);
  }
  return halves;
}

/** Returns the ranges of a rule version that are in force. It skips a table with more than `max` records. */
export function listRanges(
  tables: NetworkTables,
  ruleVersion: string,
  max: number,
  now: number,
): readonly Prefix[] {
  const ranges: Prefix[] = [];
  for (const length of [1, 4]) {
    const { records = new Uint8Array(), ends = [] } = tables[`${ruleVersion}.${length}`] ?? {};
    const view = new DataView(records.buffer, records.byteOffset);
    const size = 4 * length + TAIL_BYTES;
    if (records.length > max * size) {
      continue;
    }

    for (let end = size; end <= records.length; end += size) {
      const words = Array.from({ length }, (_, at) => view.getUint32(end - size + 4 * at));
      if ((ends[view.getUint16(end - 2)] as number) > now) {
        ranges.push({ words, bits: view.getUint8(end - 3) });
      }
    }
  }
  return ranges;
}
