/** The checkers compute a rule's capacity themselves, so that they notice a mistake in the product's definition. */

interface Limit {
  readonly algorithm: string;
  readonly limit: number;
  readonly burst?: number | undefined;
  readonly none?: boolean | undefined;
}

/** Returns the largest cost that a rule or a policy can grant at once. */
export function getCapacity({ algorithm, limit, burst = limit, none }: Limit): number {
  if (none === true) {
    return 0;
  }
  return algorithm === "token-bucket" ? burst : limit;
}
