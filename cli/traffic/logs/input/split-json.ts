/**
 * Finds the boundaries of JSON records in streamed text of any length. The records may be consecutive
 * objects, the elements of an array, or the elements of an array inside an object. Each complete record is
 * then parsed by `JSON.parse`. Streaming JSON libraries are many times slower, because they build every value
 * themselves.
 *
 *     between records ── { ──▶ in a record ── } ──▶ the record is emitted
 *           │                       │
 *       not JSON                truncated: a line ends inside a string, or an object starts where none can
 *           ▼                       ▼
 *     stray, to the line's end   broken, to the line's end
 */
import { JSON_DEPTH_MAX, RECORD_CHARS_MAX } from "../bounds.ts";
import type { SplitCallback, Splitter } from "./splitter.ts";

const LINE_END = 0x0a;
const QUOTE = 0x22;
const COMMA = 0x2c;
const COLON = 0x3a;
const OPEN_ARRAY = 0x5b;
const BACKSLASH = 0x5c;
const CLOSE_ARRAY = 0x5d;
const OPEN_OBJECT = 0x7b;
const CLOSE_OBJECT = 0x7d;

interface OpenBracket {
  readonly isArray: boolean;
  /** The offset of the bracket in the buffer. */
  start: number;
  readonly lineNumber: number;
}

export class JsonSplitter implements Splitter {
  readonly #onText: SplitCallback;
  /** The unconsumed text: the record or the stray (non-JSON) line that is being read. */
  #buffer = "";
  #offset = 0;
  #lineNumber = 1;
  #state: "json" | "string" | "stray" | "broken" = "json";
  #strayFrom = 0;
  /** The last non-whitespace character outside strings. */
  #previousChar = 0;
  /** Whether the current line has held only whitespace so far. */
  #isLineStart = true;
  /** The stack of open objects and arrays. The first `#wrapperDepth` of them enclose the records. */
  readonly #open: OpenBracket[] = [];
  #wrapperDepth = 0;
  /** Whether the current record is too long to buffer. Scanning continues in order to find its end. */
  #isTooLong = false;

  constructor(onText: SplitCallback) {
    this.#onText = onText;
  }

  push(text: string): void {
    this.#buffer += text;
    while (this.#offset < this.#buffer.length) {
      if (this.#state === "json") {
        this.#step(this.#buffer.charCodeAt(this.#offset++));
      } else if (this.#state === "string") {
        this.#skipString();
      } else {
        this.#skipLine();
      }
    }
    this.#trimBuffer();
  }

  end(): void {
    if (this.#state === "stray") {
      this.#endStray();
    } else if (this.#open.length > this.#wrapperDepth) {
      this.#abortRecord(this.#offset);
    }
  }

