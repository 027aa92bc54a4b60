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
const editBilling = (file: string, from: string, to: string): Edit =>
  edit(`owner/billing/${file}.ts`, from, to);

export const CREDIT_MUTANTS: readonly Mutant[] = [
  createMutant(
    "credits end with the period",
    3,
    editBilling("periods", "({ until }) => until > now)", "({ until }) => until > now && end > now)"),
  ),
  createMutant(
    "credits never expire",
    3,
    editBilling("periods", "({ until }) => until > now)", "() => true)"),
  ),
  createMutant(
    "credits are spent before the period's own quota",
    3,
    editBilling(
      "payments",
      "Math.min(cost, getFreeQuota(account, period, limit))",
      "account.credits?.lots.length ? 0 : cost",
    ),
  ),
  createMutant(
    "credits pay for usage before a downgrade",
    2,
    editBilling("quota", "Math.max(0, free - overage) + left", "free - overage + left"),
  ),
  createMutant(
    "credits cannot be spent under a limit of 0",
    1,
    editBilling("quota", "none: false, limit", "limit"),
  ),
  createMutant(
    "the row lacks the credits",
    3,
    edit("owner/row-records.ts", "credits && encodeCredits(account, credits)", "undefined"),
    ["sleep"],
  ),
  createMutant(
    "a grant costs no credits",
    1,
    edit("owner/leases/grant-charges.ts", "hasPurchases(account) &&", "now < 0 &&"),
  ),
  createMutant(
    "a lease from before a downgrade spends credits",
    2,
    edit("owner/leases/usage-report.ts", "previous?.planLimit ?? 0", "0"),
  ),
  createMutant(
    "spent credits that are taken back are not owed",
    1,
    edit("owner/billing/balance.ts", "owed: owed + amount - sumLots(taken)", "owed"),
  ),
  createMutant(
    "a refund ignores the time of its charge",
    1,
    edit(
      "owner/commands/adjustments.ts",
      "applyRefund(account, adjustment, now)",
      "applyRefund(account, { ...adjustment, chargedAt: undefined }, now)",
    ),
  ),
  createMutant(
    "a reservation holds no credits",
    1,
    editBilling("reservations", "  pay(account, { at: heldAt, cost }, now, { ticket });", ""),
  ),
  createMutant(
    "a reservation takes the quota of the next period",
    29,
    editBilling("quota", "const isDated = hasPurchases(account);", "const isDated = false;"),
  ),
  createMutant(
    "credits pay for own quota that a reservation releases",
    1,
    editBilling("payments", "one.limit > 0 &&", "one.limit < 0 &&"),
  ),
  createMutant(
    "a refund returns no credits",
    1,
    editBilling("refunds", "isInPeriod(one) && isWanted(one)", "isInPeriod(one) && !one.until"),
  ),
  createMutant(
    "a refund returns credits that have expired",
    1,
    edit(
      "owner/billing/balance.ts",
      "added.filter(({ until }) => until > now)",
      "added.map((lot) => (lot.until > now ? lot : { ...lot, until: (2 * now) as EpochMs }))",
    ),
  ),
];
