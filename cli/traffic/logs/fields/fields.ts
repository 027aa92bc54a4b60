/** Extracts the fields of a request from records, which are JSON objects or table rows. */
import { quote } from "../../../../shared/quote.ts";
import { FIELD_NAMES_MAX, JSON_DEPTH_MAX, NAME_CHARS_MAX } from "../bounds.ts";
import {
  CLOUDFLARE_NAMES,
  FIELDS,
  type Field,
  type FieldPath,
  getChildPath,
  normalizeFieldName,
  ROOT_PATH,
} from "./field-names.ts";

/** A field name and its meaning, resolved once and then cached. `inner` caches the nested fields. */
export interface FieldNode extends FieldPath {
  /** The index at which the field's value is stored, or `undefined` if the field is not used. */
  readonly slot: number | undefined;
  /** Whether an object in this field may contain useful fields and must be traversed. */
  readonly isOpened: boolean;
  readonly inner: Map<string, FieldNode>;
}

export type FieldValue = string | number;

/** For each field, the slots that may hold its value, in order of preference. */
type Slots = Readonly<Record<Field, readonly number[]>>;

const KNOWN_NAMES = [
  ...Object.entries(FIELDS).flatMap(([field, names]) => names.split(" ").map((name) => ({ field, name }))),
  ...CLOUDFLARE_NAMES.map((name) => ({ field: undefined, name })),
];
const SLOTS = new Map(KNOWN_NAMES.map(({ name }, slot) => [name, slot]));
const REQUEST_NAMES = [...SLOTS.keys()].map((name) => name.replace("header:", ""));

export class FieldExtractor {
  /** The values of the current record, indexed by slot. */
  readonly #values: (FieldValue | undefined)[];
  readonly #overrides: Readonly<Partial<Record<Field, string>>>;
  readonly #slots: Slots;
  readonly #overrideSlots: readonly { readonly parts: readonly string[]; readonly slot: number }[];
  readonly #root: FieldNode;
  #cachedNames = 0;
  headers: Record<string, string> | undefined;

