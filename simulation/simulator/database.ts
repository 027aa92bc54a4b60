/** A Durable Object's SQLite database, in memory. Like the platform, it compiles each query once. */
import { DatabaseSync, type StatementSync } from "node:sqlite";

type Row = Record<string, unknown>;

export class MemoryDatabase {
  readonly #file = new DatabaseSync(":memory:");
  readonly #compile = new Map<string, StatementSync>();

  constructor() {
    // The database has no other reader and is never persisted, so one open transaction is enough.
    this.#file.exec("BEGIN");
  }

  exec(query: string, ...bindings: (string | number | null)[]): readonly Row[] {
    const known = this.#compile.get(query);
    const statement = known ?? this.#file.prepare(query);
    if (known === undefined) {
      this.#compile.set(query, statement);
    }
    return statement.all(...bindings) as Row[];
  }

  close(): void {
    this.#compile.clear();
    this.#file.close();
  }
}
