/**
 * Finds a field such as `usage.total_tokens` in a response body while the body streams through. It reads JSON
 * of any length, concatenated JSON documents, and event streams.
 *
 * The last value wins, because language models report their token usage at the end, and some report it with
 * every event. A zero never replaces a value, because some streams end with a usage of zeros. The reader buffers
 * only a few bytes and never throws. It finds nothing in a body that is not JSON.
 */
import { tryParseJson } from "../../json.ts";

const [QUOTE, BACKSLASH, COLON, COMMA] = [0x22, 0x5c, 0x3a, 0x2c];
const [OPEN_OBJECT, CLOSE_OBJECT, OPEN_ARRAY, CLOSE_ARRAY] = [0x7b, 0x7d, 0x5b, 0x5d];
const [LINE_FEED, CARRIAGE_RETURN, SPACE] = [0x0a, 0x0d, 0x20];

/** A longer token cannot be a number, or a field name from a rule. */
const TOKEN_BYTES_MAX = 512;

export const EVENT_STREAM = "text/event-stream";
const DATA = "data";

export interface FieldReader {
  read(bytes: Uint8Array): void;
  /** Called at the end of the response. */
  end(): void;
  /** The raw text of the field's last value. It is `undefined` if the field was missing or always null. */
  readonly rawValue: string | undefined;
}

/** @param contentType the response's `Content-Type` */
export function createFieldReader(field: string, contentType: string | null): FieldReader {
  const json = new JsonFieldReader(field.split("."));
  return isEventStream(contentType) ? new EventStreamFieldReader(json) : json;
}

export const isEventStream = (contentType: string | null): boolean =>
  contentType?.toLowerCase().startsWith(EVENT_STREAM) === true;

/**
 * The position of the current byte: between tokens, in a string ("text"), after a backslash in a string
 * ("escape"), or in a number or other literal ("plain").
 */
type LexerState = "between" | "text" | "escape" | "plain";

export class JsonFieldReader implements FieldReader {
  readonly #path: readonly string[];
  rawValue: string | undefined;
  #state: LexerState = "between";
  /** The number of open objects and arrays. */
  #depth = 0;
  /**
   * 1 if the outermost value is an array. Each object in that array is then treated as a separate document.
   */
  #outerArrayDepth = 0;
  /** The number of open objects that lie on the path to the field. */
  #pathDepth = 0;
  /**
   * The state in the innermost of those objects. `#expectsName` is true before a field name.
   * `#expectsPathValue` is true before the value of a name on the path.
   */
  #expectsName = false;
  #expectsPathValue = false;
  /** The bytes of the current name or value, or `undefined` if it is not needed. */
  #token: number[] | undefined;

  constructor(path: readonly string[]) {
    this.#path = path;
  }

  read(bytes: Uint8Array): void {
    for (const byte of bytes) {
      this.readByte(byte);
    }
  }

  readByte(byte: number): void {
    switch (this.#state) {
      case "escape":
        this.#state = "text";
        this.#appendToToken(byte);
        return;
      case "text":
        this.#appendToToken(byte);
        if (byte === BACKSLASH) {
          this.#state = "escape";
        } else if (byte === QUOTE) {
          this.#endString();
        }
        return;
      case "plain":
        if (byte > SPACE && byte !== COMMA && byte !== CLOSE_OBJECT && byte !== CLOSE_ARRAY) {
          this.#appendToToken(byte);
          return;
        }
        this.#endLiteral();
        this.#readTokenStart(byte);
        return;
      case "between":
        this.#readTokenStart(byte);
    }
  }

