/**
 * One of the two Durable Objects that collect the usage of a rule's clients. Parts from hubs are stored in a
 * journal before they are acknowledged. Once an hour, the collector adds them to the `usage` table. It
 * fetches missing parts from the other collector.
 *
 *     parts ─▶ journal (a row per delivery) ─▶ once an hour: `usage` (a row per client and day, with its hours)
 *                └──▶ retained until the other collector has them, too
 *
 * The usage that owners hold goes straight into `usage`. Each collector receives it from the owners.
 *
 * A day can have a million rows, so every job that parses or deletes whole days runs in steps (`steps.ts`).
 */

import { ERASE_CLIENT, RETENTION_DAYS } from "../../coordinator/plugin-data/usage-tables.ts";
import type { Database } from "./database.ts";
import { PROGRESS_NAME } from "./day-summation.ts";
import { deleteExpiredRows, KEYED_TABLES } from "./expired-rows.ts";
import { FinalUsageTable } from "./final-usage.ts";
import { isHourExpired, Ledger, type SourcePositions } from "./logic/ledger.ts";
import { foldIntoOthers, OTHERS } from "./logic/others.ts";
import { type AckedSeqs, HOUR_MS, parseUsageParts, type UsagePart } from "./logic/parts.ts";
import type { HeldUsage, UsageQuery, UsageResultRow } from "./logic/usage-query.ts";
import { runAtOnce, STEP_ROWS, type Steps } from "./steps.ts";
import { UsageCompaction } from "./usage-compaction.ts";
import { UsageDays } from "./usage-days.ts";
import { UsageHolders } from "./usage-holders.ts";
import { readOverview } from "./usage-overview.ts";
import { findPageEnd, type ScanResult, type ScanSource, scanUsage } from "./usage-scan.ts";

/**
 * At this number of unflushed journal rows, the journal is flushed to the table early, because all of them
 * are read at the next start.
 */
const JOURNAL_MAX = 1_000;
/**
 * The journal is also flushed early at this number of (client, hour) pairs in memory, because a flush is one step.
 * It takes up to 30 µs for each pair.
 */
const LEDGER_MAX = 40_000;
/**
 * Once the table has this many clients of a day, new clients share one counter. Otherwise made-up keys could fill the
 * storage.
 */
const NEW_CLIENTS_MAX = 1_000_000;
/** The maximum length of a row, in characters. The platform's limit is 2 MB. */
const ROW_LENGTH_MAX = 500_000;
/** The maximum number of sources in one row of `usage_state`. */
const SOURCES_PER_ROW = 10_000;
/**
 * The maximum length of a reply to the other collector, in characters. That collector may have to flush all of it in
 * one step.
 */
const SYNC_REPLY_LENGTH_MAX = 500_000;

interface CollectorState extends ScanSource {
  readonly compaction: UsageCompaction;
  readonly holders: UsageHolders;
  readonly finalUsage: FinalUsageTable;
}

export class Collector {
  readonly #database: Database;
  readonly #onOverflow: ((day: number) => void) | undefined;
  readonly #stepRows: number;
  #state: CollectorState | undefined;
  #hasBacklog = false;
  /** The numbers of the last journal row that was flushed to the table, and of the last one received. */
  #lastFlushed = 0;
  #lastReceived = 0;
  /**
   * The last journal row that the other collector does not need. It is not stored, because every start is
   * followed by a sync.
   */
  #lastReplicated = 0;
  /** The latest hour with usage that is not in the table. */
  #latestHour = 0;

  /** @param onOverflow is called once for each day that gets a row for OTHERS */
  constructor(database: Database, onOverflow?: (day: number) => void, stepRows: number = STEP_ROWS) {
    this.#stepRows = stepRows;
    this.#database = database;
    this.#onOverflow = onOverflow;
  }

