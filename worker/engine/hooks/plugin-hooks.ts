/**
 * The interface between the core and the package's own plug-ins. It is internal: these hooks see the
 * limiter's state, which is why they need no copies. Users write an `Observer` (`plugin.ts`) instead.
 */
import type { Env } from "../../../platform/env.ts";
import type { ClientCalendar } from "../../../shared/calendar.ts";
import type { AuditEvent, GetAuditEvent } from "../../../shared/isolate/claims/sample-buffer.ts";
import type { ClientStore } from "../../../shared/isolate/clients/clients.ts";
import type { Decision } from "../../../shared/isolate/decision.ts";
import type { Meter } from "../../../shared/isolate/request-decider.ts";
import type { KeyMessage } from "../../../shared/keys/key.ts";
import type { KeyHash } from "../../../shared/protocol/policy.ts";
import type { CountedRequest } from "../../../shared/rules/keys/request-key.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import type { RuleSet } from "../../../shared/rules/rule-set.ts";
import type { EpochMs } from "../../../shared/time.ts";
import type { DerivedSecrets } from "../config/secret.ts";
import type { OutboxChannel } from "../hub/outbox.ts";
import type { KeyLabels } from "../key-labels.ts";
import type { UsageResult } from "../usage-types.ts";
import type { DegradedLog } from "../warnings/degraded-log.ts";
import type { BuiltInPlugin } from "./plugin.ts";

/** What a limiter gives its plug-ins to read. */
export interface IsolateHost {
  readonly env: Env;
  /** The isolate's id. */
  readonly isolate: string;
  readonly clients: ClientStore;
  readonly labels: KeyLabels;
  readonly secrets: DerivedSecrets;
  readonly degraded: Pick<DegradedLog, "listUnreachable">;
  /** Milliseconds since the last connection to the hub: 0 while connected, and null before the first connection. */
  getDisconnectedMs(now: EpochMs): number | null;
  getUsageRecorder(): UsageRecorder | undefined;
}

/** The events of a limiter. Any number of plug-ins can listen to each. */
export interface IsolateEvents {
  onDecision(decision: Decision, set: RuleSet, request: CountedRequest, now: EpochMs): void;
  /** No rule matched a request. */
  onUnmatched(): void;
  /** A request was not counted because of an internal error. */
  onFault(): void;
  /** A request was charged an estimate, because its cost could not be read. */
  onUnreadCost(): void;
  /** An owner replied to a lease request. */
  onOwnerReply(roundTripMs: number, isBusy: boolean): void;
  /**
   * A client's block or ban now ends at `limitedUntil`, which is `now` if it has ended.
   * @param isManual true after a reset or an unban
   */
  onUnblock(hash: KeyHash, limitedUntil: EpochMs, now: EpochMs, isManual: boolean): void;
  /** The hub sent a frame with this many announcements. */
  onAnnouncements(count: number): void;
  /**
   * A dashboard is open.
   * @param subscribed the clients that it shows, each as `<rule version>.<tag>`
   */
  onWatched(until: EpochMs, subscribed: readonly string[], now: EpochMs): void;
}

/** Records usage under rules with `usage = true`. */
export interface UsageRecorder extends Meter {
  /** Returns the key that identifies a client in usage records. */
  getUsageKey(ruleIndex: number, key: KeyMessage): string;
  /** Returns that key for the hash or the tag of a counter, if this isolate has recently counted the client. */
  findUsageKey(hash: string, clients: ClientStore): string | undefined;
  /** Adds usage that a caller reports. */
  record(
    ruleIndex: number,
    key: KeyMessage,
    label: string | undefined,
    amount: number,
    now: EpochMs,
    calendar?: ClientCalendar,
    isAdmitted?: boolean,
  ): void;
  /**
   * Implements `limiter.usage`.
   * @param scope a `Scope`
   * @param handle a `RuleHandle`
   * @param call a `Call`
   */
  read(scope: object, handle: object, call: object, options: object): Promise<UsageResult>;
  /**
   * Returns how much of the usage in the period of a charge can still be refunded, if that is known.
   * @param handle a `RuleHandle`
   */
  readRefundable(
    env: Env,
    handle: object,
    key: string,
    chargedAt: EpochMs,
    calendar?: ClientCalendar,
  ): Promise<number | undefined>;
  /**
   * Erases the records of these keys, and returns the number of days that had usage.
   * @param handle a `RuleHandle`
   */
  erase(env: Env, handle: object, keys: readonly { readonly key: KeyMessage }[]): Promise<number>;
  /** Starts new parts, because a client was erased at this time. */
  cut(at: number): void;
}

/** Selects the clients that are also counted exactly, and receives the outcomes of their requests. */
export interface AuditRecorder {
  readonly getEvent: GetAuditEvent;
  record(event: AuditEvent): void;
}

/** Keeps the labels and hashes of the clients in the client table, for a plug-in that shows clients. */
export interface ClientNames {
  /** Stores the names of those of a request's clients that are in the client table. Call it right after counting. */
  remember(set: RuleSet, parsedRequest: CountedRequest): void;
  /** Returns the label of the client in a slot of the table, or `undefined` if none is known. */
  getBySlot(slot: number): string | undefined;
}

/** A plug-in's part of one limiter. */
export interface IsolateHooks extends Partial<IsolateEvents> {
  /** The data that the plug-in sends to its Durable Object half. */
  readonly channel?: OutboxChannel;
  readonly usage?: UsageRecorder;
  /** The part of `usage` that is called during a decision. It must not throw. */
  readonly meter?: Meter;
  /** Returns a meter for these rules of another window, which records under the rule with this index. */
  readonly forwardMeter?: (baseIndex: number, rules: readonly Rule[]) => Meter;
  readonly audit?: AuditRecorder;
  readonly clientNames?: ClientNames;
  /** Removes a decision from the metrics, or without one an unmatched request. It must not throw. */
  readonly retractDecision?: (decision?: Decision) => void;
  /**
   * Makes the metrics count a request once, after each middleware has decided it. It must not throw.
   * @param pass a `MiddlewarePass`
   */
  readonly keepOneDecision?: (pass: object) => void;
}

/** The internal shape of a `BuiltInPlugin`. */
export interface PluginDefinition extends BuiltInPlugin {
  /** Without these plug-ins, the configuration has a problem. */
  readonly requires?: readonly BuiltInPlugin["name"][];
  /** A plug-in that this one contains. It is ignored if it is listed as well. */
  readonly includes?: BuiltInPlugin["name"];
  /**
   * Called once for each limiter.
   * @param onFault logs an error of the plug-in
   */
  attach?(host: IsolateHost, onFault: (error: unknown) => void): IsolateHooks;
  readonly serve?: ServeRequest;
}

/**
 * Responds to a plug-in's own HTTP requests, and returns `undefined` for all others.
 * @param context a `ServeContext`
 */
export type ServeRequest = (request: Request, context: object) => Promise<Response> | undefined;
