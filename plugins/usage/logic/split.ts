/**
 * Says how usage is paid for. Each record of usage has a split beside its allowed cost. Version 0.11.0 records none, and
 * drops the split of each record that it rewrites. A sum that includes such a record has none either.
 */

/**
 * A missing element is 0. `cancelled` has the same units as `refunded`, but is dated to their charge. It limits further
 * refunds of that period.
 */
export type Split = readonly [refunded?: number, prepaid?: number, overage?: number, cancelled?: number];

export const NO_SPLIT: Split = [];

/** JSON turns a missing split into `null`. */
export const combineSplits = (
  one: Split | null | undefined,
  other: Split | null | undefined,
  combine: (a: number, b: number) => number = (a, b) => a + b,
): Split | undefined =>
  one && other
    ? ((one.length > other.length ? one : other).map((_, index) =>
        combine(one[index] ?? 0, other[index] ?? 0),
      ) as unknown as Split)
    : undefined;

export const subtractSplit = (one: Split | undefined, other: Split | undefined): Split | undefined =>
  combineSplits(one, other, (a, b) => a - b);

/** True if a split changes an invoice. */
export const hasFigures = (split: Split | undefined): boolean => split?.slice(0, 3).some(Boolean) === true;

export interface InvoiceFigures {
  readonly refunded?: number;
  readonly prepaid?: number;
  readonly overage?: number;
  readonly billable?: number;
}

export function describeSplit(allowed: number, split: Split | undefined): InvoiceFigures | undefined {
  const [refunded = 0, prepaid = 0, overage = 0] = split ?? NO_SPLIT;
  return split ? { refunded, prepaid, overage, billable: allowed - refunded - prepaid } : undefined;
}
