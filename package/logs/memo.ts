/**
 * Remembers what a text was read as. A log says the same things again and again: a second, a client, an agent.
 *
 * It also keeps the memory small. V8 keeps the whole text that a part was cut out of, so one client's address would
 * hold a chunk of 64 KB of its log. What is remembered is made of a copy.
 */
import { REMEMBERED_MAX } from "./bounds.ts";

export class Memo<T extends object> {
  /** What came up since `#older` was full; what is asked for again moves here, and the rest is forgotten. */
  #newer = new Map<string, T>();
  #older = new Map<string, T>();
  readonly #read: (text: string) => T;
  /** Lines that follow one another often say the same. */
  #lastText = "";
  #last: T | undefined;

  constructor(read: (text: string) => T) {
    this.#read = read;
  }

  get(text: string): T {
    if (this.#last === undefined || text !== this.#lastText) {
      this.#last = this.#newer.get(text) ?? this.#remember(text);
      this.#lastText = text;
    }
    return this.#last;
  }

  #remember(text: string): T {
    const own = copyOf(text);
    const value = this.#older.get(text) ?? this.#read(own);
    if (this.#newer.size >= REMEMBERED_MAX) {
      this.#older = this.#newer;
      this.#newer = new Map();
    }
    this.#newer.set(own, value);
    return value;
  }
}

/** The same text in memory of its own. `join` writes it in one piece, which V8 compares faster than a part of another text. */
export const copyOf = (text: string): string => [text.slice(0, 1), text.slice(1)].join("");
