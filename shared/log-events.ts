/**
 * Log events, written as one JSON line each, with a rate limit on the lines. Keys appear as hashes: IP
 * addresses and readable keys are never logged.
 */
import { Budget } from "./budget.ts";
import type { FaultDetails } from "./fault.ts";
import type { FailureCause } from "./isolate/outages/outage.ts";
import type { AccountEventName } from "./owner/announcements.ts";
import type { KeyHash } from "./protocol/policy.ts";
import type { EpochMs } from "./time.ts";

/**
 * The burst size and the sustained rate of log lines for one isolate or Durable Object. In a flood, every key
 * causes an event, and logs are billed by the line.
 */
export const LOG_BURST = 20;
export const LOG_PER_SECOND = 2;

/** The page of the package that has a heading for each log event, and for each warning of `onecount check`. */
export const MESSAGES_PAGE = "onecount/docs/reference/messages.md";

export interface OwnerEvent {
  readonly event: AccountEventName;
  /** The rule's name. */
  readonly rule: string;
  /** The POP whose request caused the event. Omitted for manual changes. */
  readonly pop?: string;
  readonly key: KeyHash;
  /** The planned end of a claim or block. */
  readonly until?: EpochMs;
}

/** An isolate lost contact with the owners of a rule, or reached them again. */
export interface DegradedEvent {
  readonly event: "degraded-start" | "degraded-end";
  readonly rule: string;
  readonly pop: string;
  /** The key of the request that triggered the event. Omitted if that request falls under another rule. */
  readonly key?: KeyHash;
  /** At the start: why the owner did not decide, and the platform's error message, if any. */
  readonly cause?: FailureCause | undefined;
  readonly error?: string | undefined;
  /** At the end: the number of decisions made without an owner. */
  readonly decisions?: number;
}

/** The rules, variables or bindings are wrong. */
export interface BadConfigEvent {
  readonly event: "bad-config";
  /** One sentence for each problem. */
  readonly problems: readonly string[];
  /** The names of the invalid rules, whose requests are decided as in an outage. It is set if all other rules are in effect. */
  readonly leftOut?: readonly string[];
}

/** Rules with a limit of 0 that cannot have credits. */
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

/** A setting of the zone hides clients' IP addresses from the limiter. */
export interface HiddenAddressEvent {
  readonly event: "hidden-address";
  /** Names the setting and the fix. */
  readonly problem: string;
}

/** A request has several values for its key, and is counted by its IP address. */
export interface AmbiguousKeyEvent {
  readonly event: "ambiguous-key";
  readonly rule: string;
  /** Names the part of the key, and the fix. */
  readonly problem: string;
}

/** A request had a wrong admin token. */
export interface WrongTokenEvent {
  readonly event: "wrong-token";
  readonly pop: string;
  /** Wrong tokens seen by this isolate so far. */
  readonly guesses: number;
}

/** A limiter is installed where it has no effect, or the wrong effect. */
export interface MisplacedLimiterEvent {
  readonly event: "misplaced-limiter";
  /** Explains the cause and the fix. */
  readonly problem: string;
}

/** A response lacks the cost that its rule expects. */
export interface UnreadCostEvent {
  readonly event: "unread-cost";
  readonly rule: string;
  /** States the value that was found and the cost that is charged instead. */
  readonly problem: string;
}

/** A call succeeded, as released programs expect, but it cannot have the intended effect. */
export interface IneffectiveCallEvent {
  readonly event: "ineffective-call" | "plan-mismatch";
  readonly rule: string;
  /** Explains the cause and the fix. */
  readonly problem: string;
}

/** Usage that should be billed was not delivered in time, or arrived after its period was final. */
export interface UsageEvent {
  readonly event: "usage-lost" | "usage-late";
  readonly rule: string;
  /** States the amount, if it is known, and the consequence. */
  readonly problem: string;
}

/** A plug-in threw or rejected. The request was decided as usual. */
export interface PluginFaultEvent extends FaultDetails {
  readonly event: "plugin-failed";
  /** The plug-in's name. */
  readonly plugin: string;
}

/** A fault in the limiter itself: a request failed open, or a hub could not decode an isolate's report. */
export interface FaultEvent extends Partial<FaultDetails> {
  readonly event: "limiter-fault" | "report-refused";
  readonly error: string;
}

/** Cloudflare refuses further calls of one request or WebSocket, so its decisions that need an owner are rejections. */
export interface CallLimitEvent {
  readonly event: "call-limit";
  readonly error: string;
}

/** A command or a query has failed, after any retries. */
export interface CallFailedEvent {
  readonly event: "call-failed";
  readonly error: string;
}

export type LogEvent =
  | CallFailedEvent
  | CallLimitEvent
  | OwnerEvent
  | DegradedEvent
  | BadConfigEvent
  | DeniesAllEvent
  | WeakSecretEvent
  | HiddenAddressEvent
  | AmbiguousKeyEvent
  | MisplacedLimiterEvent
  | WrongTokenEvent
  | UnreadCostEvent
  | IneffectiveCallEvent
  | UsageEvent
  | FaultEvent
  | PluginFaultEvent;

const ROUTINE = /"event":"(?:claim|block|release|weak-secret)"/;

/**
 * Returns true for events of normal operation, and for weak secrets, which a local cluster uses on purpose.
 */
export const isRoutine = (line: string): boolean => ROUTINE.test(line);

/** Rate-limits the log lines of one isolate or Durable Object. */
export class EventLog {
  readonly #budget = new Budget(LOG_BURST, LOG_PER_SECOND);
  readonly #formatTime: (time: EpochMs) => string;
  #suppressed = 0;

  /** @param formatTime formats a time as ISO 8601 */
  constructor(formatTime: (time: EpochMs) => string) {
    this.#formatTime = formatTime;
  }

  /**
   * Returns the log line for an event, or `undefined` above the rate limit. The next line reports the number
   * of dropped lines as `suppressed`.
   * @param getEvent called only if the line is written
   */
  formatLine(getEvent: () => LogEvent, now: EpochMs): string | undefined {
    if (!this.#budget.take(now)) {
      this.#suppressed += 1;
      return undefined;
    }
    const { event: name, ...fields } = getEvent();
    const suppressed = this.#suppressed;
    this.#suppressed = 0;
    return JSON.stringify({
      event: name,
      at: this.#formatTime(now),
      ...fields,
      ...("until" in fields && fields.until !== undefined && { until: this.#formatTime(fields.until) }),
      ...(suppressed > 0 && { suppressed }),
    });
  }
}
