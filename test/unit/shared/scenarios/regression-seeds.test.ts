/**
 * The worlds in which the simulator has found a violation. When you fix the cause of one, describe it here, and append the output of
 * `npm run --silent simulate -- --seed N --store` to `regression-worlds.jsonl`. Pass the same options as in the run that failed.
 */
import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { FAULT_NAMES } from "../../../../simulation/simulator/faults.ts";
import { runStoredWorld, type StoredWorld } from "../../../../simulation/simulator/stored-world.ts";
import { runTrial } from "../../../../simulation/simulator/trial.ts";

const WORLDS = readFileSync(new URL("./regression-worlds.jsonl", import.meta.url), "utf8")
  .trim()
  .split("\n")
  .map((line): StoredWorld => JSON.parse(line));

/** What each world guards, by its seed. */
const MAIN_WORLDS = [
  [867, "the overshoot stays within its maximum at midnight when clocks are skewed"],
  [6_612, "an isolate sends its deferred report after the counter is reset"],
  [3_368, "usage allowed by on_failure is reported, although another rule's client evicted the record"],
  [10_008, "usage allowed by on_failure is reported after an eviction, for a client without a lease"],
  [95_998_452, "a lease that is reserved while another rule decides expires with its window"],
  [6_515, "a calendar day starts again when a clock is set back over midnight"],
  [10_094, "a calendar day starts again for an announced client when a clock is set back over midnight"],
  [7_050, "a grant from just before a reset still counts"],
  [159_961_043, "the local fallback gets its limit again when a clock is set back over midnight"],
  [159_960_634, "an expired ban need not resume when a clock is set back"],
  [
    13_481_076,
    "a grant between an unblock and the next ban is valid, although the ban's announcement overtakes it",
  ],
  [700_008_957, "an expired override does not limit how many requests may wait"],
  [5_000_191, "a rejected request sends no further lease request after a change to shadow mode"],
  [
    7_014_442,
    "a lease for the owner's new month stays valid while an isolate with a slower clock asks for more",
  ],
  [
    6_002_783,
    "requests that failed open before a clock was set back over midnight do not use up the new allowance",
  ],
  [
    8_003_266,
    "a reservation that is released during a lease request does not become a lease under a lower limit",
  ],
  [190, "a row that has expired when it is written is still deleted"],
  [941_002_003, "cheaper requests do not keep taking the tokens that an expensive request waits for"],
  [941_003_631, "an early grant is not used late after a clock is set back"],
  [941_015_986, "a bucket is not charged too early for a grant that is reported after more than a window"],
  [952_006_387, "an override of a bucket ends by the owner's clock, which was corrected in the meantime"],
  [963_101_461, "a reset may forgive local requests that share a timestamp with an earlier one"],
  [963_018_101, "a request that waits for a second rule does not use a grant that its owner has forgotten"],
  [974_001_023, "usage from an outage is reported when a late reply ends the outage"],
  [974_020_762, "a row is deleted after a report that was sent at the end of a hub connection"],
  [976_020_876, "a retry at the stated time is allowed after the record of an unreported grant is dropped"],
  [976_025_741, "an expensive request is decided in time while cheaper ones take a bucket's refill"],
  [976_033_318, "an expensive request is decided in time under a short deadline"],
  [161_690_909, "a second override does not lengthen the claim of a client without requests"],
  [208_187_055, "a rule that is turned off while its rejection waits for another owner rejects nothing"],
  [107_637_253, "a repeated lease request does not restore a reservation that a reset has cleared"],
  [99, "a claim of two months does not end after the twelve days that a hub's table can state"],
  [257, "a nearby owner that holds a slow lease request replies before the deadline"],
  [731_090_553, "a distant owner that holds a slow lease request replies before the deadline"],
  [8_664_599, "a rejection that ends while the request waits for another rule does not apply"],
  [8_664_919, "usage from a lease is not dated to a later grant in the next window"],
  [134_311_361, "an owner that waits for revoked leases replies in time, although both trips are slow"],
  [
    177_604_361,
    "a late grant is released, although a new client needed a slot in the table before it arrived",
  ],
] as const;

