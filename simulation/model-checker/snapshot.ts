/**
 * Snapshots of a model world: every object, field and captured variable that is reachable from it. A snapshot
 * identifies equal states by a 64-bit hash, and restores the same objects in place. It names no field, so new fields
 * are included automatically. It throws on a kind of object that it cannot read.
 */
import { getSourceName, type Opened } from "./rewrite.ts";

/** Replaces `WeakMap` in the rewritten modules. An entry is part of the state while its key is reachable. */
export class ReadableWeakMap extends Map<unknown, unknown> {}

export interface Heap {
  /** The checkers. They are read last, when it is known which keys of their weak maps are reachable. */
  readonly checks: object;
  /** Returns true if an object has no relevant state. Only its identity is hashed then. */
  isExcluded(object: object): boolean;
  /** Returns the fields of an object's class that are restored but not hashed, with the objects that only they reach. */
  getIgnoredFields(object: object): readonly string[];
  /** Returns the object's map whose order is restored but not hashed, if it has one. */
  getUnorderedMap(object: object): ReadonlyMap<string, unknown> | undefined;
}

type Numbers = Float64Array | Int32Array;
type Fields = Record<string, unknown>;

/** How objects of one kind are read into a list of values, and written from it. */
interface Kind<Target = never> {
  read(object: Target): readonly unknown[];
  write(object: Target, values: readonly unknown[]): void;
}

const NONE: readonly unknown[] = [];

const ARRAY: Kind<unknown[]> = {
  read: (array) => (array.length === 0 ? NONE : array.slice()),
  write(array, values) {
    if (array.length !== values.length) {
      array.length = values.length;
    }
    for (let at = 0; at < values.length; at += 1) {
      if (array[at] !== values[at]) {
        array[at] = values[at];
      }
    }
  },
};

const SET: Kind<Set<unknown>> = {
  read: (set) => (set.size === 0 ? NONE : [...set]),
  write(set, values) {
    if (set.size > 0) {
      set.clear();
    }
    for (const value of values) {
      set.add(value);
    }
  },
};

const MAP: Kind<Map<unknown, unknown>> = {
  read: (map) => (map.size === 0 ? NONE : flat(map)),
  write(map, values) {
    if (map.size + values.length === 0 || isSame(flat(map), values)) {
      return;
    }
    map.clear();
    for (let at = 0; at < values.length; at += 2) {
      map.set(values[at], values[at + 1]);
    }
  },
};

/** Typed arrays are mostly zeros, so only the indexes and values of the other elements are kept. */
const NUMBERS: Kind<Numbers> = {
  read(numbers) {
    const values: number[] = [];
    const { length } = numbers;
    if (length > 256 && isZero(numbers)) {
      return values;
    }
    for (let at = 0; at < length; at += 1) {
      if (numbers[at] !== 0) {
        values.push(at, numbers[at] as number);
      }
    }
    return values;
  },
  write(numbers, values) {
    numbers.fill(0);
    for (let at = 0; at < values.length; at += 2) {
      numbers[values[at] as number] = values[at + 1] as number;
    }
  },
};

/** Rows, messages and tag tables, which are immutable. */
const BYTES: Kind<Uint8Array | DataView> = {
  read: (bytes) => [Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString("latin1")],
  write() {},
};

const CLOSURE: Kind<Opened & { readonly name: string }> = {
  read(closure) {
    // A checker wraps a method of an object that is read anyway.
    if (closure.$site === undefined && closure.name.startsWith("bound ")) {
      return [closure.name];
    }
    if (closure.$site === undefined) {
      throw new Error(`a snapshot cannot read the function ${closure}`);
    }
    const values = closure.$read();
    values.push(closure.$site);
    return values;
  },
  write: (closure, values) => closure.$write?.(values),
};

/**
 * Restoring deletes the fields that were added since the snapshot. The core never deletes a field, so the others keep
 * their positions.
 */
const FIELDS: Kind<Fields> = {
  read: (object) => Object.values(object),
  write(object, values) {
    const now = Object.values(object);
    if (isSame(now, values)) {
      return;
    }
    if (now.length < values.length) {
      throw new Error("a snapshot cannot bring back a deleted field");
    }
    Object.keys(object).forEach((key, at) => {
      if (at >= values.length) {
        delete object[key];
      } else if (now[at] !== values[at]) {
        object[key] = values[at];
      }
    });
  },
};

