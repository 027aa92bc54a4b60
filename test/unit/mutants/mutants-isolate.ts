/** Mutants of the isolate. Each breaks one invariant about allowing requests, keeping state or reporting usage. */
import { edit, type Mutant } from "./mutant.ts";

export const ISOLATE_MUTANTS: readonly Mutant[] = [
  {
    name: "the fast path ignores the client's lease and block state",
    seed: 3,
    edits: [
      edit(
        "isolate/clients/clients.ts",
        "part.client = part.slot < 0 ? undefined : this.getRecordAt(part.slot);",
        "part.client = undefined;",
      ),
    ],
    caughtBy: ["max-overshoot", "spending", "charges", "manual-bans", "bans-enforced", "assertion"],
  },
  {
    name: "the fast path does not count a request",
    seed: 3,
    edits: [
      edit(
        "isolate/clients/clients.ts",
        "this.table.add(part.slot, part.cost, now)",
        "this.table.add(part.slot, 0, now)",
      ),
    ],
    caughtBy: ["spending", "charges", "max-overshoot"],
  },
  {
    name: "a client that was evicted from the table reuses its old source ID",
    seed: 2,
    edits: [edit("isolate/clients/clients.ts", "this.#generation += 1;", "this.#generation = 1;")],
    caughtBy: ["max-overshoot", "spending", "charges", "grants-within-limit"],
  },
  {
    name: "a reservation is not released when another rule rejects the request",
    seed: 2,
    trace: "a rejected request releases its reservations under all rules",
    edits: [
      edit(
        "isolate/leases/lease-state.ts",
        "const awaited = this.balance.release(reservation, now);",
        "const awaited = this.balance.release(reservation, now, cost);",
      ),
      edit(
        "isolate/leases/lease-balance.ts",
        "release(reservation: Reservation, now: EpochMs)",
        "release(reservation: Reservation, now: EpochMs, cost: number)",
      ),
      edit(
        "isolate/leases/lease-balance.ts",
        "if (this.#undecided.release(reservation))",
        "if (cost > 0 && this.#undecided.release(reservation))",
      ),
    ],
    caughtBy: ["usage-reported", "no-false-rejections", "decided-in-time"],
  },
  {
    name: "a deadline starts when the request arrives",
    seed: 16,
    trace: "a deadline starts when the lease request is sent",
    edits: [
      edit(
        "isolate/leases/sender.ts",
        "const at = this.call?.giveUpAt ?? after(later(queuedAt, this.#queue.heldUntil), this.deadline);",
        "const at = after(queuedAt, this.deadline);",
      ),
    ],
    caughtBy: ["decided-in-time"],
    faults: [],
  },
  {
    name: "the usage of a counter that was evicted from the table is lost",
    seed: 3,
    trace: "each set of the table keeps a floor for its evicted counters",
    edits: [
      edit("isolate/clients/client-table.ts", "(this.#setFloors[at + 1] as number) > now ?", "now < 0 ?"),
    ],
    caughtBy: ["spending"],
    faults: ["evict"],
  },
  {
    name: "an announcement for one client is applied to all clients of its rule",
    seed: 2,
    edits: [
      edit(
        "isolate/announcements.ts",
        "  client.lease.onAnnouncement(announcement,",
        "  for (const { rule, lease } of clients.records()) if (rule === client.rule) lease.blocks.applyNotice(announcement, now, true, now);\n" +
          "  client.lease.onAnnouncement(announcement,",
      ),
    ],
    caughtBy: ["no-false-rejections", "manual-bans", "retry-after"],
    faults: [],
  },
  {
    name: "the local fallback allows unlimited requests",
    seed: 3,
    edits: [
      edit(
        "isolate/outages/local-fallback.ts",
        "fitsAlone(part, cause, now, expired) && !exceedsKnownQuota(part, now, expired, queuedAt)",
        "true",
      ),
    ],
    caughtBy: ["local-fallback"],
  },
  {
    name: "requests that on_failure allowed are never reported",
    seed: 150,
    edits: [
      edit(
        "isolate/leases/lease-state.ts",
        "this.balance.isAllowanceSuspended(now) || this.usage.recent.used(now) > this.limits.reportThreshold",
        "now < 0",
      ),
    ],
    caughtBy: ["usage-reported", "no-false-rejections"],
  },
  {
    name: "the local allowance is one request too large",
    edits: [
      edit(
        "isolate/cost-check.ts",
        "used + cost + floor <= limits.localAllowance;",
        "used + cost + floor <= limits.localAllowance + 1;",
      ),
    ],
    caughtBy: ["spending", "max-overshoot"],
  },
  {
    name: "the first lease request omits the usage of the local allowance",
    seed: 3,
    edits: [
      edit(
        "isolate/clients/clients.ts",
        "spend: (cost, at) => lease.importUsage(cost, at)",
        "spend: () => {}",
      ),
    ],
    caughtBy: ["charges", "spending", "max-overshoot"],
  },
  {
    name: "a lease request omits the quota that the isolate may spend until the reply",
    seed: 3,
    edits: [
      edit(
        "isolate/leases/lease-state.ts",
        "      credit: this.balance.ceiling,\n",
        "      credit: this.usage.spent + kept,\n",
      ),
    ],
    caughtBy: ["grants-within-limit", "spending", "max-overshoot"],
  },
  {
    name: "request contexts wake each other forever instead of sending",
    edits: [
      edit(
        "isolate/leases/sender.ts",
        "if (now <= endsAt || (this.#hasRecovered",
        "if (now < 0 || (this.#hasRecovered",
      ),
    ],
    caughtBy: ["progress", "decided-in-time"],
  },
  {
    name: "the claim budget is never refilled",
    seed: 2,
    faults: [],
    edits: [
      {
        file: "shared/isolate/claims/fair-claims.ts",
        find: "export const CLAIMS_BURST = 200;",
        replace: "export const CLAIMS_BURST = 1;",
      },
      {
        file: "shared/isolate/claims/fair-claims.ts",
        find: "export const CLAIMS_PER_SECOND = 50;",
        replace: "export const CLAIMS_PER_SECOND = 0;",
      },
    ],
    caughtBy: ["idle-state-deleted", "decided-in-time"],
  },
  {
    name: "an exact rule has a local allowance",
    edits: [edit("rules/rule.ts", "const exactDefaults = raw.exact === true", "const exactDefaults = false")],
    caughtBy: ["spending", "max-overshoot"],
    exact: "all",
  },
];

/** The simulator's random worlds do not expose these. `test/unit/simulation/model-checker/explore.test.ts` runs the model checker on them. */
export const MODEL_CHECKER_MUTANTS: readonly Mutant[] = [
  {
    name: "an isolate keeps the epoch of a deleted account",
    edits: [
      edit(
        "isolate/bans/blocks.ts",
        "if (after(this.#receivedAt, durationMs(2 * this.limits.rule.window)) > now) {",
        "if (now > 0) {",
      ),
    ],
    caughtBy: ["bans-enforced"],
  },
];