  #step(code: number): void {
    if (code === 0x20 || code === 0x09 || code === 0x0d) {
      return;
    }
    if (code === LINE_END) {
      this.#lineNumber++;
      this.#isLineStart = true;
      return;
    }
    const isBetweenRecords = this.#open.length === this.#wrapperDepth;
    if (code === OPEN_OBJECT || code === OPEN_ARRAY) {
      this.#begin(code === OPEN_ARRAY);
    } else if (code === CLOSE_OBJECT || code === CLOSE_ARRAY) {
      this.#close(code === CLOSE_ARRAY);
    } else if (isBetweenRecords && code !== COMMA && !this.#isInWrapperObject()) {
      this.#beginStray();
    } else if (code === QUOTE) {
      this.#state = "string";
    }
    this.#previousChar = code;
    this.#isLineStart = false;
  }

  #begin(isArray: boolean): void {
    const parent = this.#open.at(-1);
    const isBetweenRecords = this.#open.length === this.#wrapperDepth;
    // A nested object must follow a colon. Otherwise the previous record was truncated.
    if (!isArray && !isBetweenRecords && parent?.isArray === false && this.#previousChar !== COLON) {
      this.#abortRecord(this.#offset - 1);
      if (!this.#isLineStart) {
        return;
      }
      this.#state = "json";
    }
    if (this.#open.length >= JSON_DEPTH_MAX) {
      this.#open.length = 0;
      this.#wrapperDepth = 0;
      this.#beginStray();
      return;
    }
    // An array that starts between records is a wrapper around more records.
    if (isArray && this.#open.length === this.#wrapperDepth && !this.#isInWrapperObject()) {
      this.#wrapperDepth++;
    }
    this.#open.push({ isArray, start: this.#offset - 1, lineNumber: this.#lineNumber });
  }

  #close(isArray: boolean): void {
    const ended = this.#open.at(-1);
    if (ended?.isArray !== isArray) {
      if (this.#open.length > this.#wrapperDepth) {
        this.#abortRecord(this.#offset);
      } else {
        this.#beginStray();
      }
      return;
    }
    this.#open.pop();
    if (this.#open.length < this.#wrapperDepth) {
      this.#wrapperDepth = this.#open.length;
    } else if (this.#open.length === this.#wrapperDepth && !isArray && !this.#isInWrapperObject()) {
      this.#emit(ended, this.#offset);
    }
  }

  #emit({ start, lineNumber }: OpenBracket, end: number): void {
    this.#onText(this.#isTooLong ? undefined : this.#buffer.slice(start, end), lineNumber, true);
    this.#isTooLong = false;
  }

  /** Whether the list of records has ended, and the scanner is in the rest of the object that encloses it. */
  #isInWrapperObject(): boolean {
    return this.#wrapperDepth > 0 && this.#open[this.#wrapperDepth - 1]?.isArray === false;
  }

  #skipString(): void {
    const text = this.#buffer;
    let at = this.#offset;
    for (; at < text.length; at++) {
      const code = text.charCodeAt(at);
      // The escaped character may be in the next chunk. The offset then points past the buffer, so it is
      // still skipped.
      if (code === BACKSLASH && text.charCodeAt(at + 1) !== LINE_END) {
        at++;
      } else if (code === QUOTE || code === LINE_END) {
        break;
      }
    }
    this.#offset = at;
    if (at >= text.length) {
      return;
    }
    this.#state = "json";
    // A JSON string cannot contain a line break.
    if (text.charCodeAt(at) === LINE_END) {
      this.#abortRecord(at);
    } else {
      this.#offset++;
    }
  }

  /** Emits the incomplete record, and skips the rest of its line. */
  #abortRecord(end: number): void {
    const record = this.#open[this.#wrapperDepth];
    if (record !== undefined) {
      this.#emit(record, end);
    }
    this.#open.length = this.#wrapperDepth;
    this.#state = "broken";
  }

  #beginStray(): void {
    this.#state = "stray";
    this.#strayFrom = this.#offset - 1;
  }

  #skipLine(): void {
    const end = this.#buffer.indexOf("\n", this.#offset);
    this.#offset = end < 0 ? this.#buffer.length : end;
    if (end < 0) {
      return;
    }
    if (this.#state === "stray") {
      this.#endStray();
    }
    this.#state = "json";
  }

  #endStray(): void {
    this.#onText(this.#buffer.slice(this.#strayFrom, this.#offset), this.#lineNumber, false);
  }

  /** Discards all buffered text before the current record. */
  #trimBuffer(): void {
    const isStray = this.#state === "stray";
    const record = this.#isTooLong ? undefined : this.#open[this.#wrapperDepth];
    const start = isStray ? this.#strayFrom : (record?.start ?? this.#offset);
    if (this.#offset - start <= RECORD_CHARS_MAX) {
      this.#discardBefore(start);
      return;
    }
    if (!isStray && this.#descendIntoArray()) {
      return;
    }
    if (isStray) {
      this.#onText(undefined, this.#lineNumber, false);
      this.#state = "broken";
    } else {
      this.#isTooLong = true;
    }
    this.#discardBefore(this.#offset);
  }

  #discardBefore(start: number): void {
    this.#buffer = this.#buffer.slice(start);
    this.#offset -= start;
    this.#strayFrom -= start;
    for (const open of this.#open) {
      open.start -= start;
    }
  }

  /**
   * Treats an object that is too long for a record as a wrapper, and rescans its outermost open array as the
   * list of records. Returns false if no array is open.
   */
  #descendIntoArray(): boolean {
    const index = this.#open.findIndex(({ isArray }, index) => index >= this.#wrapperDepth && isArray);
    const list = this.#open[index];
    if (list === undefined) {
      return false;
    }
    this.#open.length = index + 1;
    this.#wrapperDepth = index + 1;
    this.#state = "json";
    this.#lineNumber = list.lineNumber;
    this.#offset = list.start + 1;
    this.push("");
    return true;
  }
}
