/** What must hold after every step of an account that has a purchase or overage. */
import type { Account } from "../account.ts";

const isNotNegative = ({ amount }: { readonly amount: number }): boolean => amount >= 0;

/** Returns the name of an invariant that does not hold. */
export function findBrokenInvariant({ credits, topUp, overage }: Account): string | undefined {
  if ((credits ?? topUp ?? overage) === undefined) {
    return undefined;
  }

  const { lots = [], owed = 0 } = credits ?? {};
  const { amount = 0, spent = 0 } = topUp ?? {};
  const invariants: [name: string, holds: boolean][] = [
    ["amounts", owed >= 0 && spent >= 0 && [...lots, ...(overage ?? [])].every(isNotNegative)],
    ["top-up", spent <= amount],
    ["balance", owed === 0 || lots.length === 0],
  ];
  return invariants.find(([, holds]) => !holds)?.[0];
}
