/**
 * Converts the rows that earlier releases stored in a hub. It runs at each start, before any store reads a row.
 *
 * Each step recognizes its old rows with at most two reads, so a hub without any writes nothing. A step removes the sign
 * of the old form with its last write, so an interrupted step is repeated. Version 0.10.0 reads all results.
 */
import { Feed } from "../../shared/hub/feed.ts";
import type { StoredEntry } from "../../shared/protocol/list-entries.ts";
import type { NetworkList } from "../../shared/protocol/network-bans.ts";
import { applyBans } from "../../shared/rules/lists/network-table.ts";
import type { EpochMs } from "../../shared/time.ts";
import type { Kv } from "../kv.ts";
import { BLOCK_PREFIX, BLOCKS_STORED_MAX, BlockStore } from "./bans/block-store.ts";
import { getEntryRowName, TAGS_ROW, type TagsRow } from "./bans/list-store.ts";
import { NETWORK_PREFIX, type NetworkRow, type StoredBan } from "./bans/network-rows.ts";
import { compareChanges, getNetworkName, toChange } from "./bans/network-store.ts";
import { CLAIMS_ROW, TAG_DIGITS } from "./claims/claim-rows.ts";

/** The bytes of reports that are moved into one row. The platform's limit is 2 MB. */
const REPORT_ROW_BYTES = 1_000_000;

export function migrateHub(kv: Kv, now: EpochMs): void {
  listManualBans(kv, now);
  moveAutomaticBans(kv);
  addNetworkList(kv, now);
  joinReports(kv);
}

function readFirstRow<Row>(kv: Kv, prefix: string): Row | undefined {
  const [first] = kv.list<Row>({ prefix, limit: 1 });
  return first?.[1];
}

/**
 * Version 0.1.0 stored a manual ban only as an announcement, without an entry in the list of bans. Finding those bans
 * takes a scan, which is skipped once the list store has cached its tags after this step.
 */
function listManualBans(kv: Kv, now: EpochMs): void {
  if (readFirstRow(kv, BLOCK_PREFIX) === undefined) {
    return;
  }
  const [, , isMigrated] = (kv.get(TAGS_ROW) as TagsRow | undefined) ?? [];
  if (isMigrated) {
    return;
  }

  // Without this row, the list store collects the tags from the entries.
  kv.delete(TAGS_ROW);

  const feed = new Feed("");
  new BlockStore({ kv }, feed).load(now);
  for (const { ruleVersion, key, label, manual, bannedUntil } of feed.listActive(BLOCKS_STORED_MAX, now)) {
    const name = getEntryRowName("blocks", ruleVersion, key);
    if (manual === undefined && kv.get(name) === undefined) {
      kv.put(name, { ruleVersion, key, label, until: bannedUntil } satisfies StoredEntry);
    }
  }
}

/** Versions up to 0.5.0 stored automatic bans in the row `auto-bans`, by their tags. They become claims without a rule. */
function moveAutomaticBans(kv: Kv): void {
  const bans = kv.get("auto-bans") as Map<number, EpochMs> | undefined;
  if (bans === undefined) {
    return;
  }

  const added = Array.from(bans, ([tag, end]) => [tag.toString(16).padStart(TAG_DIGITS, "0"), end] as const);
  const stored = (kv.get(CLAIMS_ROW) as Map<string, number> | undefined) ?? new Map<string, number>();
  // The added claims go before the first heading. Their ends replace those of any stored claims with the same tags.
  kv.put(CLAIMS_ROW, new Map([...added, ...stored, ...added]));
  kv.delete("auto-bans");
}

/**
 * Version 0.4.0 stored banned networks without the list for isolates. It changed only the first row, so after a rollback
 * to it, that row can be missing, or have a network that a later row has too.
 */
function addNetworkList(kv: Kv, now: EpochMs): void {
  const first = readFirstRow<NetworkRow>(kv, NETWORK_PREFIX);
  if (first === undefined || first.list !== undefined) {
    return;
  }

  const rows = new Map(kv.list<NetworkRow>({ prefix: NETWORK_PREFIX }));
  const newest = new Map<string, StoredBan>();
  for (const ban of [...rows.values()].flatMap(({ bans }) => bans)) {
    if (compareChanges(ban, newest.get(getNetworkName(ban))) > 0) {
      newest.set(getNetworkName(ban), ban);
    }
  }
  const isNewest = (ban: StoredBan): boolean => newest.get(getNetworkName(ban)) === ban;

  for (const [name, { bans }] of rows) {
    if (!bans.every(isNewest)) {
      kv.put(name, { bans: bans.filter(isNewest) } satisfies NetworkRow);
    }
  }

  const active = [...newest.values()].filter(({ until }) => until > now);
  const id = active.length > 0 ? `${crypto.randomUUID()}.0` : "";
  const list: NetworkList = { id, bans: [], tables: applyBans(active.map(toChange), undefined, now) };
  const bans = rows.get(NETWORK_PREFIX)?.bans.filter(isNewest) ?? [];
  kv.put(NETWORK_PREFIX, { bans, list } satisfies NetworkRow);
}

/**
 * The previews stored each isolate's last report in a row of its own. The metrics plug-in reads only rows with several
 * reports. It keeps one report for each isolate, so a report that is moved twice counts once.
 */
function joinReports(kv: Kv): void {
  const reports = [...kv.list<{ readonly report: Uint8Array }>({ prefix: "report:" })];
  if (reports.length === 0) {
    return;
  }

  let number = [...kv.list({ prefix: "reporters:" })].length;
  let row: object[] = [];
  let bytes = 0;
  for (const [, stored] of reports) {
    if (bytes > 0 && bytes + stored.report.length > REPORT_ROW_BYTES) {
      kv.put(`reporters:${number}`, row);
      [number, row, bytes] = [number + 1, [], 0];
    }
    row.push(stored);
    bytes += stored.report.length;
  }
  kv.put(`reporters:${number}`, row);

  for (const [name] of reports) {
    kv.delete(name);
  }
}
