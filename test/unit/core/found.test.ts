/** Every seed for which the simulator ever reported a violation. Add a seed here when you fix its cause. */
import { expect, it } from "vitest";
import { FAULT_NAMES } from "../../../loadtest/simulator/faults.ts";
import { runTrial } from "../../../loadtest/simulator/trial.ts";

/** As `npm run simulate` draws them: with other options a seed is another world. */
const DRAWN = { faults: FAULT_NAMES, strict: "drawn", calendar: "drawn", changes: "drawn" } as const;

it.each([
  [3_368, "an owner hears what on_failure admitted, though another rule's client took the record's place"],
  [10_008, "the same, of a client whose owner lent nothing"],
  [95_998_452, "credit that is reserved while another rule decides ends with its window"],
  [6_515, "a day begins once more where a clock is put back over midnight"],
  [10_094, "the same, of a client that was announced meanwhile"],
  [7_050, "what was granted just before a reset counts on"],
  [159_961_043, "an isolate without its owner has the limit anew where a clock is put back over midnight"],
  [159_960_634, "a block that is over need not go on where a clock is put back"],
  [13_481_076, "a grant between an unblock and the next block counts, though that block's news overtakes it"],
  [700_008_957, "an override that has ended no longer limits how many requests may wait"],
  [5_000_191, "a rejected request does not ask again under a change to shadow mode"],
  [7_014_442, "a lease for the owner's new month stays valid while a slower isolate asks for more"],
  [6_002_783, "what failed open before a clock was put back over midnight does not use up the new allowance"],
  [
    8_003_266,
    "a reservation that is released during a lease request does not become a lease under a lower limit",
  ],
  [190, "a row that has expired when it is written is still deleted"],
])("in world %i %s", (seed) => {
  expect(runTrial({ seed, ...DRAWN }).violation).toBeUndefined();
});

it.each([
  [132, "a queued request gets its slot under its own limit"],
  [520, "an override scales a bucket's burst from the rule, not from the rounded burst of a number"],
  [670, "a penalty records the mode of the request that earned it"],
  [807, "an isolate that only reports does not lift a penalty"],
  [1_337, "a new penalty may end at the same time as one that was lifted"],
  [2_200, "a client with a number of 0 and a manual override fails open"],
  [6_234, "a request earns a penalty behind another one that used up the limit"],
  [30_478, "a second survey of a client without an account reaches the isolates"],
  [31_011, "a change of a plan with a limit of 0 lifts a penalty"],
  [5_000_545, "a penalty may be lifted and earned again within milliseconds"],
  [5_002_948, "a stale duplicate may state a penalty that the real owner has lifted"],
  [6_000_029, "a grant from just before a reset counts on"],
  [8_000_092, "a block ends when the grant of an evicted isolate stops counting"],
])("in limit world %i %s", (seed) => {
  expect(runTrial({ seed, ...DRAWN, limits: "only" }).violation).toBeUndefined();
});

it.each([
  [1_904, [], "all", "a change does not lift a penalty again after a request under another plan"],
  [
    20_886,
    ["sleep", "command", "idle", "reorder", "hub"],
    "drawn",
    "a slot's cost is no debt under a lower limit",
  ],
  [
    41_820,
    ["reorder", "sleep", "hub", "idle", "command"],
    "all",
    "a refund under a higher limit ends a block",
  ],
] as const)("in limit world %i with the faults %j and changes %s, %s", (seed, faults, changes, _title) => {
  expect(runTrial({ seed, faults, changes, limits: "only" }).violation).toBeUndefined();
});

// Earlier versions of the simulator failed with these seeds. It has drawn other worlds from them since.
it.each([867, 1_054, 1_200, 1_268, 1_368, 1_631, 1_698, 6_612, 16_192, 700_120, 3_001_965])(
  "world %i has no violation",
  (seed) => {
    expect(runTrial({ seed, ...DRAWN }).violation).toBeUndefined();
  },
);
