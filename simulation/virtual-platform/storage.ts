/**
 * The storage of one Durable Object, which counts the rows that are read and written. For SQL, it counts the rows that
 * a statement returns or changes. Cloudflare also bills the rows that a statement scans, and those of indexes.
 */
import { DatabaseSync, type SQLInputValue, type StatementSync } from "node:sqlite";

export interface StorageListener {
  onRead(rows: number): void;
  onWrite(rows: number): void;
  onAlarmSet(time: number): void;
  /** Is called before each change, with a function that reverts it. Changes must be reverted newest first. */
  readonly beforeChange?: ((revert: () => void) => void) | undefined;
}

interface ListOptions {
  readonly prefix?: string;
  readonly start?: string;
  readonly startAfter?: string;
  readonly end?: string;
  readonly limit?: number;
  readonly reverse?: boolean;
}

/** Copies plain data. It is several times faster than `structuredClone`. */
export function copy<T>(value: T): T {
  if (typeof value !== "object" || value === null) {
    return value;
  }
  if (value instanceof Uint8Array) {
    return new Uint8Array(value) as T;
  }
  if (Array.isArray(value)) {
    return value.map(copy) as T;
  }
  if (value instanceof Map) {
    return new Map(Array.from(value, copy)) as T;
  }
  if (value.constructor !== Object) {
    return structuredClone(value);
  }
  const fields = { ...value } as Record<string, unknown>;
  for (const name in fields) {
    const field = fields[name];
    if (typeof field === "object") {
      fields[name] = copy(field);
    }
  }
  return fields as T;
}

const toCursor = (rows: unknown[]): object =>
  Object.assign(rows, { toArray: () => rows, one: () => rows[0] });

export class MeteredStorage {
  /** The time of the alarm. The platform clears it when the alarm fires. */
  alarm: number | null = null;
  readonly #listener: StorageListener;
  #rows = new Map<string, unknown>();
  /** The statements that built the database, if changes can be reverted. SQLite could not commit just the older ones. */
  #history: (readonly [query: string, values: SQLInputValue[]])[] = [];
  #database: { readonly sqlite: DatabaseSync; readonly statements: Map<string, StatementSync> } | undefined;

  constructor(listener: StorageListener) {
    this.#listener = listener;
  }

  /** The key-value rows, for inspection. Reading them is not counted. */
  get rows(): ReadonlyMap<string, unknown> {
    return this.#rows;
  }

  readonly kv = {
    get: (key: string): unknown => {
      this.#listener.onRead(1);
      return copy(this.#rows.get(key));
    },
    put: (key: string, value: unknown): void => {
      this.#beforeRowChange(key);
      this.#listener.onWrite(1);
      this.#rows.set(key, copy(value));
    },
    delete: (key: string): boolean => {
      if (this.#rows.has(key)) {
        this.#beforeRowChange(key);
      }
      const existed = this.#rows.delete(key);
      if (existed) {
        this.#listener.onWrite(1);
      }
      return existed;
    },
    list: ({ prefix = "", start = "", startAfter, end, limit, reverse }: ListOptions = {}): unknown[] => {
      const keys = [...this.#rows.keys()]
        .filter((key) => key.startsWith(prefix) && key >= start)
        .filter((key) => (end === undefined || key < end) && (startAfter === undefined || key > startAfter))
        .sort();
      const found = (reverse ? keys.reverse() : keys).slice(0, limit);
      this.#listener.onRead(Math.max(1, found.length));
      return found.map((key) => [key, copy(this.#rows.get(key))]);
    },
  };

  readonly sql = {
    exec: (query: string, ...values: SQLInputValue[]): object => {
      // Most objects never create a table, and a database for each would take too much memory.
      if (
        this.#database === undefined &&
        this.#history.length === 0 &&
        /^\s*SELECT .* FROM sqlite_master/is.test(query)
      ) {
        return toCursor([]);
      }
      const countChanges = (): number => Number(this.#prepare("SELECT total_changes() AS n").get()?.n);
      const before = countChanges();
      const isRecorded = this.#listener.beforeChange !== undefined && !/^\s*SELECT/i.test(query);
      if (isRecorded) {
        this.#beforeDatabaseChange();
      }
      const rows = this.#execute(query, values);
      if (isRecorded) {
        this.#history.push([query, values]);
      }
      this.#listener.onWrite(countChanges() - before);
      this.#listener.onRead(Math.max(1, rows.length));
      return toCursor(rows);
    },
  };

  async getAlarm(): Promise<number | null> {
    this.#listener.onRead(1);
    return this.alarm;
  }

  async setAlarm(time: number): Promise<void> {
    this.#beforeAlarmChange();
    this.alarm = time;
    this.#listener.onWrite(1);
    this.#listener.onAlarmSet(time);
  }

  async deleteAlarm(): Promise<void> {
    if (this.alarm === null) {
      return;
    }
    this.#beforeAlarmChange();
    this.#listener.onWrite(1);
    this.alarm = null;
  }

  /** Counts one written row for each key. */
  async deleteAll(): Promise<void> {
    const rows = this.#rows;
    this.#listener.beforeChange?.(() => {
      this.#rows = rows;
    });
    this.#beforeDatabaseChange();
    this.#listener.onWrite(rows.size);
    this.#rows = new Map();
    this.#history = [];
    this.#closeDatabase();
  }

  #beforeRowChange(key: string): void {
    const value = this.#rows.get(key);
    this.#listener.beforeChange?.(() =>
      value === undefined ? this.#rows.delete(key) : this.#rows.set(key, value),
    );
  }

  #beforeAlarmChange(): void {
    const { alarm } = this;
    this.#listener.beforeChange?.(() => {
      this.alarm = alarm;
    });
  }

  #beforeDatabaseChange(): void {
    const history = this.#history;
    const { length } = history;
    this.#listener.beforeChange?.(() => {
      this.#history = history.slice(0, length);
      this.#closeDatabase();
    });
  }

  #closeDatabase(): void {
    this.#database?.sqlite.close();
    this.#database = undefined;
  }

  #execute(query: string, values: SQLInputValue[]): unknown[] {
    return /\?\d/.test(query)
      ? this.#prepare(query).all(Object.fromEntries(values.map((value, index) => [`?${index + 1}`, value])))
      : this.#prepare(query).all(...values);
  }

  #prepare(query: string): StatementSync {
    if (this.#database === undefined) {
      this.#database = { sqlite: new DatabaseSync(":memory:"), statements: new Map() };
      for (const statement of this.#history) {
        this.#execute(...statement);
      }
    }
    const { sqlite, statements } = this.#database;
    return statements.getOrInsertComputed(query, () => sqlite.prepare(query));
  }
}
