/**
 * The only list of the kinds of key parts. The parser, the schema, the error messages, the display of keys and
 * `onecount check` derive what they need from it. To add a kind, add a row here, and read its value in key-parts.ts.
 */

export interface KeyPartTraits {
  /**
   * Where the value comes from.
   * - `connection`: nothing that the client sends, so the client cannot influence it.
   * - `target`: the method or the URL without its query. One client has several values at the same time.
   * - `header`: a header, which a CORS preflight does not have.
   * - `query`: the URL's query.
   */
  readonly source: "connection" | "target" | "header" | "query";
  /** The syntax of NAME, if the part is written as `kind:NAME`. Clients choose the values of such parts freely. */
  readonly name?: "token" | "text";
  /** Matches the values that a request can have. Without it, any value is possible. */
  readonly values?: RegExp;
  /** Set if `KEY_DISPLAY = "masked"` shows the value, because many clients have the same one. */
  readonly isPublic?: true;
  /** Set if every request has a value. */
  readonly isAlwaysPresent?: true;
  /** Set if `limits.by` can name the part. */
  readonly selectsPlans?: true;
}

const TABLE = {
  all: { source: "connection", values: /^1$/, isPublic: true, isAlwaysPresent: true },
  ip: { source: "connection", isAlwaysPresent: true },
  header: {
    source: "header",
    name: "token",
    // The runtime removes blanks around a value. `Basic ` is the canonical form of credentials without a valid digit.
    values: /^(?:Basic |[^ ](?:.*[^ \r\n])?)$/s,
    selectsPlans: true,
  },
  cookie: { source: "header", name: "token" },
  query: { source: "query", name: "text" },
  path: { source: "target", values: /^\//, isPublic: true, selectsPlans: true },
  host: { source: "target", values: /^(?:[^A-Z:/@\s]+|\[.+\])$/, isPublic: true, selectsPlans: true },
  method: {
    source: "target",
    values: /^[A-Z-]+$/,
    isPublic: true,
    isAlwaysPresent: true,
    selectsPlans: true,
  },
  country: { source: "connection", values: /^[A-Z][A-Z\d]$/, isPublic: true, selectsPlans: true },
  asn: { source: "connection", values: /^\d+$/, isPublic: true, selectsPlans: true },
} as const satisfies Record<string, KeyPartTraits>;

export type KeyPartKind = keyof typeof TABLE;
export type NamedPartKind = {
  [Kind in KeyPartKind]: (typeof TABLE)[Kind] extends { name: string } ? Kind : never;
}[KeyPartKind];
export type PlainPartKind = Exclude<KeyPartKind, NamedPartKind>;

export const KEY_PART_TRAITS: Readonly<Record<KeyPartKind, KeyPartTraits>> = TABLE;
export const KEY_PART_KINDS: readonly KeyPartKind[] = Object.keys(TABLE) as KeyPartKind[];

export const isNamedKind = (kind: KeyPartKind): kind is NamedPartKind =>
  KEY_PART_TRAITS[kind].name !== undefined;

/** Returns the kind of a part such as `ip` or `header:x-api-key`, or `undefined` if it is unknown. */
export const findPartKind = (part: string): KeyPartKind | undefined =>
  KEY_PART_KINDS.find((kind) => (isNamedKind(kind) ? part.startsWith(`${kind}:`) : part === kind));

/** Returns the traits of a part such as `ip` or `header:x-api-key`, or `undefined` if its kind is unknown. */
export function findPartTraits(part: string): KeyPartTraits | undefined {
  const kind = findPartKind(part);
  return kind && KEY_PART_TRAITS[kind];
}
