/**
 * Parses the data of server-sent events from text that arrives in chunks (HTML standard, section 9.2.6).
 * Pure.
 */

/** The maximum length of a buffered, incomplete event. The Worker sends none that is longer. */
const CHARACTERS_MAX = 16 * 1024 * 1024;

export class EventStreamReader {
  #buffer = "";
  #data: string[] = [];

  /** Returns the data of all events that end in this chunk. */
  read(chunk: string): readonly string[] {
    const events: string[] = [];
    this.#buffer += chunk;
    // A carriage return at the end may be the first half of a line break.
    for (
      let end = /\r\n|\n|\r(?!$)/.exec(this.#buffer);
      end !== null;
      end = /\r\n|\n|\r(?!$)/.exec(this.#buffer)
    ) {
      const line = this.#buffer.slice(0, end.index);
      this.#buffer = this.#buffer.slice(end.index + end[0].length);
      if (line !== "") {
        this.#parseField(line);
      } else if (this.#data.length > 0) {
        events.push(this.#data.splice(0).join("\n"));
      }
    }
    if (this.#buffer.length > CHARACTERS_MAX) {
      throw new Error("an event is too long");
    }
    return events;
  }

  #parseField(line: string): void {
    const data = /^data(?:: ?(.*))?$/s.exec(line);
    if (data !== null) {
      this.#data.push(data[1] ?? "");
    }
  }
}