const LIMIT_WORLDS = [
  [
    3_705,
    "an override scales a bucket's burst from the rule, not from the rounded burst of a limit from code",
  ],
  [670, "an automatic ban records the mode of the request that caused it"],
  [807, "an isolate that only reports usage does not lift an automatic ban"],
  [1_337, "a new automatic ban may end at the same time as one that was lifted"],
  [2_200, "a client with a limit of 0 from code and a manual override fails open"],
  [6_234, "a request causes an automatic ban if it waits behind another that used up the limit"],
  [30_478, "a second survey of a client without an account reaches the isolates"],
  [31_011, "a change of a plan with a limit of 0 lifts an automatic ban"],
  [5_000_545, "an automatic ban may be lifted and imposed again within milliseconds"],
  [5_002_948, "a stale duplicate of an owner may report a ban that the real owner has lifted"],
  [6_000_029, "a grant from just before a reset still counts"],
  [8_000_092, "a block ends when the grant of an evicted isolate stops counting"],
  [1_904, "a rule change does not lift an automatic ban again after a request under another plan"],
  [41_820, "a refund under a higher limit ends a block"],
  [910_000_731, "a request is not allowed far beyond its own limit of 2"],
  [910_002_805, "a cached block does not reject a client that has remaining quota"],
  [941_000_325, "a stale duplicate of an owner does not confirm that an override is removed"],
  [941_006_335, "a stale duplicate of an owner does not confirm a delayed removal of an override"],
  [952_001_275, "a new isolate learns of an automatic ban from a hub that has lost its feed"],
  [952_003_535, "a new isolate learns of an automatic ban after a deployment and the loss of the feed"],
  [952_003_828, "a new isolate learns of a shadow rule's automatic ban from a hub that has lost its feed"],
  [952_016_025, "a refund may cover the lease of an unreachable isolate"],
  [
    963_004_262,
    "an automatic ban under an exact rule still applies after a deployment adds a local allowance",
  ],
  [963_008_238, "a restarted owner does not count quota that it had set aside for a rejected request"],
  [976_015_138, "a refund does not refill a bucket up to the expiry of an unreported grant"],
  [976_017_225, "a refund returns only its own tokens during a gradual deployment"],
  [977_010_365, "a refund from a version with a lower limit ends a rejection under the higher limit"],
  [
    99_409_853,
    "the local fallback does not carry reported usage into the next window when its clock is ahead",
  ],
  [99_410_259, "the local fallback frees reported usage when the owner's window ends"],
  [161_690_105, "the local fallback knows that a bucket refilled faster until its override ended"],
  [45_846_221, "a late copy of a replaced lease request does not refill a bucket at its higher limit"],
  [169_539_394, "of two requests that are rejected together, the one whose rule has block_for earns the ban"],
  [169_539_939, "the local fallback counts a bucket's debt after the client moves to a higher plan"],
  [5_703_067, "a bucket refills under a temporary change until a request replaces it with a lower limit"],
  [202_131_022, "a sample with a higher limit lifts a ban, so that the client can earn a new one"],
] as const;

const BILLING_WORLDS = [
  [
    941_012_070,
    "a top-up in a short window covers a cost above the limit, in an isolate that does not know the client",
  ],
  [941_019_936, "a block ends although the hub crashes before it announces a top-up"],
  [
    963_101_280,
    "a refund ends the cached rejection of a large cost, although the client was not over its limit",
  ],
  [
    963_014_874,
    "a top-up joins the current one after the owner's clock is set back into the previous period",
  ],
] as const;

const CASES = [
  ...MAIN_WORLDS.map(([seed, title]) => ({ kind: "main", limits: "none", seed, title })),
  ...LIMIT_WORLDS.map(([seed, title]) => ({ kind: "limit", limits: "only", seed, title })),
  ...BILLING_WORLDS.map(([seed, title]) => ({ kind: "billing", limits: "billing", seed, title })),
];

for (const { kind, limits, seed, title } of CASES) {
  it(`${title} (${kind} world ${seed})`, () => {
    const world = WORLDS.find((stored) => stored.seed === seed && stored.limits === limits) as StoredWorld;
    const { violation, requestHash } = runStoredWorld(world);
    expect(requestHash, "the seed must still draw the same requests").toBe(world.requestHash);
    expect(violation).toBeUndefined();
  });
}

// Credit worlds cannot be stored.
it.each([
  ["a lower limit applies to the period in which it arrives, although its requests wait", 133_276_990],
  ["credits of an earlier period do not keep a reservation from revoking a lease", 133_275_494],
  ["credits of an earlier period do not make the client lose a lease", 133_277_519],
  ["a replaced lease request returns own quota, and not an expired credit", 133_278_184],
  ["a refund does not return the expired credits that have paid a negative balance", 210_769_797],
])("%s (credit world %i)", (_title, seed) => {
  expect(
    runTrial({ seed, faults: FAULT_NAMES, brief: "drawn", limits: "credits" }).violation,
  ).toBeUndefined();
});

it("describes every stored world", () => {
  expect(CASES).toHaveLength(WORLDS.length);
});