  #readTokenStart(byte: number): void {
    if (byte <= SPACE) {
      return;
    }
    const isInPathObject = this.#pathDepth > 0 && this.#depth === this.#outerArrayDepth + this.#pathDepth;
    if (byte === OPEN_OBJECT || byte === OPEN_ARRAY) {
      const isOutermost = this.#depth === this.#outerArrayDepth;
      const entersPath =
        byte === OPEN_OBJECT &&
        (isOutermost || (isInPathObject && this.#expectsPathValue && !this.#isAtLastSegment));
      if (byte === OPEN_ARRAY && this.#depth === 0) {
        this.#outerArrayDepth = 1;
      }
      this.#depth += 1;
      if (entersPath) {
        this.#pathDepth += 1;
      }
      this.#expectsName = entersPath;
      this.#expectsPathValue = false;
    } else if (byte === CLOSE_OBJECT || byte === CLOSE_ARRAY) {
      if (isInPathObject) {
        this.#pathDepth -= 1;
      }
      this.#depth = Math.max(0, this.#depth - 1);
      if (this.#depth === 0) {
        this.#outerArrayDepth = 0;
      }
      this.#expectsName = false;
      this.#expectsPathValue = false;
    } else if (byte === COMMA) {
      this.#expectsName = isInPathObject;
      this.#expectsPathValue = false;
    } else if (byte !== COLON) {
      const shouldCapture =
        isInPathObject && (this.#expectsName || (this.#expectsPathValue && this.#isAtLastSegment));
      this.#token = shouldCapture ? [byte] : undefined;
      this.#state = byte === QUOTE ? "text" : "plain";
    }
  }

  /** True if the next name is the field itself. */
  get #isAtLastSegment(): boolean {
    return this.#pathDepth === this.#path.length;
  }

  #appendToToken(byte: number): void {
    if (this.#token !== undefined && this.#token.length <= TOKEN_BYTES_MAX) {
      this.#token.push(byte);
    }
  }

  #endString(): void {
    this.#state = "between";
    const text = this.#takeToken();
    if (text === undefined) {
      return;
    }
    if (this.#expectsName) {
      this.#expectsName = false;
      this.#expectsPathValue = tryParseJson(text) === this.#path[this.#pathDepth - 1];
    } else {
      this.#recordValue(text);
    }
  }

  #endLiteral(): void {
    this.#state = "between";
    const text = this.#takeToken();
    if (text !== undefined && !this.#expectsName) {
      this.#recordValue(text);
    }
  }

  #takeToken(): string | undefined {
    const text = this.#token && decodeUtf8(this.#token);
    this.#token = undefined;
    return text;
  }

  #recordValue(text: string): void {
    this.#expectsPathValue = false;
    if (Number(text) === 0) {
      this.rawValue ??= text;
    } else if (text !== "null") {
      this.rawValue = text;
    }
  }

  end(): void {
    if (this.#state === "plain") {
      this.#endLiteral();
    }
  }

  /** Starts a new JSON document and keeps the value found so far. */
  restart(): void {
    this.end();
    this.#state = "between";
    this.#token = undefined;
    this.#depth = 0;
    this.#outerArrayDepth = 0;
    this.#pathDepth = 0;
  }
}

/** Decodes UTF-8. Returns an empty string for invalid bytes. */
function decodeUtf8(bytes: readonly number[]): string {
  try {
    return decodeURIComponent(bytes.map((byte) => `%${byte.toString(16).padStart(2, "0")}`).join(""));
  } catch {
    return "";
  }
}

/** In an event stream, the lines that begin with `data:` hold JSON, and an empty line ends each event. */
class EventStreamFieldReader implements FieldReader {
  readonly #json: JsonFieldReader;
  /** The line up to the colon; `undefined` after it. */
  #name: string | undefined = "";
  #isData = false;
  #afterCarriageReturn = false;

  constructor(json: JsonFieldReader) {
    this.#json = json;
  }

  get rawValue(): string | undefined {
    return this.#json.rawValue;
  }

  read(bytes: Uint8Array): void {
    for (const byte of bytes) {
      this.#readByte(byte);
    }
  }

  #readByte(byte: number): void {
    const isCrlfEnd = this.#afterCarriageReturn && byte === LINE_FEED;
    this.#afterCarriageReturn = byte === CARRIAGE_RETURN;
    if (isCrlfEnd) {
      return;
    }
    if (byte === LINE_FEED || byte === CARRIAGE_RETURN) {
      if (this.#name === "") {
        this.#json.restart();
      } else {
        this.#json.readByte(SPACE);
      }
      this.#name = "";
      this.#isData = false;
    } else if (this.#name === undefined) {
      if (this.#isData) {
        this.#json.readByte(byte);
      }
    } else if (byte === COLON) {
      this.#isData = this.#name === DATA;
      this.#name = undefined;
    } else if (this.#name.length <= DATA.length) {
      this.#name += String.fromCharCode(byte);
    }
  }

  end(): void {
    this.#json.end();
  }
}
