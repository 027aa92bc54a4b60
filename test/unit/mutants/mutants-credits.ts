/** Mutants of credits and dated refunds. The credit worlds have to catch them. */
import { type Edit, edit, type Mutant } from "./mutant.ts";

const createMutant = (name: string, seed: number, change: Edit, faults: Mutant["faults"] = []): Mutant => ({
  name,
  seed,
  faults,
  edits: [change],
  caughtBy: ["credits"],
  limits: "credits",
});
const editCredits = (from: string, to: string): Edit => edit("owner/credits/credits.ts", from, to);

export const CREDIT_MUTANTS: readonly Mutant[] = [
  createMutant(
    "credits end with the period",
    3,
    editCredits("({ until }) => until > now)", "({ until }) => until > now && end > now)"),
  ),
  createMutant("credits never expire", 3, editCredits("({ until }) => until > now)", "() => true)")),
  createMutant(
    "credits are spent before the period's own quota",
    3,
    editCredits("cost - Math.max(0, period.limit - getOwnUsage(account, period));", "cost;"),
  ),
  createMutant(
    "credits pay for usage before a downgrade",
    2,
    editCredits(" + Math.max(0, getOwnUsage(account, getCurrentPeriod(credits)) - ownLimit)", ""),
  ),
  createMutant(
    "credits cannot be spent under a limit of 0",
    1,
    edit("owner/quota/total-quota.ts", "none: false,", ""),
  ),
  createMutant(
    "the row lacks the credits",
    3,
    edit("owner/row-records.ts", "credits && encodeCredits(account, credits)", "undefined"),
    ["sleep"],
  ),
  createMutant(
    "a grant costs no credits until it is reported",
    1,
    editCredits(
      "const lastUsableAt =",
      "for (const { at, cost } of record.charges) if (contains(period, at)) granted -= cost; const lastUsableAt =",
    ),
  ),
  createMutant(
    "a lease is not revoked while credits are spent",
    12,
    editCredits("({ leased, returnable }) => leased > 0 && returnable > 0", "() => false"),
  ),
  createMutant(
    "a lease from before a downgrade returns credits",
    2,
    editCredits("-cost - aboveLimit", "-cost"),
  ),
  createMutant(
    "spent credits that are taken back are not owed",
    1,
    edit("owner/credits/balance.ts", "owed: owed + amount - sumLots(taken)", "owed"),
  ),
  createMutant(
    "a refund ignores the time of its charge",
    1,
    edit(
      "owner/commands/adjustments.ts",
      "applyRefund(account, amount, now, adjustment)",
      "applyRefund(account, amount, now)",
    ),
  ),
  createMutant(
    "a reservation holds no credits",
    1,
    edit(
      "owner/credits/reservations.ts",
      "period !== undefined && price > 0",
      "period !== undefined && price < 0",
    ),
  ),
  createMutant(
    "a reservation takes the quota of the next period",
    29,
    editCredits(" + getEarlierShares(account)", ""),
  ),
  createMutant(
    "credits pay for own quota that a reservation releases",
    1,
    edit(
      "owner/credits/reservations.ts",
      "if (amount <= 0) {\n    return;",
      "if (account.key) {\n    return;",
    ),
  ),
  createMutant(
    "a refund returns no credits",
    1,
    editCredits("refunded, creditsMax, now", "refunded, 0, now"),
  ),
  createMutant(
    "a refund returns credits that have expired",
    1,
    edit(
      "owner/credits/balance.ts",
      "added.filter(({ until }) => until > now)",
      "added.map((lot) => (lot.until > now ? lot : { ...lot, until: (2 * now) as EpochMs }))",
    ),
  ),
];
