/** Mutants of the owner. Each breaks one invariant about counting, granting, storing or announcing. */
import { type Edit, edit, type Mutant } from "./mutant.ts";

/**
 * Lowers two limits, so that owners evict the records of isolates even in small trials. `EVICTION_CONTROL` shows that
 * these edits alone break nothing.
 */
export const EARLY_EVICTION: readonly Edit[] = [
  {
    file: "shared/rules/parsing/rule-schema.ts",
    find: "export const SOURCES_MAX = 512;",
    replace: "export const SOURCES_MAX = 1;",
  },
  {
    file: "shared/owner/leases/leases.ts",
    find: "export const MESSAGE_AGE_MAX: DurationMs = durationMs(60_000);",
    replace: "export const MESSAGE_AGE_MAX: DurationMs = durationMs(500);",
  },
];

export const OWNER_MUTANTS: readonly Mutant[] = [
  {
    name: "a released grant is not refunded",
    edits: [edit("owner/leases/grant-charges.ts", "if (cost > 0) {", "if (cost < 0) {")],
    caughtBy: ["no-false-rejections"],
    faults: [],
  },
  {
    name: "a spent grant is refunded",
    edits: [
      edit(
        "owner/leases/grant-charges.ts",
        "if (cost > 0) {",
        "cancelUsage(account.usage, charge, account.policy); if (cost < 0) {",
      ),
    ],
    caughtBy: ["max-overshoot"],
    faults: [],
  },
  {
    name: "a grant counts from before its request has arrived",
    edits: [
      edit(
        "owner/leases/grant-charges.ts",
        "(account.usage, entry,",
        "(account.usage, { ...entry, at: entry.at - 300 },",
      ),
    ],
    caughtBy: ["max-overshoot"],
    faults: [],
  },
  {
    name: "the simulated owner replies before its write is durable",
    trace: "write-ahead",
    edits: [
      {
        file: "simulation/simulator/owner.ts",
        find: "const leave = (): void => {",
        replace: "sendMessages();\n    const leave = (): void => {",
      },
    ],
    caughtBy: ["write-ahead"],
  },
  {
    name: "a repeated lease request gets a second grant",
    seed: 21,
    trace: "a repeated lease request gets the same reply",
    edits: [
      edit("owner/leases/lease-requests.ts", "{ repeatSource: request.source }", "{}"),
      // The second grant replaces the first, which the isolate may have spent.
      edit(
        "owner/leases/lease-requests.ts",
        "import { getAlgorithm }",
        "import { cancelUsage, getAlgorithm }",
      ),
      edit(
        "owner/leases/lease-requests.ts",
        "if (decision.needsRevocation)",
        `const first = getLatestCharge(record);
        if (first !== undefined) {
          cancelUsage(account.usage, first, policy);
          record.spent -= first.cost;
          record.charges = record.charges.filter((charge) => charge !== first);
        }
        if (decision.needsRevocation)`,
      ),
    ],
    caughtBy: ["grants-within-limit", "max-overshoot", "usage-reported"],
    faults: ["loss", "duplicate", "delay"],
  },
  {
    name: "a cost is granted in part",
    seed: 9,
    trace: "each request's cost is granted in full or not at all",
    edits: [
      edit(
        "owner/leases/grant.ts",
        "unpaid.push({ index, cost, isOpen, waitedMs: request.waitedMs?.[index] ?? 0 });",
        "granted = Math.max(granted, available);\n    }\n    if (!fits) {\n      unpaid.push({ index, cost, isOpen, waitedMs: request.waitedMs?.[index] ?? 0 });",
      ),
    ],
    caughtBy: ["no-false-rejections", "retry-after", "decided-in-time"],
    faults: [],
  },
  {
    name: "an isolate is counted twice after the owner has evicted its record",
    seed: 4,
    trace: "a lease request states its confirmed usage",
    edits: [
      ...EARLY_EVICTION,
      edit("owner/leases/leases.ts", "(this.foldedUntil > now ? confirmed : 0)", "0"),
    ],
    caughtBy: ["no-false-rejections"],
    faults: [],
  },
  {
    name: "a command is acknowledged without being stored",
    trace: "write-ahead",
    edits: [edit("owner/commands/steps.ts", "store: true, announcement:", "store: false, announcement:")],
    caughtBy: ["bans-enforced", "no-false-rejections", "write-ahead", "max-overshoot"],
    faults: ["command", "sleep"],
  },
  {
    name: "a manual unblock or reset is not announced",
    edits: [
      edit(
        "owner/commands/steps.ts",
        "const announced = ",
        'const announced = ["reset", "unblock"].includes(command.action.kind) || ',
      ),
    ],
    caughtBy: ["no-false-rejections"],
    faults: ["command"],
  },
  {
    name: "an owner grants one more than the limit",
    seed: 3,
    edits: [
      edit(
        "owner/leases/grant.ts",
        "return getCapacity(getQuota(account)) -",
        "return 1 + getCapacity(getQuota(account)) -",
      ),
    ],
    caughtBy: ["grants-within-limit", "max-overshoot"],
  },
  {
    name: "a bucket fills at four times its rate",
    seed: 7,
    edits: [
      edit(
        "owner/quota/algorithms.ts",
        "refilled = limit * Math.max(0, until - last);",
        "refilled = 4 * limit * Math.max(0, until - last);",
      ),
    ],
    caughtBy: ["grants-within-limit", "max-overshoot"],
  },
  {
    name: "every rejection extends an automatic ban",
    seed: 34,
    edits: [
      edit(
        "owner/bans/auto-ban.ts",
        "later(getBannedUntil(account), account.pardonedUntil)",
        "account.pardonedUntil",
      ),
    ],
    caughtBy: ["bans-enforced"],
  },
  {
    name: "an owner does not count unused leases",
    seed: 4,
    edits: [edit("owner/leases/leases.ts", "add(unused, last);", "")],
    caughtBy: ["grants-within-limit", "max-overshoot"],
  },
  {
    name: "a lease that is too small for the waiting requests is not returned",
    seed: 60,
    edits: [
      edit(
        "owner/leases/usage-report.ts",
        "unused: request.want.length > 0 ? 0 : Math.max",
        "unused: Math.max",
      ),
      edit(
        "isolate/leases/lease-state.ts",
        "const unused = hasWaiters || this.#shouldReturn ?",
        "const unused = this.#shouldReturn ?",
      ),
    ],
    caughtBy: ["decided-in-time", "no-false-rejections", "retry-after"],
    faults: [],
  },
];

export const EVICTION_CONTROL: Mutant = {
  name: "owners evict the records of isolates early",
  edits: EARLY_EVICTION,
  caughtBy: [],
  faults: [],
};
