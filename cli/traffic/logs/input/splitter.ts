/** The interface that the line splitter and the JSON splitter share. */

/**
 * Receives a line or a record, with the number of its first line. `text` is `undefined` if it was too long.
 */
export type SplitCallback = (text: string | undefined, lineNumber: number, isRecord: boolean) => void;

export interface Splitter {
  push(text: string): void;
  /** Flushes the last line, which does not need a line ending. */
  end(): void;
}
