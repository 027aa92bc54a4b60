/** Mutants of top-ups, set counts and idempotency keys. The billing worlds have to catch them. */
import { edit, type Mutant } from "./mutant.ts";

const NO_FAULTS = { limits: "billing", faults: [] } as const;

export const BILLING_MUTANTS: readonly Mutant[] = [
  {
    name: "a duplicate adjustment is applied again",
    edits: [
      edit(
        "owner/commands/handlers.ts",
        "const triggers = isRefund(",
        "applyAdjustment(account, action, command.rule, now);\n  const triggers = isRefund(",
      ),
    ],
    caughtBy: ["adjustments", "own-limit", "limit-no-false-rejections"],
    ...NO_FAULTS,
  },
  {
    name: "an idempotency key is accepted with another amount",
    edits: [edit("owner/commands/idempotency.ts", " && known[2] === amount", "")],
    caughtBy: ["adjustments"],
    ...NO_FAULTS,
  },
  {
    name: "an idempotency key ends with the period",
    seed: 6,
    edits: [edit("owner/commands/idempotency.ts", "after(now, IDEMPOTENCY_TTL)", "now")],
    caughtBy: ["adjustments"],
    ...NO_FAULTS,
  },
  {
    name: "the row lacks the idempotency keys",
    edits: [edit("owner/row-records.ts", "getIdempotencyExpiry(account) > now ?", "now < 0 ?")],
    caughtBy: ["write-ahead"],
    ...NO_FAULTS,
  },
  {
    name: "a top-up replaces the previous one",
    edits: [edit("owner/commands/adjustments.ts", "amount: before + amount,", "amount,")],
    caughtBy: ["adjustments"],
    ...NO_FAULTS,
  },
  {
    name: "a top-up outlasts its period",
    edits: [
      edit(
        "owner/quota/total-quota.ts",
        "getPeriodEnd(policy, topUp.at)",
        "getPeriodEnd(policy, getPeriodEnd(policy, topUp.at))",
      ),
    ],
    caughtBy: ["adjustments", "own-limit"],
    ...NO_FAULTS,
  },
  {
    name: "the owner grants a top-up twice over",
    seed: 2,
    edits: [edit("owner/quota/period-quota.ts", "quota.limit + topUp", "quota.limit + 2 * topUp")],
    caughtBy: ["own-limit"],
    ...NO_FAULTS,
  },
  {
    name: "the owner reports a top-up but does not grant it",
    edits: [edit("owner/quota/period-quota.ts", "quota.limit + topUp", "quota.limit")],
    caughtBy: ["limit-no-false-rejections"],
    ...NO_FAULTS,
  },
  {
    name: "a top-up is not announced, so isolates keep rejecting the client",
    seed: 4,
    edits: [
      edit(
        "owner/commands/steps.ts",
        "const announced = ",
        'const announced = command.action.kind === "adjust" || ',
      ),
    ],
    caughtBy: ["limit-no-false-rejections"],
    ...NO_FAULTS,
  },
  {
    name: "a top-up leaves an automatic ban in place",
    seed: 4,
    edits: [
      edit(
        "owner/commands/adjustments.ts",
        "rechargeDebt(account, now);\n  account.autoBan = undefined;",
        "rechargeDebt(account, now);",
      ),
    ],
    caughtBy: ["limit-no-false-rejections"],
    ...NO_FAULTS,
  },
  {
    name: "results do not show a top-up",
    edits: [edit("isolate/quota-estimate.ts", "limit + topUp,", "limit,")],
    caughtBy: ["adjustments"],
    ...NO_FAULTS,
  },
  {
    name: "a set count is added to the counter",
    edits: [edit("owner/commands/adjustments.ts", "  clearUsage(account, now);\n", "")],
    caughtBy: ["adjustments", "limit-no-false-rejections"],
    ...NO_FAULTS,
  },
  {
    name: "leases stay valid after a set count",
    seed: 190,
    edits: [
      edit("owner/commands/adjustments.ts", '  account.leases.revoke("", now);\n', ""),
      edit("owner/commands/survey.ts", "{ ...announcement, recall: [...leases.all.keys()] }", "announcement"),
    ],
    caughtBy: ["own-limit"],
    ...NO_FAULTS,
  },
];