  #open(): CollectorState {
    if (this.#state !== undefined) {
      return this.#state;
    }
    for (const table of [
      "usage_journal (number INTEGER PRIMARY KEY, parts TEXT)",
      "usage_state (name TEXT PRIMARY KEY, value TEXT) WITHOUT ROWID",
    ]) {
      this.#database.exec(`CREATE TABLE IF NOT EXISTS ${table}`);
    }
    const state = new Map(
      Array.from(this.#database.exec("SELECT name, value FROM usage_state"), ({ name, value }) => [
        name,
        value,
      ]),
    );
    const sources = [...state].filter(([name]) => String(name).startsWith("sources"));
    const ledger = new Ledger(Object.assign({}, ...sources.map(([, value]) => JSON.parse(String(value)))));
    this.#lastFlushed = Number(state.get("written") ?? 0);
    this.#lastReceived = this.#lastFlushed;
    this.#lastReplicated = 0;
    const journal = "SELECT number, parts FROM usage_journal WHERE number > ? ORDER BY number";
    for (const { number, parts } of this.#database.exec(journal, this.#lastFlushed)) {
      const replayed = parseUsageParts(String(parts));
      this.#trackLatestHour(replayed);
      // These parts were accepted before the restart, so their age does not matter.
      for (const part of ledger.acceptNewParts(replayed, 0)) {
        ledger.count(part);
      }
      this.#lastReceived = Number(number);
    }

    const [database, stepRows] = [this.#database, this.#stepRows];
    const days = new UsageDays(database, {
      firstUnsummedDay: Number(state.get("summed") ?? 0),
      progress: state.has(PROGRESS_NAME) ? JSON.parse(String(state.get(PROGRESS_NAME))) : undefined,
      stepRows,
      onOverflow: this.#onOverflow,
    });
    this.#state = {
      database,
      stepRows,
      ledger,
      days,
      compaction: new UsageCompaction(database, days, stepRows),
      holders: new UsageHolders(this.#database),
      finalUsage: new FinalUsageTable(this.#database),
    };
    return this.#state;
  }

  #trackLatestHour(parts: readonly UsagePart[]): void {
    for (const { hour } of parts) {
      this.#latestHour = Math.max(this.#latestHour, hour);
    }
  }

  /**
   * Stores new parts before it returns.
   * @param hour the current hour
   * @returns the last stored sequence number of each source
   */
  ingest(parts: readonly UsagePart[], hour: number): AckedSeqs {
    const state = this.#open();
    const { ledger } = state;
    if (hour > this.#latestHour && ledger.size > 0) {
      this.#flush(state, hour);
    }
    const newParts = ledger.acceptNewParts(parts, hour).map((part) => {
      const capped = capNewClients(part, state);
      ledger.count(capped);
      return capped;
    });
    if (newParts.length > 0) {
      for (const parts of splitIntoRows(newParts)) {
        this.#lastReceived += 1;
        this.#database.exec("INSERT INTO usage_journal VALUES (?, ?)", this.#lastReceived, parts);
      }
      this.#trackLatestHour(newParts);
      if (this.#lastReceived - this.#lastFlushed >= JOURNAL_MAX || ledger.size >= LEDGER_MAX) {
        this.#flush(state, hour);
      }
    }
    return Object.fromEntries(parts.map(({ source }) => [source, ledger.getAckedSeq(source)]));
  }

  /** Stores a snapshot of an owner, and counts the usage that is new in it. */
  ingestHeld(snapshot: HeldUsage): void {
    const state = this.#open();
    const { days, holders } = state;
    const costs = holders.store(snapshot);
    if (costs.size === 0) {
      return;
    }
    const { key, label } = snapshot;
    const day = Math.floor(Math.max(...costs.keys()) / 24);
    const hasOwnRow = isKnown(state, day, key) || days.countClients(day) < NEW_CLIENTS_MAX;
    days.addForClient(hasOwnRow ? key : OTHERS, hasOwnRow ? label : null, costs);
  }

  get holders(): UsageHolders {
    return this.#open().holders;
  }

  get finalUsage(): FinalUsageTable {
    return this.#open().finalUsage;
  }

  /** Deletes the expired rows that a flush leaves. */
  *deleteExpired(hour: number): Steps<void> {
    // Without further parts there is no sync, which would drop the journal's rows.
    yield* this.recordPeerProgress({}, hour);
    yield* deleteExpiredRows(this.#database, (hour - (RETENTION_DAYS + 1) * 24) * HOUR_MS, this.#stepRows);
  }

  /** Flushes all usage to the table without waiting for more parts. Returns false if no data is left. */
  flush(hour: number): boolean {
    this.#flush(this.#open(), hour);
    const hasData = ["usage", ...KEYED_TABLES].some(
      (table) => [...this.#database.exec(`SELECT 1 FROM ${table} LIMIT 1`)].length > 0,
    );

    // The caller may now delete the tables. They are created again when needed.
    if (!hasData) {
      this.#state = undefined;
    }
    return hasData;
  }

  /** True if the last flush has left work for `compact`. After a restart, the next flush finds that work again. */
  get hasBacklog(): boolean {
    return this.#hasBacklog;
  }

  /** Runs the next step of the backlog. */
  compact(): void {
    this.#compact(this.#stepRows);
  }

  #compact(rows: number): void {
    const { compaction, days } = this.#open();
    this.#hasBacklog = compaction.run(rows);
    this.#saveState("summed", String(days.firstUnsummedDay));
  }

  #flush({ ledger, days, compaction }: CollectorState, hour: number): void {
    days.add(ledger.pending);
    this.#lastFlushed = this.#lastReceived;
    this.#saveState("written", String(this.#lastReceived));
    this.#database.exec("DELETE FROM usage_state WHERE name LIKE 'sources%'");
    const sources = Object.entries(ledger.sources);
    for (let from = 0; from < sources.length; from += SOURCES_PER_ROW) {
      const chunk: SourcePositions = Object.fromEntries(sources.slice(from, from + SOURCES_PER_ROW));
      this.#saveState(`sources ${from}`, JSON.stringify(chunk));
    }

    compaction.advanceTo(hour);
    this.#compact(this.#stepRows - ledger.size);
    ledger.clearPending();
    this.#trimJournal();
  }

  #saveState(name: string, value: string): void {
    this.#database.exec("INSERT OR REPLACE INTO usage_state VALUES (?, ?)", name, value);
  }

  /** The last stored sequence number of each source. */
  get ackedSeqs(): AckedSeqs {
    return this.#open().ledger.ackedSeqs;
  }

  /**
   * The parts that the other collector is missing, in order of arrival.
   * @param hour the current hour
   */
  getMissingParts(through: AckedSeqs, hour: number): readonly UsagePart[] {
    this.#advanceReplication(through, hour);
    const missing: UsagePart[] = [];
    let length = 0;
    for (const { parts } of this.#readUnreplicated()) {
      const text = String(parts);
      const rowParts = parseUsageParts(text).filter((part) => isMissing(part, through, hour));
      if (rowParts.length > 0) {
        length += text.length;
      }
      if (length > SYNC_REPLY_LENGTH_MAX && missing.length > 0) {
        break;
      }
      missing.push(...rowParts);
    }
    return missing;
  }

  /**
   * Records which parts the other collector has. Deletes the journal rows that both collectors have and that
   * are flushed.
   * @param hour the current hour
   */
  *recordPeerProgress(through: AckedSeqs, hour: number): Steps<void> {
    while (!this.#advanceReplication(through, hour)) {
      yield;
    }
  }

  /** One step of that. Returns false if it has stopped early, after the length of a reply. */
  #advanceReplication(through: AckedSeqs, hour: number): boolean {
    this.#open();
    let length = 0;
    for (const { number, parts } of this.#readUnreplicated()) {
      const text = String(parts);
      const isStepOver = length > SYNC_REPLY_LENGTH_MAX;
      if (isStepOver || parseUsageParts(text).some((part) => isMissing(part, through, hour))) {
        break;
      }
      this.#lastReplicated = Number(number);
      length += text.length;
    }

    this.#trimJournal();
    return length <= SYNC_REPLY_LENGTH_MAX;
  }

  #readUnreplicated(): Iterable<Record<string, unknown>> {
    const query = "SELECT number, parts FROM usage_journal WHERE number > ? ORDER BY number";
    return this.#database.exec(query, this.#lastReplicated);
  }

  #trimJournal(): void {
    const done = Math.min(this.#lastReplicated, this.#lastFlushed);
    if (done > 0) {
      this.#database.exec("DELETE FROM usage_journal WHERE number <= ?", done);
    }
  }

  /** Deletes a client's usage everywhere. Returns the deleted days. */
  deleteClient(key: string, hour: number): readonly number[] {
    const state = this.#open();
    this.#flush(state, hour);
    this.#database.exec(ERASE_CLIENT.usage_journal, key);
    state.holders.deleteClient(key);
    state.finalUsage.deleteClient(key);
    return state.days.deleteClient(key, hour);
  }

  /** Reads usage by time and key. Throws `ResultTooLargeError` if the query is too large. */
  scan(query: UsageQuery): Steps<ScanResult> {
    return scanUsage(this.#open(), query);
  }

  /** Like `scan`, but in one step. Use it only for small queries, such as those for one key. */
  read(query: UsageQuery): readonly UsageResultRow[] {
    return runAtOnce(this.scan(query)).rows;
  }

  /** Returns the last key of the page that begins after a key. */
  findPageEnd(query: UsageQuery, after: string): string {
    return findPageEnd(this.#open(), query, after);
  }

  readOverview(query: UsageQuery): Steps<readonly UsageResultRow[]> {
    return readOverview(this.#open(), query);
  }

  /** True if some usage of the query's client, or of the clients of its page, may be in the row of OTHERS. */
  mayLackUsage({ from, to, key, large }: UsageQuery): boolean {
    const readOthers = (): readonly UsageResultRow[] => this.read({ from, to, by: "day", key: OTHERS });
    return key === undefined
      ? large !== undefined && readOthers().length > 0
      : readOthers().some(([, at]) => !isKnown(this.#open(), at / 24, key));
  }

  /** False if the other collector has all parts that it could still accept from this one. */
  get hasJournal(): boolean {
    this.#open();
    return [...this.#database.exec("SELECT 1 FROM usage_journal LIMIT 1")].length > 0;
  }
}

/** A known client keeps its own row on a day that has too many clients. */
const isKnown = ({ ledger, days }: CollectorState, day: number, key: string): boolean =>
  days.listKnown(day, [key]).size > 0 || ledger.has(day, key);

/** Merges the clients above NEW_CLIENTS_MAX into one shared row, before anything is stored. */
function capNewClients(part: UsagePart, { ledger, days }: CollectorState): UsagePart {
  const day = Math.floor(part.hour / 24);
  // Only the table counts, because it does not shrink. So no client has its own row for just a part of a day.
  if (days.countClients(day) < NEW_CLIENTS_MAX) {
    return part;
  }

  const known = days.listKnown(
    day,
    part.rows.map(([key]) => key),
  );
  return { ...part, rows: foldIntoOthers(part.rows, (key) => known.has(key) || ledger.has(day, key)) };
}

/**
 * True if a collector still needs a part. Expired parts are never needed, because a collector rejects them.
 */
const isMissing = ({ source, seq, hour: usedAt }: UsagePart, through: AckedSeqs, hour: number): boolean =>
  seq > (through[source] ?? 0) && !isHourExpired(usedAt, hour);

/** Splits parts into JSON texts that fit into a row each. */
function* splitIntoRows(parts: readonly UsagePart[]): Iterable<string> {
  let [texts, length]: [string[], number] = [[], 0];
  for (const part of parts) {
    const text = JSON.stringify(part);
    if (texts.length > 0 && length + text.length > ROW_LENGTH_MAX) {
      yield `[${texts.join()}]`;
      [texts, length] = [[], 0];
    }
    texts.push(text);
    length += text.length;
  }
  yield `[${texts.join()}]`;
}