function flat(entries: Iterable<readonly [unknown, unknown]>): unknown[] {
  const values: unknown[] = [];
  for (const [key, value] of entries) {
    values.push(key, value);
  }
  return values;
}

function isSame(one: readonly unknown[], other: readonly unknown[]): boolean {
  if (one.length !== other.length) {
    return false;
  }
  for (let at = 0; at < one.length; at += 1) {
    if (one[at] !== other[at]) {
      return false;
    }
  }
  return true;
}

const ZEROS = Buffer.alloc(1 << 16);
const isZero = ({ buffer, byteOffset, byteLength }: Numbers): boolean =>
  byteLength <= ZEROS.length &&
  ZEROS.compare(new Uint8Array(buffer, byteOffset, byteLength), 0, byteLength, 0, byteLength) === 0;

function getKind(object: object): Kind {
  if (typeof object === "function") {
    return CLOSURE;
  }
  if (Array.isArray(object)) {
    return ARRAY;
  }
  if (object instanceof Map) {
    return MAP;
  }
  if (object instanceof Set) {
    return SET;
  }
  if (object instanceof Uint8Array || object instanceof DataView) {
    return BYTES;
  }
  if (ArrayBuffer.isView(object)) {
    return NUMBERS;
  }
  const tag = Object.prototype.toString.call(object);
  if (tag !== "[object Object]") {
    throw new Error(`a snapshot cannot read an ${tag}`);
  }
  return FIELDS;
}

/** A node in a trie of field names. */
interface Shape {
  readonly number: number;
  readonly keys: string[];
  readonly longer: Shape[];
}

interface KnownClass {
  readonly kind: Kind;
  readonly number: number;
  /** The indexes of the ignored values. */
  readonly ignored: readonly number[];
}

const BITS = new Float64Array(1);
const WORDS = new Int32Array(BITS.buffer);

/** Takes snapshots of one world. Only hashes from the same instance are comparable. */
export class Snapshotter {
  readonly #heap: Heap;
  readonly #kinds = new Map<unknown, KnownClass>();
  readonly #texts = new Map<string, number>();
  readonly #noFields: Shape = { number: 0, keys: [], longer: [] };
  #shapes = 0;
  /** The objects that were reached, in order, and the index of each. */
  #reached: object[] = [];
  #indexes = new Map<unknown, number>();
  /** The values of the ignored fields that have not been read yet. */
  readonly #ignoredValues: unknown[] = [];
  #times: number[] = [];
  #now = 0;
  #high = 0;
  #low = 0;

  constructor(heap: Heap) {
    this.#heap = heap;
  }

