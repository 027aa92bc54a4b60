/** Splits streamed text into lines or JSON records. */

import { HEAD_CHARS, RECORD_CHARS_MAX } from "../bounds.ts";
import { JsonSplitter } from "./split-json.ts";
import type { SplitCallback, Splitter } from "./splitter.ts";

/**
 * Buffers the start of the text, and uses it to decide between splitting into lines and into JSON records.
 */
export function createSplitter(onText: SplitCallback): Splitter {
  let head = "";
  let delegate: Splitter | undefined;
  const selectSplitter = (): Splitter => {
    delegate = hasRecordsAcrossLines(head)
      ? new JsonSplitter(onText)
      : new LineSplitter(onText, detectLineEnding(head));
    delegate.push(head);
    return delegate;
  };
  return {
    push(text) {
      if (delegate !== undefined) {
        return delegate.push(text);
      }
      head += text;
      if (head.length >= HEAD_CHARS) {
        selectSplitter();
      }
    },
    end() {
      (delegate ?? selectSplitter()).end();
    },
  };
}

/**
 * Whether the text is JSON that does not have one record per line: pretty-printed, in an array, or without
 * line breaks. A single complete record on its own line is enough to rule that out.
 */
function hasRecordsAcrossLines(head: string): boolean {
  if (/^\s*\[\s*\{/.test(head)) {
    return true;
  }
  const lines = head.split(/\r\n?|\n/).filter((line) => line.trim() !== "");
  const open = lines.findIndex((line) => line.startsWith("{"));
  // npm and Wrangler may print a few lines before the records.
  if (open < 0 || (open > 0 && lines[open] !== "{")) {
    return false;
  }
  return !lines.some((line) => line.startsWith("{") && isJson(line));
}

/** Old Mac programs, and some spreadsheet programs on the Mac, end lines with only a carriage return. */
const detectLineEnding = (head: string): string =>
  head.includes("\r") && !head.includes("\n") ? "\r" : "\n";

function isJson(line: string): boolean {
  try {
    JSON.parse(line);
    return true;
  } catch {
    // Accept nginx's `\x` escapes, which are repaired later.
    return line.includes("\\x") && line.endsWith("}");
  }
}

class LineSplitter implements Splitter {
  readonly #onText: SplitCallback;
  readonly #lineEnd: string;
  #rest = "";
  #isTooLong = false;
  #lineNumber = 0;

  constructor(onText: SplitCallback, lineEnd: string) {
    this.#onText = onText;
    this.#lineEnd = lineEnd;
  }

  push(text: string): void {
    const lines = text.split(this.#lineEnd);
    lines[0] = this.#rest + (lines[0] ?? "");
    this.#rest = lines.pop() ?? "";
    for (const line of lines) {
      this.#emitLine(line);
    }
    if (this.#rest.length <= RECORD_CHARS_MAX) {
      return;
    }
    this.#isTooLong = true;
    this.#rest = "";
  }

  end(): void {
    if (this.#rest !== "" || this.#isTooLong) {
      this.#emitLine(this.#rest);
    }
  }

  #emitLine(line: string): void {
    this.#lineNumber++;
    const isTooLong = this.#isTooLong || line.length > RECORD_CHARS_MAX;
    this.#isTooLong = false;
    if (isTooLong) {
      this.#onText(undefined, this.#lineNumber, false);
    } else {
      this.#onText(line.endsWith("\r") ? line.slice(0, -1) : line, this.#lineNumber, false);
    }
  }
}
