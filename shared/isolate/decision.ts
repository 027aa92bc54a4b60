/** What becomes of a request, as the shell and the client are told. */
import type { Rule } from "../rules/rule.ts";
import { type EpochMs, NEVER } from "../time.ts";
import type { Client } from "./client.ts";
import type { How } from "./how.ts";
import type { RulePart } from "./part.ts";
import type { Reservation } from "./reservation.ts";
import type { Cause } from "./sender.ts";

/** What one rule says to the client. */
export interface Quota {
  readonly rule: Rule;
  /** The client's limit: the rule's, unless its owner said another. */
  readonly limit: number;
  readonly remaining: number;
  readonly resetAt: EpochMs;
}

/** Cost that an admitted request holds under a rule until its answer is known. */
export interface HeldCharge {
  readonly part: RulePart;
  readonly client: Client;
  readonly reservation: Reservation;
  /** The client as a `Meter` knows it, if its use is told. */
  readonly user?: object;
}

export interface Decision {
  readonly kind: "decided";
  readonly admitted: boolean;
  readonly how: How;
  /** The rule that denied, else the one whose owner was asked, else the first. */
  readonly rule: Rule;
  /** True when the owner was out of reach and the rule says `closed`: 503 instead of 429. */
  readonly unavailable: boolean;
  /** Not admitted: when trying again may help. */
  readonly retryAt: EpochMs;
  /** Of every rule that is enforced. */
  readonly quotas: readonly Quota[];
  /** Rules that the origin is told the request is over. */
  readonly tags: readonly Rule[];
  /** Rules that `on_failure` admitted the request for, as their owners did not decide; left out if there are none. */
  readonly degraded?: readonly Rule[] | undefined;
  /** Of a degraded decision: why the owner did not decide. */
  readonly cause?: Cause | undefined;
  /** True when the request costs more than the client can ever have: waiting does not help. */
  readonly tooLarge?: true;
  /** Set when the client is denied whatever its count: by the rule's `block_for`, or by hand. */
  readonly barred?: "penalty" | "by-hand" | undefined;
  /** The part that a rule with `over = "wait"` has denied. The shell may let the request wait, or else counts the denial as usage. */
  readonly over?: RulePart;
  /** True when the client is on the rule's list of those it denies: waiting does not help. */
  readonly refused?: true;
  /** Under rules that look at answers: the shell tells `Requests.answered` what came. Left out if there are none. */
  readonly held?: readonly HeldCharge[] | undefined;
  /** Clients of which an Ask is due. The shell sends it in the background: nobody waits for it. */
  readonly due: readonly Client[];
}

/** Shared by nearly all decisions, so that those build nothing. */
export const NO_RULES: readonly Rule[] = [];
export const NONE_DUE: readonly Client[] = [];

/** A request that is admitted, and nothing else is to be done for it. Without quotas nothing was charged. */
export const admission = (rule: Rule, quotas: readonly Quota[] = []): Decision => ({
  kind: "decided",
  admitted: true,
  how: "credit",
  rule,
  unavailable: false,
  retryAt: NEVER,
  quotas,
  tags: NO_RULES,
  due: NONE_DUE,
});

/** A request that a rule refuses whatever its count. */
export const refusal = (rule: Rule): Decision => ({
  ...admission(rule),
  ...{ admitted: false, how: "blocked", refused: true },
});

/** A request that a rule admits or refuses whatever its count: nothing is charged, and no rule says what is left. */
export const uncounted = (rule: Rule, admitted: boolean): Decision =>
  admitted ? admission(rule) : refusal(rule);
