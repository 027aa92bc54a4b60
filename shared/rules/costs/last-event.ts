/**
 * Recognizes the last event of a language model's stream. Many clients disconnect as soon as they have it. They have then
 * received the whole response, including its usage.
 */
import { createFieldReader, EVENT_STREAM, type FieldReader } from "./response-field.ts";

/** OpenAI chat, Workers AI and the AI SDK end with this line. A model's output cannot forge it, because JSON escapes line breaks. */
const DONE = /[\r\n]data: ?\[DONE\](?!.*data:)/s;

/** The types of the last event of Anthropic, and of OpenAI Responses. The latter has the usage, so its line must have ended. */
const LAST_TYPE = /^"(message_stop"|response\.(completed|incomplete|failed)"[\r\n])/;

const OPEN_OBJECT = 0x7b;

/** This leaves room for a few heartbeats after the last line. */
const TAIL_BYTES = 256;

export class LastEventDetector {
  #type: FieldReader | undefined;
  /** The end of the body so far, with one character for each byte. */
  #tail = "\n";

  read(bytes: Uint8Array): void {
    // A body that starts with a brace has one JSON document for each event.
    this.#type ??= createFieldReader("type", bytes[0] === OPEN_OBJECT ? null : EVENT_STREAM);
    this.#type.read(bytes);

    const end = String.fromCharCode(...bytes.subarray(-TAIL_BYTES));
    this.#tail = bytes.length < TAIL_BYTES ? this.#tail.slice(-TAIL_BYTES) + end : end;
  }

  /** True if the body so far ends with such an event. A handler may go on with the stream of another call. */
  get hasLastEvent(): boolean {
    return DONE.test(this.#tail) || LAST_TYPE.test(`${this.#type?.rawValue}${this.#tail.at(-1)}`);
  }
}
