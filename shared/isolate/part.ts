/** One rule's part of a request: whose count it is, what it costs, and what is known of it so far. */
import type { RequestLimit } from "../protocol/limit.ts";
import type { EpochMs } from "../time.ts";
import type { Allowance } from "./allowance.ts";
import type { Client, Verdict } from "./client.ts";
import type { Quota } from "./decision.ts";
import type { How } from "./how.ts";
import type { Reservation } from "./reservation.ts";
import type { Cause } from "./sender.ts";

export interface RulePart {
  /** The rule's. */
  readonly index: number;
  /** What the request says about its limit. */
  requestLimit: RequestLimit;
  /** The rule, its change, and the request's limit. */
  allowance: Allowance;
  /** The client's entry, and its tag; −1 if there is no place for one, as requests wait for all that could go. */
  slot: number;
  hi: number;
  lo: number;
  cost: number;
  /** The client's record, if it has one. */
  client: Client | undefined;
  /** Of a client without one: cost admitted here in the last window. */
  used: number;
  verdict: Verdict | "settled";
  /** What was settled while the request waited. */
  settled: SettledPart | undefined;
}

export interface SettledPart {
  readonly how: How;
  /** Cost that is reserved for the request, and in whose record. */
  readonly client?: Client;
  readonly reservation?: Reservation;
  /** A rule that denies nobody would have denied it. */
  readonly isDenied?: true;
  readonly cause?: Cause;
  /** The request holds a turn, which its owner charges: the quota as that told it. */
  readonly turn?: Quota;
}

export const newPart = (allowance: Allowance, index: number): RulePart => ({
  ...{ index, requestLimit: "rule", allowance, slot: -1, hi: 0, lo: 0, cost: 0, client: undefined, used: 0 },
  ...{ verdict: "ask", settled: undefined },
});

/** Whether a rule that denies nobody would have denied the request. */
export const isDenied = ({ verdict, settled }: RulePart): boolean =>
  verdict === "denied" || settled?.isDenied === true;

/** Which part a decision is told by: one that would have denied it, else one that was decided without its owner, else with. */
export function weightOf(part: RulePart): number {
  if (isDenied(part)) return 3;
  if (part.settled?.how === "degraded") return 2;
  return part.settled?.how === "owner" ? 1 : 0;
}

/** True if the Worker's code gave the client a limit of 0, and no manual override is known. */
export const isRefused = ({ requestLimit, client }: RulePart, now: EpochMs): boolean =>
  requestLimit === 0 && client?.credit.blocks.getOverride(now) === undefined;
