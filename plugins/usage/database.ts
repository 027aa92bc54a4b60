/** The part of an object's SQL storage that is used here, so that tests can replace it. */
export interface Database {
  /** In bytes. */
  readonly databaseSize?: number;
  exec(query: string, ...bindings: (string | number | null)[]): Iterable<Record<string, unknown>>;
}
