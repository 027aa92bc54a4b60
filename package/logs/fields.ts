/** Finds the fields of a request in records: JSON objects, or the rows of a table. */
import { quote } from "../../shared/quote.ts";
import { FIELD_NAMES_MAX, JSON_DEPTH_MAX, NAME_CHARS_MAX } from "./bounds.ts";
import { FIELDS, type Field, normalName, OUTERMOST, type Place, placeOf } from "./field-names.ts";

/** A field's name with what it means, found once for each name. */
export interface Name extends Place {
  /** Its slot among the values, if it is of use. */
  readonly slot: number | undefined;
  /** Whether an object there may hold fields of use. */
  readonly isOpened: boolean;
  readonly inner: Map<string, Name>;
}

export type Value = string | number;

/** For each field where its values stand, the best first. */
type Slots = Readonly<Record<Field, readonly number[]>>;

const KNOWN = Object.entries(FIELDS).flatMap(([field, names]) =>
  names.split(" ").map((name) => ({ field: field as Field, name })),
);
const SLOTS = new Map(KNOWN.map(({ name }, slot) => [name, slot]));
const REQUEST_NAMES = [...SLOTS.keys()].map((name) => name.replace("header:", ""));

export class Fields {
  /** What the record under the last `take` has, by slots. */
  readonly #values: (Value | undefined)[];
  readonly #wish: Readonly<Partial<Record<Field, string>>>;
  readonly #slots: Slots;
  readonly #wished: readonly { readonly parts: readonly string[]; readonly slot: number }[];
  readonly #root: Name;
  #known = 0;
  headers: Record<string, string> | undefined;

  /** `wish` names fields by what they hold; those are then looked for under no other name. */
  constructor(wish: Readonly<Partial<Record<Field, string>>> = {}) {
    this.#wish = wish;
    this.#values = new Array(KNOWN.length + Object.keys(wish).length).fill(undefined);
    const wished = Object.entries(wish) as [Field, string][];
    this.#wished = wished.map(([, name], index) => ({
      parts: name.split(".").map(normalName),
      slot: KNOWN.length + index,
    }));
    const slotsOf = (field: string): readonly number[] => {
      const index = wished.findIndex(([named]) => named === field);
      return index >= 0
        ? [KNOWN.length + index]
        : KNOWN.flatMap((known, slot) => (known.field === field ? slot : []));
    };
    this.#slots = Object.fromEntries(Object.keys(FIELDS).map((field) => [field, slotsOf(field)])) as Slots;
    this.#root = { ...OUTERMOST, slot: undefined, isOpened: true, inner: new Map() };
  }

  /** Forgets the record before. */
  clear(): void {
    this.#values.fill(undefined);
    this.headers = undefined;
  }

  /** Reads a JSON object. What an outer object says wins over what is said within. */
  take(record: object): void {
    this.clear();
    this.#open(record, this.#root);
  }

  /** The name of a table's column, or of a field of the outermost object; dots stand between objects. */
  column(name: string): Name {
    return this.#nameOf(this.#root, name);
  }

  set(name: Name, value: Value): void {
    if (name.slot !== undefined) this.#values[name.slot] ??= value;
    if (name.header !== undefined && name.header !== "__proto__") {
      this.headers ??= {};
      this.headers[name.header] ??= String(value);
    }
  }

  /** What the record lacks, as a reason to leave it out. */
  lack(field: "time" | "client" | "method" | "path"): string {
    const name = this.#wish[field];
    if (name !== undefined) return `no ${quote(name)}, which is to hold the ${field}`;
    return `no ${field} under a name that is known: --fields ${field}=NAME names it`;
  }

  /** What `read` makes of the best value for a field that it can read. */
  find<T>(field: Field, read: (value: Value) => T | undefined): T | undefined {
    for (const slot of this.#slots[field]) {
      const value = this.#values[slot];
      const found = value === undefined || value === "-" ? undefined : read(value);
      if (found !== undefined) return found;
    }
    return undefined;
  }

  /** The best value for a field. */
  first(field: Field): Value | undefined {
    return this.find(field, asIs);
  }

  /** The list of `X-Forwarded-For`, unless it was said which field has the client. */
  forwarded(): string | undefined {
    const list = this.named("header:xforwardedfor") ?? this.named("xff");
    return this.#wish.client === undefined && typeof list === "string" && list !== "-" ? list : undefined;
  }

  /** The value under one of the known names. */
  named(name: string): Value | undefined {
    return this.#values[SLOTS.get(name) ?? -1];
  }

  #open(object: object, around: Name): void {
    const inner: [object, Name][] = [];
    // JSON.parse makes objects that inherit nothing to be listed here.
    for (const key in object) {
      const value = (object as Readonly<Record<string, unknown>>)[key];
      const name = around.inner.get(key) ?? this.#nameOf(around, key);
      if (typeof value === "string" || typeof value === "number") {
        if (value !== "") this.set(name, value);
      } else if (typeof value === "object" && value !== null) {
        if (Array.isArray(value)) this.#list(value, name);
        else if (name.isOpened) inner.push([value, name]);
      }
    }
    for (const [value, name] of inner) this.#open(value, name);
  }

  /** Caddy has lists of values for a header, AWS WAF lists of names with values. */
  #list(list: readonly unknown[], name: Name): void {
    if (!name.isHeaders) {
      if ((name.slot !== undefined || name.header !== undefined) && typeof list[0] === "string")
        this.set(name, list.join(", "));
      return;
    }
    for (const item of list) {
      const { name: key, value } = (item ?? {}) as { name?: unknown; value?: unknown };
      if (typeof key === "string" && typeof value === "string") this.set(this.#nameOf(name, key), value);
    }
  }

  #nameOf(around: Name, key: string): Name {
    const known = around.inner.get(key);
    if (known !== undefined) return known;
    const dot = key.length > NAME_CHARS_MAX ? -1 : key.indexOf(".");
    if (dot > 0 && dot < key.length - 1 && !around.isHeaders) {
      return this.#nameOf(this.#nameOf(around, key.slice(0, dot)), key.slice(dot + 1));
    }
    const place = placeOf(around, key);
    const wish = this.#wished.find(({ parts }) => isEndOf(parts, place));
    const name: Name = {
      ...place,
      slot: wish?.slot ?? SLOTS.get(place.name),
      isOpened:
        place.parts.length < JSON_DEPTH_MAX &&
        (this.#wished.length > 0 ||
          place.isHeaders ||
          REQUEST_NAMES.some((known) => known.startsWith(place.inside))),
      inner: new Map(),
    };
    if (this.#known < FIELD_NAMES_MAX) {
      this.#known++;
      around.inner.set(key, name);
    }
    return name;
  }
}

const asIs = (value: Value): Value => value;

/** Whether a wish such as `visitor`, `request.ip` or `x-real-ip` means this place. */
function isEndOf(wish: readonly string[], { parts, header }: Place): boolean {
  if (wish.length === 1 && header !== undefined && normalName(header) === wish[0]) return true;
  return (
    wish.length <= parts.length &&
    wish.every((part, index) => part === parts[parts.length - wish.length + index])
  );
}