  take(now: number): Snapshot {
    const heap = this.#heap;
    const saved: unknown[] = [];
    this.#reached = [heap];
    this.#times = [];
    this.#now = now;
    this.#high = 1;
    this.#low = 2;
    this.#indexes = new Map();
    this.#indexes.set(heap, 0).set(heap.checks, -1);
    this.#readFrom(0, false, saved);
    this.#readFrom(this.#reached.push(heap.checks) - 1, true, saved);
    const hash = (BigInt(this.#high >>> 0) << 32n) | BigInt(this.#low >>> 0);
    const times = [...this.#times];

    // Otherwise a list in an ignored field would collect the entries of all orders, and slow down every step.
    while (this.#ignoredValues.length > 0) {
      const first = this.#reached.length;
      for (const value of this.#ignoredValues.splice(0)) {
        this.#add(value);
      }
      this.#readFrom(first, false, saved);
    }
    return new Snapshot(hash, times, saved);
  }

  /**
   * @param isChecker true to ignore the order of maps. The order in which a checker has seen isolates changes no
   * verdict.
   */
  #readFrom(first: number, isChecker: boolean, saved: unknown[]): void {
    const reached = this.#reached;
    const unordered: object[] = [];
    for (let at = first; at < reached.length; at += 1) {
      const object = reached[at] as object;
      if (this.#heap.isExcluded(object)) {
        continue;
      }
      const type = object.constructor;
      const { kind, number, ignored } = this.#kinds.get(type) ?? this.#register(object);
      const values = kind.read(object as never);
      saved.push(kind, object, values);
      const map = kind === FIELDS ? this.#heap.getUnorderedMap(object) : undefined;
      if (map !== undefined) {
        unordered.push(map);
      }
      const isUnordered = kind === MAP && (isChecker || unordered.includes(object));
      let counted = isUnordered ? this.#sorted(object as Map<unknown, unknown>) : values;
      if (ignored.length > 0) {
        this.#ignoredValues.push(...ignored.map((index) => values[index]));
        counted = counted.filter((_, index) => !ignored.includes(index));
      }
      this.#mix(number, counted.length);
      // Instances of a class always have the same fields, but messages do not.
      if (type === Object) {
        this.#mix(-5, this.#getShape(object));
      }
      for (let index = 0; index < counted.length; index += 1) {
        this.#add(counted[index]);
      }
    }
  }

  /** An ignored field that was renamed is hashed again, which costs time but loses no state. */
  #register(object: object): KnownClass {
    const names = this.#heap.getIgnoredFields(object);
    const ignored = Object.keys(object).flatMap((key, at) => (names.includes(getSourceName(key)) ? at : []));
    const known = { kind: getKind(object), number: this.#kinds.size, ignored };
    this.#kinds.set(object.constructor, known);
    return known;
  }

  #getShape(object: object): number {
    let shape = this.#noFields;
    for (const key in object) {
      let at = shape.keys.indexOf(key);
      if (at < 0) {
        at = shape.keys.push(key) - 1;
        this.#shapes += 1;
        shape.longer.push({ number: this.#shapes, keys: [], longer: [] });
      }
      shape = shape.longer[at] as Shape;
    }
    return shape.number;
  }

  #sorted(map: Map<unknown, unknown>): unknown[] {
    if (map.size === 0 || (map.size === 1 && !(map instanceof ReadableWeakMap))) {
      return flat(map);
    }
    const rank = (key: unknown): string | number =>
      typeof key === "string" ? key : (this.#indexes.get(key) ?? Number.POSITIVE_INFINITY);
    const entries = [...map].filter(([key]) => !(map instanceof ReadableWeakMap) || this.#indexes.has(key));
    return flat(
      entries.sort(([one], [other]) => (rank(one) < rank(other) ? -1 : +(rank(one) > rank(other)))),
    );
  }

  #add(value: unknown): void {
    if (typeof value === "number") {
      if (value > this.#now) {
        this.#times.push(value);
      }
      BITS[0] = value;
      this.#mix(WORDS[1] as number, WORDS[0] as number);
    } else if (typeof value === "string") {
      this.#mix(-1, this.#texts.getOrInsert(value, this.#texts.size));
    } else if (value === undefined || value === null) {
      this.#mix(-2, value === null ? 1 : 0);
    } else if (typeof value === "boolean") {
      this.#mix(-3, value ? 1 : 0);
    } else if (typeof value === "object" || typeof value === "function") {
      let index = this.#indexes.get(value);
      if (index === undefined) {
        index = this.#reached.push(value) - 1;
        this.#indexes.set(value, index);
      }
      this.#mix(-4, index);
    } else {
      this.#add(`${typeof value} ${String(value)}`);
    }
  }

  /** Each step is invertible, so two lists that differ in one value never have the same hash. */
  #mix(one: number, other: number): void {
    let high = Math.imul(this.#high ^ one, 0x85ebca6b);
    let low = Math.imul(this.#low ^ other, 0xc2b2ae35);
    high = Math.imul((high ^ (high >>> 15)) + low, 0x9e3779b1);
    low = Math.imul((low ^ (low >>> 13)) + (high >>> 7), 0x27d4eb2f);
    this.#high = high ^ (high >>> 16) ^ (low >>> 11);
    this.#low = low ^ (low >>> 16);
  }
}

export class Snapshot {
  readonly hash: bigint;
  /**
   * Every number in the state that is greater than the current time. These are the future times that a party has
   * stored.
   */
  readonly times: readonly number[];
  /** The kind, the object and the values of each reached object, flattened. */
  readonly #saved: readonly unknown[];

  constructor(hash: bigint, times: readonly number[], saved: readonly unknown[]) {
    this.hash = hash;
    this.times = times;
    this.#saved = saved;
  }

  restore(): void {
    const saved = this.#saved;
    for (let at = 0; at < saved.length; at += 3) {
      (saved[at] as Kind).write(saved[at + 1] as never, saved[at + 2] as unknown[]);
    }
  }
}
