/**
 * Reads the Durable Object classes that a configuration declares, through `exports` or the older
 * `migrations`.
 */
import { isTable } from "../../shared/rules/parsing/rule-schema.ts";

/**
 * The limiter requires SQLite. `unknown` is the storage of a class that was transferred from another Worker.
 */
export type Storage = "sqlite" | "legacy-kv" | "unknown";

export interface ClassDeclarations {
  /** The fields that declare classes. Wrangler rejects a file that has both. */
  readonly by: readonly ("exports" | "migrations")[];
  /**
   * The classes that exist after the last migration, plus those that `exports` declares and does not retire.
   */
  readonly classes: ReadonlyMap<string, Storage>;
  /** The tags of all migrations, in order. */
  readonly tags: readonly unknown[];
  /**
   * For a file with both fields: the classes that only `migrations` declares. Removing the migrations would
   * lose them.
   */
  readonly unexported: readonly string[];
  /** The reasons why Wrangler would reject the migrations, such as `rename Room, which no migration creates`. */
  readonly mistakes: readonly string[];
}

/** Returns the tables in a list, or an empty list if the value is not a list. */
export const filterTables = (value: unknown): Record<string, unknown>[] =>
  Array.isArray(value) ? value.filter(isTable) : [];

const filterStrings = (value: unknown): string[] =>
  Array.isArray(value) ? value.filter((name) => typeof name === "string") : [];

export function readClassDeclarations(exported: unknown, migrations: unknown): ClassDeclarations {
  const classes = new Map<string, Storage>();
  const mistakes: string[] = [];
  const objects = Object.entries(isTable(exported) ? exported : {}).flatMap(([name, entry]) =>
    isTable(entry) && entry.type === "durable-object" ? [{ name, entry }] : [],
  );
  const steps = filterTables(migrations);
  for (const step of steps) {
    applyMigration(step, classes, mistakes);
  }
  const unexported = [...classes.keys()].filter((name) => !objects.some((object) => object.name === name));
  for (const { name, entry } of objects) {
    // The other states describe classes that no longer exist.
    if (!["created", "expecting-transfer"].includes(String(entry.state ?? "created"))) {
      continue;
    }
    classes.set(name, entry.storage === "sqlite" ? "sqlite" : "legacy-kv");
  }
  const by = [
    ...(objects.length > 0 ? (["exports"] as const) : []),
    ...(steps.length > 0 ? (["migrations"] as const) : []),
  ];
  const tags = steps.map(({ tag }) => tag);
  return { by, classes, tags, unexported: objects.length > 0 ? unexported : [], mistakes };
}

/** Applies the fields of one migration in the same order as Wrangler. */
function applyMigration(
  step: Readonly<Record<string, unknown>>,
  classes: Map<string, Storage>,
  mistakes: string[],
): void {
  const create = (name: string, storage: Storage): void => {
    if (classes.has(name)) {
      mistakes.push(`create ${name} twice`);
    }
    classes.set(name, storage);
  };
  for (const name of filterStrings(step.deleted_classes)) {
    if (!classes.delete(name)) {
      mistakes.push(`delete ${name}, which no migration creates`);
    }
  }
  for (const { from, to } of filterTables(step.renamed_classes)) {
    const storage = classes.get(String(from));
    if (storage === undefined) {
      mistakes.push(`rename ${from}, which no migration creates`);
    }
    classes.delete(String(from));
    classes.set(String(to), storage ?? "unknown");
  }
  for (const { to } of filterTables(step.transferred_classes)) {
    classes.set(String(to), "unknown");
  }
  for (const name of filterStrings(step.new_classes)) {
    create(name, "legacy-kv");
  }
  for (const name of filterStrings(step.new_sqlite_classes)) {
    create(name, "sqlite");
  }
}
