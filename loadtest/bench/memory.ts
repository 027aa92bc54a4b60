/**
 * Memory: bytes per key, of ours and of others, and one isolate under millions of clients.
 *
 * Each is measured in a process of its own, which this file also is: it fills, collects garbage and tells what
 * grew. Clients' addresses are made on the way, as a request brings them: a limiter that keeps a text pays for it.
 */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { formatNumber, formatShortDuration } from "../../cli/terminal/columns.ts";
import { SETS } from "../../shared/isolate/client-table.ts";
import { ENTRY_BYTES, SET_SIZE } from "../../shared/isolate/entry.ts";
import { addressOf } from "./addresses.ts";
import { OTHERS } from "./others.ts";
import { type Count, ours } from "./ours.ts";
import { atMost, type Columns, type Context, fixed, type Outcome, outcome, tabulate } from "./part.ts";

/** Keys for the bytes per key. */
const KEYS = 100_000;
/** Another state is filled with so many keys before, so that code and its feedback are there already. */
const WARM_KEYS = 2_000;

/** What one state came to at a number of clients. */
interface Measured {
  readonly name: string;
  readonly clients: number;
  /** `heapUsed` and `external`, which has the array buffers in it. */
  readonly bytes: number;
  readonly heapUsed: number;
  readonly external: number;
  readonly arrayBuffers: number;
  readonly seconds: number;
  /** Ours: how many clients have an entry of their own. */
  readonly entries: number | undefined;
}

const megabytes = (bytes: number): string => `${fixed(bytes / 1e6)} MB`;

const COLUMNS: Columns<Measured> = {
  "": ({ name }) => name,
  clients: ({ clients }) => formatNumber(clients),
  "bytes a key": ({ bytes, clients }) => (bytes / clients).toFixed(1),
  "in all": ({ bytes }) => megabytes(bytes),
  entries: ({ entries }) => (entries === undefined ? "" : formatNumber(entries)),
  "filled in": ({ seconds }) => formatShortDuration(1000 * seconds),
};

export async function bench({ progress }: Context): Promise<Outcome> {
  const names = ["ours", ...Object.keys(OTHERS)];
  const filled: Measured[] = [];
  for (const name of names) progress(filled.push(...(await inChild(name, [KEYS]))) / (names.length + 2));
  const [few, many] = (await inChild("ours", [1_000_000, 10_000_000])) as [Measured, Measured];
  // The table is the only thing of ours in array buffers, and has its full size by then.
  const [entries, bytes] = [SETS * SET_SIZE, (filled[0] as Measured).arrayBuffers];
  // No goal may be met because a reading went wrong.
  if (few.bytes < bytes) throw new Error(`an isolate measured ${few.bytes} bytes, less than its table`);
  const table = { entries, bytes, bytesPerEntry: bytes / entries };
  const ratio = many.bytes / few.bytes;
  const text = [
    "Memory of one isolate",
    tabulate([...filled, few, many], COLUMNS),
    `Ours is a table that has grown to its full size: ${formatNumber(entries)} entries of ${table.bytesPerEntry.toFixed(1)} bytes, ${megabytes(bytes)}.`,
  ];
  const perKey = filled.map((one) => ({ ...one, bytesPerKey: one.bytes / KEYS }));
  // What the table has besides, such as a few words for each rule, is next to nothing.
  const isSmall = ENTRY_BYTES <= 40 && table.bytesPerEntry <= 1.01 * ENTRY_BYTES;
  return outcome(text, { keys: KEYS, perKey, table, isolate: { few, many, ratio } }, [
    { text: "at most 40 bytes for a key's entry", actual: ENTRY_BYTES, met: isSmall },
    atMost(
      "one isolate holds at most 16 MB after 10 million clients, none of whom has to ask",
      many.bytes / 1e6,
      16,
    ),
    atMost("10 million clients take what 1 million do, as a ratio", ratio, 1.05),
  ]);
}

async function inChild(name: string, stops: readonly number[]): Promise<readonly Measured[]> {
  const args = ["--expose-gc", import.meta.filename, name, ...stops.map(String)];
  return JSON.parse((await promisify(execFile)(process.execPath, args)).stdout) as Measured[];
}

async function fill(count: Count, from: number, to: number): Promise<void> {
  for (let index = from; index < to; index++) {
    const counted = count(addressOf(index));
    if (counted instanceof Promise) await counted;
  }
}

async function held(): Promise<NodeJS.MemoryUsage> {
  // A collection leaves buffers and weakly held things to the next turn, and to the next collection.
  for (let time = 0; time < 3; time++) {
    globalThis.gc?.();
    await new Promise(setImmediate);
  }
  return process.memoryUsage();
}

/** States that live as long as this process. One that died between two readings would make the other look small. */
const kept: Count[] = [];

if (import.meta.main) {
  const [name = "", ...stops] = process.argv.slice(2);
  kept.push(OTHERS[name]?.() ?? ours().decide);
  await fill(kept[0] as Count, 0, WARM_KEYS);
  const before = await held();
  const own = name in OTHERS ? undefined : ours();
  kept.push((own?.decide ?? OTHERS[name]?.()) as Count);
  const measured: Measured[] = [];
  for (const clients of stops.map(Number)) {
    const start = performance.now();
    await fill(kept[1] as Count, measured.at(-1)?.clients ?? 0, clients);
    const seconds = (performance.now() - start) / 1000;
    const after = await held();
    const [heapUsed, external] = [after.heapUsed - before.heapUsed, after.external - before.external];
    const grown = { heapUsed, external, arrayBuffers: after.arrayBuffers - before.arrayBuffers };
    const entries = own?.clients.table.size;
    measured.push({ name, clients, ...grown, bytes: heapUsed + external, seconds, entries });
  }
  process.stdout.write(JSON.stringify(measured));
}
