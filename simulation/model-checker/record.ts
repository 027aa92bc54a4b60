/**
 * The results of the last complete run, in `searched.json` and in the manual's table. Each world also has a
 * fingerprint: a hash of a few sampled orders. It shows which worlds a code change affects, without needing the Git
 * history.
 */
import { createHash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { drawBelow, seededRandom } from "../tools/random.ts";
import type { WorldEvent } from "./events.ts";
import type { ModelWorld } from "./model-world.ts";
import { listScripts, type Script, type WorldSpec } from "./scripts.ts";
import { Snapshotter } from "./snapshot.ts";

const RECORD = new URL("./searched.json", import.meta.url);
const PAGE = new URL("../../docs/contributing/model-checking.md", import.meta.url);

/** The number of sampled orders in a fingerprint, and the maximum number of events in each. */
const SAMPLES = 40;
const SAMPLE_EVENTS = 100;

export interface Recorded {
  /** A decimal string, because JSON has no big integers. */
  readonly orders: string;
  readonly fingerprint: string;
}

/** By the name of the world. */
export type SearchRecord = Readonly<Record<string, Recorded>>;

export const readRecord = (): SearchRecord => JSON.parse(readFileSync(RECORD, "utf8"));

/** Hashes the possible events and the transcripts of a fixed sample of orders. */
export function getFingerprint(World: typeof ModelWorld, spec: WorldSpec): string {
  const hash = createHash("sha256").update(JSON.stringify({ ...spec, about: "" }));
  const random = seededRandom(1);
  const scripts = listScripts(spec);
  for (let sample = 0; sample < SAMPLES; sample += 1) {
    const world = new World(scripts[drawBelow(random, scripts.length)] as Script, (line) =>
      hash.update(line),
    );
    const snapshotter = new Snapshotter(world);
    for (let step = 0; step < SAMPLE_EVENTS && world.violation === undefined; step += 1) {
      const events = world.events(() => snapshotter.take(world.scheduler.now).times);
      if (events.length === 0) {
        break;
      }
      hash.update(JSON.stringify(events));
      world.play(events[drawBelow(random, events.length)] as WorldEvent);
    }
    hash.update(world.violation?.text ?? "");
  }
  return hash.digest("hex").slice(0, 12);
}

export const formatFaults = ({ faults }: WorldSpec): string =>
  Object.entries(faults)
    .map(([fault, max]) => (max > 1 ? `${fault}×${max}` : fault))
    .join(", ");

export function formatWorldTable(worlds: readonly WorldSpec[], record: SearchRecord): string {
  const rows = worlds
    .filter(({ name }) => name in record)
    .map((world) => {
      const { name, about, isolates, requests, pauses } = world;
      const orders = BigInt(record[name]?.orders ?? 0).toLocaleString("en-US");
      return `| \`${name}\` | ${about} | ${isolates}/${requests}/${pauses} | ${formatFaults(world)} | ${orders} |\n`;
    });
  return `| world | rules | size | faults | orders |\n|---|---|---|---|--:|\n${rows.join("")}`;
}

export function writeRecord(worlds: readonly WorldSpec[], record: SearchRecord): void {
  writeFileSync(RECORD, `${JSON.stringify(record, null, 2)}\n`);
  writeFileSync(
    PAGE,
    readFileSync(PAGE, "utf8").replace(/^\| world \|.*\n(\|.*\n)+/m, formatWorldTable(worlds, record)),
  );
}
