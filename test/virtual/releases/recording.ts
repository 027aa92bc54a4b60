/**
 * Gives a deployment the storage that the real code of an earlier commit has left behind.
 *
 * Each file in `recordings/` starts with a line that has the commit and the time. Each further line is a row, an SQL
 * statement or an alarm, with the names of the objects that have it. Bytes are percent-encoded.
 *
 * Never edit such a file. If it is missing, its test runs the commit from the Git history, and writes the file. The commits
 * before 0.2.0 were recorded with `@msgpack/msgpack` installed, and two local changes to the platform: that library and
 * `ipaddr.js` counted as pure modules with a real `Math.random`, and timers were rounded up to whole milliseconds.
 */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { SQLInputValue } from "node:sqlite";
import { releasedSource } from "../../../loadtest/tools/released.ts";
import { getRole } from "../../../simulation/virtual-platform/meter.ts";
import type { MeteredStorage } from "../../../simulation/virtual-platform/storage.ts";
import type { Deployment } from "../support/deployment.ts";

/** The releases whose special cases are recorded. */
export const COMMITS = {
  "0.2.0": "889b4318",
  "0.3.0": "7759ac5c",
  "0.4.0": "3267817b",
  "0.5.0": "cab5ddee",
  "0.8.0": "349987ae",
  "0.10.0": "cd78ee84",
  "0.11.0": "f2f74509f",
} as const;

type Site = Deployment<unknown>;

type Entry =
  | { readonly key: string; readonly value: unknown }
  | { readonly sql: string; readonly values: readonly SQLInputValue[] }
  | { readonly alarm: number };
type Line = Entry & { readonly objects: readonly string[] };

interface Header<Result> {
  readonly commit: string;
  readonly time: number;
  readonly result: Result;
}

export interface Recording<Result> {
  /** The file's name, without its extension. */
  readonly name: string;
  readonly commit: string;
  /** Uses the deployment while it runs that commit. The result is recorded too. */
  write(): Promise<Result>;
}

/** Fills a new deployment's storage, moves its clock to the time of the recording, and returns the result of `write`. */
export async function loadRecording<Result>(site: Site, recording: Recording<Result>): Promise<Result> {
  const file = join(import.meta.dirname, "recordings", `${recording.name}.jsonl`);
  if (!existsSync(file)) {
    writeFileSync(file, await record(site, recording));
    throw new Error(`Recorded ${file}. Commit it, and run the test again.`);
  }

  const texts = readFileSync(file, "utf8").trimEnd().split("\n");
  const [header, ...lines] = texts.map((text) => decode(JSON.parse(text))) as [Header<Result>, ...Line[]];
  await site.advanceTo(header.time);
  await createObjects(site, new Set(lines.flatMap(({ objects }) => objects)));

  for (const { name, storage } of site.objects()) {
    for (const line of lines.filter(({ objects }) => objects.includes(name))) {
      await writeEntry(storage, line);
    }
  }
  await site.redeploy();
  return header.result;
}

/** Creates the objects with an empty class, so that the product first runs when their rows are complete. */
async function createObjects(site: Site, names: ReadonlySet<string>): Promise<void> {
  class Empty {
    create(): void {}
  }
  await site.redeployObjects({ objects: () => ({ KeyOwner: Empty, RegionHub: Empty }) });

  const create = (name: string) =>
    site.platform.env.KEY_OWNER.getByName(
      name,
      getRole(name) === "hub" ? { locationHint: name } : {},
    ).create?.();
  await site.startIsolate().run(() => Promise.all(Array.from(names, create)));
}

async function writeEntry(storage: MeteredStorage, entry: Entry): Promise<void> {
  if ("key" in entry) {
    storage.kv.put(entry.key, entry.value);
  } else if ("sql" in entry) {
    storage.sql.exec(entry.sql, ...entry.values);
  } else {
    await storage.setAlarm(entry.alarm);
  }
}

async function record<Result>(site: Site, { commit, write }: Recording<Result>): Promise<string> {
  const source = releasedSource(commit);
  if (source === undefined) {
    throw new Error(`The Git history does not contain ${commit}`);
  }
  await site.redeploy({ source });
  const result = await write();

  // Most rows of the nine hubs are equal, and get one line.
  const objectsByEntry = new Map<string, string[]>();
  for (const { name, storage } of site.objects()) {
    for (const entry of readEntries(storage)) {
      const text = JSON.stringify(encode(entry));
      objectsByEntry.set(text, [...(objectsByEntry.get(text) ?? []), name]);
    }
  }
  const lines = Array.from(objectsByEntry, ([text, objects]) => ({ objects, ...JSON.parse(text) }));
  return [encode({ commit, time: site.now, result }), ...lines]
    .map((line) => `${JSON.stringify(line)}\n`)
    .join("");
}

function* readEntries({ rows, sql, alarm }: MeteredStorage): Iterable<Entry> {
  for (const [key, value] of rows) {
    yield { key, value };
  }

  const select = (query: string) => sql.exec(query) as Record<string, SQLInputValue>[];
  for (const { type, name, sql: definition } of select("SELECT * FROM sqlite_master WHERE sql NOT NULL")) {
    yield { sql: `${definition}`.replace(/\s+/g, " "), values: [] };
    for (const row of type === "table" ? select(`SELECT * FROM ${name}`) : []) {
      const values = Object.values(row);
      yield { sql: `INSERT INTO ${name} VALUES (${values.map(() => "?")})`, values };
    }
  }

  if (alarm !== null) {
    yield { alarm };
  }
}

const mapFields = (fields: object, change: (value: unknown) => unknown): object =>
  Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, change(value)]));

/** Replaces each value that JSON lacks by an object with one field, whose name starts with `$`. */
function encode(value: unknown): unknown {
  if (value instanceof Uint8Array) {
    const toHex = (byte: string): string => `%${byte.charCodeAt(0).toString(16).padStart(2, "0")}`;
    return {
      $bytes: Buffer.from(value)
        .toString("latin1")
        .replace(/[^\w.:=/-]/g, toHex),
    };
  }
  if (value instanceof Map) {
    return { $map: encode([...value]) };
  }
  if (value === undefined) {
    return { $undefined: true };
  }
  if (typeof value === "number" && !Number.isFinite(value)) {
    return { $number: String(value) };
  }
  if (typeof value !== "object" || value === null) {
    return value;
  }
  if (Array.isArray(value)) {
    return value.map(encode);
  }
  if (value.constructor !== Object) {
    throw new Error(`A recording cannot hold a ${value.constructor.name}`);
  }
  return mapFields(value, encode);
}

function decode(value: unknown): unknown {
  if (typeof value !== "object" || value === null) {
    return value;
  }
  if ("$bytes" in value) {
    const fromHex = (_: string, hex: string): string => String.fromCharCode(Number.parseInt(hex, 16));
    return new Uint8Array(Buffer.from(`${value.$bytes}`.replace(/%(..)/g, fromHex), "latin1"));
  }
  if ("$map" in value) {
    return new Map(decode(value.$map) as [unknown, unknown][]);
  }
  if ("$undefined" in value) {
    return undefined;
  }
  if ("$number" in value) {
    return Number(value.$number);
  }
  return Array.isArray(value) ? value.map(decode) : mapFields(value, decode);
}
