/** What a move does with each field of an account. A new field does not compile until it is listed here. */

import { ALGORITHMS } from "../../algorithms/table.ts";
import { getLongestUnit } from "../../calendar.ts";
import { getCountingId } from "../../entries/counting-id.ts";
import { getNominalWindow } from "../../entries/override-rate.ts";
import type { RulePolicy } from "../../protocol/policy.ts";
import type { Account } from "../account.ts";

/** These belong to the address, or to the owner that runs there. */
type StayingField =
  | "key"
  | "label"
  | "epoch"
  | "version"
  | "epochUnwritten"
  | "loadedEpoch"
  | "parcel"
  | "peers"
  | "handedOver"
  | "executed"
  // Usage records are delivered from where they were made.
  | "pluginData"
  | "unrecorded"
  | "unrecordedCost"
  | "endedTopUp"
  | "samples"
  | "waiting"
  | "announced"
  | "warningCheckAt"
  | "grantRun"
  | "deniedAt"
  | "costDeniedUntil"
  | "isBusy"
  | "isWithheld"
  | "overload";

/**
 * - `counter`: it describes the usage. These fields are taken together from one account, if both count alike.
 * - `merged`: `arrive.ts` combines the values of both accounts.
 */
type Fate = "counter" | "merged";

const FATES = {
  usage: "counter",
  former: "counter",
  forgivenUntil: "counter",
  previousWindowEnd: "counter",
  setCount: "counter",
  carried: "counter",
  lastCost: "counter",
  autoBan: "counter",
  pardonedUntil: "counter",

  policy: "merged",
  change: "merged",
  claimedBy: "merged",
  manualBan: "merged",
  override: "merged",
  lastRequest: "merged",
  topUp: "merged",
  overage: "merged",
  credits: "merged",
  warned: "merged",
  warnedUnder: "merged",
  purchase: "merged",
  transfers: "merged",
  idempotency: "merged",
  notes: "merged",
  away: "merged",
  commandedAt: "merged",
  // Only reservations move. An isolate returns its lease where it got it.
  leases: "merged",
} satisfies Record<Exclude<keyof Account, StayingField>, Fate>;

/** Returns the account's fields that have one of these fates. */
export const pickFields = (account: Account, ...fates: readonly Fate[]): Partial<Account> =>
  Object.fromEntries(
    Object.entries(account).filter(([name]) => fates.includes(FATES[name as keyof typeof FATES])),
  );

export const getWindowLength = (policy: RulePolicy): number =>
  getNominalWindow(getLongestUnit(policy), policy.grid.lengthMs);

/** True if a counter means the same under both policies, even if their windows start at different times. */
export const countAlike = (one: RulePolicy, other: RulePolicy): boolean =>
  getCountingId(one) === getCountingId(other);

/** Top-ups and credits need regular periods. Under any other policy, they wait at the earlier address. */
export const takesPurchases = ({ algorithm, startsOnRequest }: RulePolicy): boolean =>
  ALGORITHMS[algorithm].hasFixedWindows && startsOnRequest !== true;
