/**
 * Decides what an isolate has to send, and when. The topics are its decision counters, client usage, spread
 * samples (for clients that are spread thinly over many isolates) and accuracy observations (for clients that
 * are counted exactly). Each topic batches its data for its own interval. Unacknowledged data is sent again:
 *
 *    idle ──new data──▶ batching ──interval──▶ sent ──acknowledged──▶ idle
 *                          ▲                    │
 *                          └───lost, refused────┘
 *
 * Messages have sequence numbers, so a duplicate counts only once. Spread samples are the exception: a
 * duplicate causes a client to be claimed slightly sooner.
 */
import { OBSERVE_INTERVAL, type Observations } from "../accuracy/observations.ts";
import { encodeSpreadSamples, type SpreadSample, type SpreadSampleBuffer } from "../spread/samples.ts";
import { decodeReceipt, parseReceipt } from "../telemetry/report.ts";
import type { Reporter } from "../telemetry/reporter.ts";
import { between, type DurationMs, durationMs, type EpochMs, NEVER } from "../time.ts";

/** The interval between two checks for data to send. */
export const POLL_INTERVAL: DurationMs = durationMs(1_000);

/** An upper bound on a request context's lifetime. The platform ends the context before this. */
const CONTEXT_MAX: DurationMs = durationMs(30_000);

const NO_DELAY: DurationMs = durationMs(0);

/**
 * An outgoing message. `method` is the receiver's RPC method: an auditor's `observe`, or one of the hub's.
 */
export type OutboundMessage =
  | { readonly method: "report"; readonly body: Uint8Array }
  | { readonly method: "usage"; readonly body: string }
  | { readonly method: "sighted"; readonly body: Uint8Array; readonly sightings: readonly SpreadSample[] }
  | { readonly method: "observe"; readonly body: Uint8Array; readonly ruleIndex: number };

/** Client usage, for rules that track it. */
export interface UsageTopic {
  /** How long usage may be batched, or `undefined` if there is nothing to send. */
  readonly pause: DurationMs | undefined;
  /** Returns all unacknowledged usage as messages. */
  getPendingMessages(): readonly string[];
  onMessage(text: string): void;
}

export interface OutboundTopics {
  readonly counts: Reporter;
  readonly usage: UsageTopic | undefined;
  readonly sightings: SpreadSampleBuffer;
  readonly observations: Observations;
}

export class FlushScheduler {
  readonly #topics: OutboundTopics;
  #startedAt: EpochMs = NEVER;
  #endsAt: EpochMs = NEVER;
  /** When each topic was last sent, or last had nothing to send. */
  readonly #flushedAt = new Map<OutboundMessage["method"], EpochMs>();

  constructor(topics: OutboundTopics) {
    this.#topics = topics;
  }

  /** Starts polling once a second in a request's context, which replaces the previous context. */
  begin(now: EpochMs, endsAt: EpochMs): void {
    if (!this.#isPolling(now)) {
      // No context was polling. The gap does not count towards the batching intervals.
      this.#startedAt = now;
      this.#flushedAt.clear();
    }
    this.#endsAt = endsAt;
    this.#topics.counts.markLost();
  }

  /** Called when the context stops polling early, so that another context can begin. */
  abandon(): void {
    this.#endsAt = NEVER;
  }

  /**
   * A context whose end is more than CONTEXT_MAX away counts as ended, because the clock must have been set
   * back. Otherwise usage would not be sent until the clock had caught up.
   */
  #isPolling(now: EpochMs): boolean {
    const remainingMs = between(now, this.#endsAt);
    return remainingMs > 0 && remainingMs <= CONTEXT_MAX;
  }

  /**
   * Returns true if there is data to send and no context is polling. Decision counters alone can wait for the
   * next request.
   */
  needsContext(now: EpochMs): boolean {
    if (this.#isPolling(now)) return false;
    const { usage, sightings, observations } = this.#topics;
    return usage?.pause !== undefined || sightings.size > 0 || observations.getDueRules(now).length > 0;
  }

  /**
   * Returns the messages to send now. A context's final poll sends everything, because the next request may
   * not arrive for a long time.
   * @param withCounts false to withhold the decision counters from the hub
   */
  takeDue(now: EpochMs, withCounts: boolean = true): readonly OutboundMessage[] {
    const isFinalPoll = now >= this.#endsAt;
    const { counts, usage, sightings, observations } = this.#topics;
    const messages: OutboundMessage[] = [];
    const isDue = (method: OutboundMessage["method"], intervalMs: DurationMs | undefined): boolean =>
      this.#isDue(method, isFinalPoll && intervalMs !== undefined ? NO_DELAY : intervalMs, now);
    if (withCounts && isDue("report", counts.getInterval(now)))
      messages.push({ method: "report", body: counts.nextReport(now) });
    if (isDue("usage", usage?.pause))
      for (const body of usage?.getPendingMessages() ?? []) messages.push({ method: "usage", body });
    if (sightings.size > 0) {
      const samples = sightings.drain();
      messages.push({ method: "sighted", body: encodeSpreadSamples(samples), sightings: samples });
    }
    const dueRules = observations.getDueRules(now);
    if (isDue("observe", dueRules.length > 0 ? OBSERVE_INTERVAL : undefined))
      for (const ruleIndex of dueRules) {
        const body = observations.takeReport(ruleIndex, now);
        if (body !== undefined) messages.push({ method: "observe", body, ruleIndex });
      }
    return messages;
  }

  #isDue(method: OutboundMessage["method"], intervalMs: DurationMs | undefined, now: EpochMs): boolean {
    const flushedAt = this.#flushedAt.get(method) ?? this.#startedAt;
    if (intervalMs !== undefined && between(flushedAt, now) < intervalMs) return false;
    this.#flushedAt.set(method, now);
    return intervalMs !== undefined;
  }

  /**
   * Handles the outcome of a call.
   * @param reply the call's result, or `undefined` if the call failed or timed out
   * @returns the error, if the hub could not decode a report
   */
  onReply(
    message: OutboundMessage,
    reply: { readonly value: unknown } | undefined,
    now: EpochMs,
  ): string | undefined {
    const { counts, usage, sightings, observations } = this.#topics;
    switch (message.method) {
      case "report": {
        const receipt = decodeReceipt(reply?.value);
        counts.markLost();
        return receipt.ok ? counts.onReply(receipt.value) : undefined;
      }
      case "usage":
        usage?.onMessage(String(reply?.value));
        return undefined;
      case "sighted":
        if (reply === undefined) sightings.requeue(message.sightings, now);
        return undefined;
      case "observe":
        if (reply?.value === true) observations.onAcknowledged(message.ruleIndex, message.body);
        else if (reply !== undefined) observations.onRefused(message.ruleIndex, message.body, now);
        return undefined;
    }
  }

  /**
   * Handles a receipt that arrived over the WebSocket. Returns the error, if the hub could not decode a
   * report.
   */
  onMessage(text: string): string | undefined {
    const receipt = parseReceipt(text);
    if (receipt !== undefined) return this.#topics.counts.onReply(receipt);
    this.#topics.usage?.onMessage(text);
    return undefined;
  }

  /** Called when the connection has ended. The last report may not have arrived. */
  onDisconnect(): void {
    this.#topics.counts.markLost();
  }
}
