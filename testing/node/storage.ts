/** The storage of a Durable Object, in memory. It has the methods that `KeyOwner` uses. */
import { getBuiltinModule } from "./builtins.ts";

interface NodeDatabase {
  prepare(query: string): { all(...bindings: unknown[]): unknown[] };
}

class MemoryKv {
  readonly rows: Map<string, unknown> = new Map();

  get(name: string): unknown {
    return structuredClone(this.rows.get(name));
  }

  put(name: string, value: unknown): void {
    this.rows.set(name, structuredClone(value));
  }

  delete(name: string): boolean {
    return this.rows.delete(name);
  }

  list(options: SyncKvListOptions = {}): Iterable<readonly [name: string, value: unknown]> {
    const { prefix = "", start = "", startAfter, end, reverse, limit } = options;
    const names = [...this.rows.keys()]
      .filter((name) => name.startsWith(prefix) && name >= start)
      .filter((name) => (startAfter === undefined || name > startAfter) && (end === undefined || name < end))
      .sort();
    return (reverse ? names.reverse() : names).slice(0, limit).map((name) => [name, this.get(name)]);
  }
}

function openDatabase(): NodeDatabase {
  const sqlite = getBuiltinModule<{ DatabaseSync: new (path: string) => NodeDatabase }>("node:sqlite");
  if (sqlite === undefined) {
    throw new Error("usage records need node:sqlite, which this runtime lacks");
  }
  return new sqlite.DatabaseSync(":memory:");
}

export class MemoryStorage {
  readonly kv: MemoryKv = new MemoryKv();
  /** Only usage records need a database. */
  #database: NodeDatabase | undefined;
  /** The alarm never fires. It cleans up, and delivers data that a query fetches anyway. No result depends on it. */
  #alarm: number | null = null;

  readonly sql: object = {
    exec: (query: string, ...bindings: unknown[]) => {
      this.#database ??= openDatabase();
      const rows = this.#database.prepare(query).all(...bindings);
      return Object.assign(rows, { toArray: () => rows });
    },
  };

  async getAlarm(): Promise<number | null> {
    return this.#alarm;
  }

  async setAlarm(time: number): Promise<void> {
    this.#alarm = time;
  }

  async deleteAlarm(): Promise<void> {
    this.#alarm = null;
  }

  async deleteAll(): Promise<void> {
    this.kv.rows.clear();
    this.#database = undefined;
  }
}
