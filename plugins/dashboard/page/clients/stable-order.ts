/**
 * Keeps lines in place while the user points at them, so that a click always hits the line that was read.
 * Pure.
 */

export interface Identified {
  readonly id: string;
}

/**
 * @param before the lines as displayed
 * @param lines the lines in their new order
 * @param keepEnded true to keep displayed lines that are no longer in `lines`
 */
export function keepStableOrder<T extends Identified>(
  before: readonly T[],
  lines: readonly T[],
  keepEnded: boolean,
): readonly T[] {
  const unplaced = new Map(lines.map((line) => [line.id, line]));
  const retained = before.flatMap((old) => {
    const line = unplaced.get(old.id) ?? (keepEnded ? old : undefined);
    unplaced.delete(old.id);
    return line === undefined ? [] : [line];
  });
  return [...retained, ...unplaced.values()];
}
