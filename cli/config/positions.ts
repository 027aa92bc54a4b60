/** Maps the path of each table, key and list item to its line and column in the file. */
import type { ProblemPath } from "../../shared/rules/parsing/rule-problem.ts";

/** Both are 1-based, as in editors. */
export interface Position {
  readonly line: number;
  readonly column: number;
}

/**
 * Looks up the position of a path. A path that does not exist gets the position of its closest ancestor, such
 * as the table of a missing field.
 */
export interface PositionLookup {
  find(path: ProblemPath): Position | undefined;
}

export class PositionMap implements PositionLookup {
  readonly #positions = new Map<string, Position>();

  /** Keeps the first position of a path, because a table may be mentioned again later in the file. */
  add(path: ProblemPath, position: Position): void {
    this.#positions.getOrInsert(JSON.stringify(path), position);
  }

  find(path: ProblemPath): Position | undefined {
    for (let length = path.length; length > 0; length--) {
      const position = this.#positions.get(JSON.stringify(path.slice(0, length)));
      if (position !== undefined) {
        return position;
      }
    }
    return undefined;
  }
}

/**
 * Formats `FILE:LINE:COLUMN`, as compilers print it and editors open it. Returns only `FILE` if there is no
 * position.
 */
export const formatLocation = (file: string, { line, column }: Partial<Position>): string =>
  line === undefined || column === undefined ? file : `${file}:${line}:${column}`;