  /**
   * `overrides` maps a field to its name in the log. An overridden field is not looked up under any other
   * name.
   */
  constructor(overrides: Readonly<Partial<Record<Field, string>>> = {}) {
    this.#overrides = overrides;
    this.#values = new Array(KNOWN_NAMES.length + Object.keys(overrides).length).fill(undefined);
    const overrideEntries = Object.entries(overrides) as [Field, string][];
    this.#overrideSlots = overrideEntries.map(([, name], index) => ({
      parts: name.split(".").map(normalizeFieldName),
      slot: KNOWN_NAMES.length + index,
    }));
    const getSlots = (field: string): readonly number[] => {
      const index = overrideEntries.findIndex(([overridden]) => overridden === field);
      return index >= 0
        ? [KNOWN_NAMES.length + index]
        : KNOWN_NAMES.flatMap((known, slot) => (known.field === field ? slot : []));
    };
    this.#slots = Object.fromEntries(Object.keys(FIELDS).map((field) => [field, getSlots(field)])) as Slots;
    this.#root = { ...ROOT_PATH, slot: undefined, isOpened: true, inner: new Map() };
  }

  /** Discards the values of the previous record. */
  clear(): void {
    this.#values.fill(undefined);
    this.headers = undefined;
  }

  /** Loads a JSON object. A value in an outer object takes precedence over one in a nested object. */
  load(record: object): void {
    this.clear();
    this.#readObject(record, this.#root);
  }

  /** Resolves the name of a table column or of a top-level field. Dots separate nested objects. */
  resolveColumn(name: string): FieldNode {
    return this.#resolveNode(this.#root, name);
  }

  set(name: FieldNode, value: FieldValue): void {
    if (name.slot !== undefined) {
      this.#values[name.slot] ??= value;
    }
    if (name.header !== undefined && name.header !== "__proto__") {
      this.headers ??= {};
      this.headers[name.header] ??= String(value);
    }
  }

  /** Returns the reason for skipping a record that lacks this field. */
  describeMissing(field: "time" | "client" | "method" | "path"): string {
    const name = this.#overrides[field];
    if (name !== undefined) {
      return `the ${field} field ${quote(name)} is missing`;
    }
    return `no ${field} field was recognized: select one with --fields ${field}=NAME`;
  }

  /**
   * Tries the field's values in order of preference, and returns the first result of `read` that is not
   * `undefined`.
   */
  find<T>(field: Field, read: (value: FieldValue) => T | undefined): T | undefined {
    for (const slot of this.#slots[field]) {
      const value = this.#values[slot];
      const found = value === undefined || value === "-" ? undefined : read(value);
      if (found !== undefined) {
        return found;
      }
    }
    return undefined;
  }

  /** Returns the field's preferred value. */
  getFirst(field: Field): FieldValue | undefined {
    return this.find(field, identity);
  }

  /** Returns the `X-Forwarded-For` list, unless the user specified which field holds the client. */
  getForwardedFor(): string | undefined {
    const list = this.getByName("header:xforwardedfor") ?? this.getByName("xff");
    return this.#overrides.client === undefined && typeof list === "string" && list !== "-"
      ? list
      : undefined;
  }

  /** Returns the value stored under one of the names in `FIELDS` or `CLOUDFLARE_NAMES`. */
  getByName(name: string): FieldValue | undefined {
    return this.#values[SLOTS.get(name) ?? -1];
  }

  #readObject(object: object, parent: FieldNode): void {
    const inner: [object, FieldNode][] = [];
    // `for…in` is safe here: objects from JSON.parse inherit no enumerable properties.
    for (const key in object) {
      const value = (object as Readonly<Record<string, unknown>>)[key];
      const name = parent.inner.get(key) ?? this.#resolveNode(parent, key);
      if (typeof value === "string" || typeof value === "number") {
        if (value !== "") {
          this.set(name, value);
        }
      } else if (typeof value === "object" && value !== null) {
        if (Array.isArray(value)) {
          this.#readArray(value, name);
        } else if (name.isOpened) {
          inner.push([value, name]);
        }
      }
    }
    for (const [value, name] of inner) {
      this.#readObject(value, name);
    }
  }

  /**
   * Caddy logs each header as an array of values. AWS WAF logs all headers as an array of name-value pairs.
   */
  #readArray(list: readonly unknown[], name: FieldNode): void {
    if (!name.isHeaders) {
      if ((name.slot !== undefined || name.header !== undefined) && typeof list[0] === "string") {
        this.set(name, list.join(", "));
      }
      return;
    }
    for (const item of list) {
      const { name: key, value } = (item ?? {}) as { name?: unknown; value?: unknown };
      if (typeof key === "string" && typeof value === "string") {
        this.set(this.#resolveNode(name, key), value);
      }
    }
  }

  #resolveNode(parent: FieldNode, key: string): FieldNode {
    const cached = parent.inner.get(key);
    if (cached !== undefined) {
      return cached;
    }
    const dot = key.length > NAME_CHARS_MAX ? -1 : key.indexOf(".");
    if (dot > 0 && dot < key.length - 1 && !parent.isHeaders) {
      return this.#resolveNode(this.#resolveNode(parent, key.slice(0, dot)), key.slice(dot + 1));
    }
    const path = getChildPath(parent, key);
    const override = this.#overrideSlots.find(({ parts }) => matchesOverride(parts, path));
    const name: FieldNode = {
      ...path,
      slot: override?.slot ?? SLOTS.get(path.name),
      isOpened:
        path.parts.length < JSON_DEPTH_MAX &&
        (this.#overrideSlots.length > 0 ||
          path.isHeaders ||
          REQUEST_NAMES.some((known) => known.startsWith(path.inside))),
      inner: new Map(),
    };
    if (this.#cachedNames < FIELD_NAMES_MAX) {
      this.#cachedNames++;
      parent.inner.set(key, name);
    }
    return name;
  }
}

const identity = (value: FieldValue): FieldValue => value;

/**
 * Whether a user-supplied name such as `visitor`, `request.ip` or `x-real-ip` matches the end of this path,
 * or its header.
 */
function matchesOverride(override: readonly string[], { parts, header }: FieldPath): boolean {
  if (override.length === 1 && header !== undefined && normalizeFieldName(header) === override[0]) {
    return true;
  }
  return (
    override.length <= parts.length &&
    override.every((part, index) => part === parts[parts.length - override.length + index])
  );
}
