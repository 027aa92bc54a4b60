/**
 * Log events, one JSON line each, with a limit on the number of lines. Keys appear as hashes: addresses and
 * readable keys are never logged.
 */
import { Budget } from "../budget.ts";
import type { Cause } from "../isolate/sender.ts";
import type { AccountEventName } from "../owner/news.ts";
import type { KeyHash } from "../protocol/policy.ts";
import type { EpochMs } from "../time.ts";

/**
 * Log lines that one isolate or object may write at once, and then per second. In a flood every key causes an
 * event, and logs are billed by the line.
 */
export const LOG_BURST = 20;
export const LOG_PER_SECOND = 2;

export interface OwnerEvent {
  readonly event: AccountEventName;
  /** The rule's name. */
  readonly rule: string;
  /** The data centre whose request caused the event; missing for manual changes. */
  readonly pop?: string;
  readonly key: KeyHash;
  /** The planned end of a claim or block. */
  readonly until?: EpochMs;
}

/** An isolate lost the owners of a rule, or reached them again. */
export interface DegradedEvent {
  readonly event: "degraded-start" | "degraded-end";
  readonly rule: string;
  readonly pop: string;
  /** The key of the request that showed it; missing if that request falls under another rule. */
  readonly key?: KeyHash;
  /** At the start: why the owner did not decide, and the platform's error message, if any. */
  readonly cause?: Cause | undefined;
  readonly error?: string | undefined;
  /** At the end: the number of decisions made without an owner. */
  readonly decisions?: number;
}

/** The rules, variables or bindings are wrong. */
export interface BadConfigEvent {
  readonly event: "bad-config";
  /** One sentence for each problem. */
  readonly problems: readonly string[];
  /** The names of the invalid rules, if all others are in force. */
  readonly leftOut?: readonly string[];
}

/** Rules with a limit of 0. */
export interface DeniesAllEvent {
  readonly event: "denies-all";
  /** The rules' names. */
  readonly rules: readonly string[];
}

/** Secrets are missing or easy to guess. */
export interface WeakSecretEvent {
  readonly event: "weak-secret";
  /** One sentence for each problem. */
  readonly problems: readonly string[];
}

/** A setting of the zone hides client addresses from the limiter. */
export interface HiddenAddressEvent {
  readonly event: "hidden-address";
  /** Names the setting and the remedy. */
  readonly problem: string;
}

/** A request had a wrong admin token. */
export interface WrongTokenEvent {
  readonly event: "wrong-token";
  readonly pop: string;
  /** Wrong tokens seen by this isolate so far. */
  readonly guesses: number;
}

/** A limiter is placed where it has no effect, or the wrong one. */
export interface MisplacedLimiterEvent {
  readonly event: "misplaced-limiter";
  /** Explains the reason and the remedy. */
  readonly problem: string;
}

/** A response lacks the cost that its rule expects. */
export interface UnreadCostEvent {
  readonly event: "unread-cost";
  readonly rule: string;
  /** Says what was found and what is charged. */
  readonly problem: string;
}

/**
 * A fault in the limiter itself: a request passed without a limit, or a hub could not read an isolate's
 * counts.
 */
export interface FaultEvent {
  readonly event: "limiter-fault" | "report-refused";
  readonly error: string;
}

/** Cloudflare refuses further calls of one request or WebSocket, so `on_failure` decides for it. */
export interface CallLimitEvent {
  readonly event: "call-limit";
  readonly error: string;
}

export type LogEvent =
  | CallLimitEvent
  | OwnerEvent
  | DegradedEvent
  | BadConfigEvent
  | DeniesAllEvent
  | WeakSecretEvent
  | HiddenAddressEvent
  | MisplacedLimiterEvent
  | WrongTokenEvent
  | UnreadCostEvent
  | FaultEvent;

const ROUTINE = /"event":"(?:claim|block|release|weak-secret)"/;

/** True for events of normal operation, and for weak secrets, which a local cluster uses on purpose. */
export const isRoutine = (line: string): boolean => ROUTINE.test(line);

/** Limits the log lines of one isolate or object. */
export class EventLog {
  readonly #budget = new Budget(LOG_BURST, LOG_PER_SECOND);
  readonly #iso: (time: EpochMs) => string;
  #suppressed = 0;

  /** @param iso formats a time as ISO 8601 */
  constructor(iso: (time: EpochMs) => string) {
    this.#iso = iso;
  }

  /**
   * The log line for an event, or `undefined` above the limit. The next line reports the number of dropped
   * ones as `suppressed`.
   * @param event called only if the line is written
   */
  line(event: () => LogEvent, now: EpochMs): string | undefined {
    if (!this.#budget.take(now)) {
      this.#suppressed += 1;
      return undefined;
    }
    const { event: name, ...fields } = event();
    const suppressed = this.#suppressed;
    this.#suppressed = 0;
    return JSON.stringify({
      event: name,
      at: this.#iso(now),
      ...fields,
      ...("until" in fields && fields.until !== undefined && { until: this.#iso(fields.until) }),
      ...(suppressed > 0 && { suppressed }),
    });
  }
}
