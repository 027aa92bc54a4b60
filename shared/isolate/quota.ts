import type { ClientCalendar } from "../calendar.ts";
import type { Rule } from "../rules/rule.ts";
import type { EpochMs } from "../time.ts";

/** The client's quota under one rule. */
export interface Quota {
  readonly rule: Rule;
  /** The client's limit: the rule's, unless another one applies to this client. */
  readonly limit: number;
  readonly remaining: number;
  /** The cost that counts against the limit. Only set if the owner has decided the request. */
  readonly used?: number | undefined;
  /** True if the request holds a slot whose final cost the owner records as usage. */
  readonly isRecorded?: boolean | undefined;
  /** When the full quota is available again. For the rule that rejected a request: when that request fits. */
  readonly resetAt: EpochMs;
  /** When more quota is available, and enough for another request of this cost. The default is `resetAt`. */
  readonly refillAt?: EpochMs | undefined;
  /** For the rule that rejected a request: `resetAt`, not corrected for the delay of the owner's message. */
  readonly retryAt?: EpochMs | undefined;
  /** The balance of credits, if the client has one. */
  readonly credits?: number | undefined;
  /** For a queue slot that reserves the default hold: the size of that hold. */
  readonly hold?: number | undefined;
  /** The client's calendar, if it has an anchor, or if the rule's plans have different windows. */
  readonly calendar?: ClientCalendar;
}
