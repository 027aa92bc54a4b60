/** Mutants of the code that propagates a temporary rule change from hubs through isolates to owners. */
import { edit, type Mutant } from "./mutant.ts";

const WITH_CHANGES = { faults: [], changes: "all" } as const;

const KEEP_BLOCKS = edit(
  "isolate/leases/lease-state.ts",
  "this.blocks.invalidate(now);\n    this.#returnUnusableLease(now);",
  "this.#returnUnusableLease(now);",
);

export const CHANGE_MUTANTS: readonly Mutant[] = [
  {
    name: "a new isolate does not release an early grant that its hub's first frame has voided",
    seed: 3,
    trace: "an unused early grant is released",
    edits: [
      edit("isolate/request-decider.ts", "return this.#recorder.drop(request, now);", "return { due: [] };"),
    ],
    claims: "drawn",
    caughtBy: ["no-false-rejections", "retry-after"],
    ...WITH_CHANGES,
  },
  {
    name: "a rule change reaches an isolate only with its next hub connection",
    edits: [
      {
        file: "simulation/simulator/hub.ts",
        find: "this.#deliver(this.#connections, [{ ...this.#feed.emptyFrame, changes }]);",
        replace: "",
      },
    ],
    caughtBy: ["rule-changes"],
    ...WITH_CHANGES,
  },
  {
    name: "an isolate uses up its lease before it applies a rule change",
    seed: 141,
    edits: [
      edit(
        "isolate/leases/lease-balance.ts",
        "isWithinLimit(this.leaseLimit, this.#blocks.getLimit(now))",
        "now > 0",
      ),
    ],
    caughtBy: ["max-overshoot"],
    ...WITH_CHANGES,
  },
  {
    name: "an isolate keeps its blocks after a rule change raises the limit",
    seed: 9,
    // Both edits are needed, because either check makes an isolate contact the owner after the limit is raised.
    edits: [
      KEEP_BLOCKS,
      edit("isolate/bans/blocks.ts", "isWithinLimit(this.getLimit(now), this.#quota)", "now > 0"),
    ],
    caughtBy: ["no-false-rejections"],
    ...WITH_CHANGES,
  },
  {
    name: "an isolate keeps an automatic ban that a rule change has lifted",
    seed: 170,
    edits: [KEEP_BLOCKS],
    caughtBy: ["limit-no-false-rejections"],
    limits: "only",
    ...WITH_CHANGES,
  },
  {
    name: "a late duplicate of a rule change undoes the next change",
    edits: [edit("protocol/change.ts", "(change.id > known.id ? change : known)", "change")],
    caughtBy: ["rule-changes", "max-overshoot", "no-false-rejections"],
    ...WITH_CHANGES,
  },
  {
    name: "an owner accepts an outdated rule change from an isolate",
    seed: 7,
    edits: [edit("owner/quota/change.ts", "change.id <= (account", "change.id === (account")],
    caughtBy: ["rule-changes"],
    ...WITH_CHANGES,
  },
  {
    name: "a rule change resets the counters",
    edits: [
      edit(
        "owner/quota/change.ts",
        "  account.change = change;",
        "  account.change = change;\n  account.usage.length = 0;",
      ),
    ],
    caughtBy: ["max-overshoot"],
    ...WITH_CHANGES,
  },
];
