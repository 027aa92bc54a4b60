/**
 * Decides what an isolate has to send, and when. Plug-ins define the topics, and each topic batches its data for its own
 * interval. Unacknowledged data is sent again:
 *
 *    idle ──new data──▶ batching ──interval──▶ sent ──acknowledged──▶ idle
 *                          ▲                    │
 *                          └───lost, refused────┘
 *
 * Messages have sequence numbers, so a duplicate counts only once. Messages to the hub also share its budget
 * (`report-turns.ts`).
 */
import { between, type DurationMs, durationMs, type EpochMs, NEVER } from "../../time.ts";
import { ReportTurns } from "./report-turns.ts";

/** The interval between two checks for data to send. */
export const POLL_INTERVAL: DurationMs = durationMs(1_000);

/** An upper bound on a request context's lifetime. The platform ends the context before this. */
const CONTEXT_MAX: DurationMs = durationMs(30_000);

const NO_DELAY: DurationMs = durationMs(0);

export interface OutboundMessage {
  /** The `method` of the message's topic. */
  readonly method: string;
  readonly body: Uint8Array | string;
}

/** A call's result, or `undefined` if the call failed or timed out. */
export type CallReply = { readonly value: unknown } | undefined;

/** One kind of data that an isolate sends. */
export interface OutboundTopic<Message extends OutboundMessage = OutboundMessage> {
  /** The receiver's RPC method. It identifies the topic. */
  readonly method: string;
  /** True if the data is withheld while the isolate has never listened to a hub. */
  readonly needsHub?: boolean;
  /**
   * Set if the messages go to the hub. They either wait for the isolate's turn, or keep their own interval and postpone
   * that turn.
   */
  readonly turn?: "waits" | "borrows";
  /** True if a request stays alive to send the data again, in case the last message of a context fails. */
  readonly needsStandby?: boolean;
  /** True if there is data that must not wait for the next request. */
  needsContext(now: EpochMs): boolean;
  /** True if the data of a request that arrives now could not wait for the next poll of an idle isolate. */
  needsFrequentPolls?(now: EpochMs): boolean;
  /** Called at the start of each poll. After a context's final poll, the isolate may never send again. */
  onPoll?(now: EpochMs, isFinal: boolean): void;
  /**
   * How long the data may be batched, or `undefined` if there is none.
   * @param offsetMs shifts a schedule that all isolates have in common
   */
  getInterval(now: EpochMs, offsetMs: DurationMs): DurationMs | undefined;
  takeMessages(now: EpochMs): readonly Message[];
  /** Handles the outcome of a call. Returns the error, if the receiver could not decode the message. */
  onReply(message: Message, reply: CallReply, now: EpochMs): string | undefined;
  /**
   * Receives every text from the hub's WebSocket, and ignores those of other topics. Returns an error as
   * `onReply` does.
   */
  onMessage?(text: string): string | undefined;
  /** Called when the connection or the context has ended, so that the last message may not have arrived. */
  onInterrupted?(): void;
  /** Called before the first message to another hub. */
  onHubChange?(): void;
}

export class FlushScheduler {
  readonly turns: ReportTurns = new ReportTurns();
  readonly #topics: readonly OutboundTopic[];
  #startedAt: EpochMs = NEVER;
  #endsAt: EpochMs = NEVER;
  #polledAt: EpochMs = NEVER;
  /** When each topic was last sent, or last had nothing to send. */
  readonly #flushedAt = new Map<string, EpochMs>();

  constructor(topics: readonly OutboundTopic[]) {
    this.#topics = topics;
  }

  /** Starts polling in a request's context, which replaces the previous context. */
  begin(now: EpochMs, endsAt: EpochMs): void {
    if (!this.#isPolling(now)) {
      // No context was polling. The gap does not count towards the batching intervals.
      this.#startedAt = now;
      this.#polledAt = now;
      this.#flushedAt.clear();
    }
    this.#endsAt = endsAt;
    this.onDisconnect();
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

  /** Returns true if there is data that must not wait for the next request, and no context is polling. */
  needsContext(now: EpochMs): boolean {
    if (this.#isPolling(now)) {
      return false;
    }
    for (const topic of this.#topics) {
      if (topic.needsContext(now)) {
        return true;
      }
    }
    return false;
  }

  /** Returns true if no topic needs a poll before the context's final one, unless further requests arrive. */
  isIdle(now: EpochMs): boolean {
    return this.#topics.every((topic) => {
      const intervalMs = topic.getInterval(now, this.turns.offsetMs);
      const canWaitForFinalPoll = intervalMs === undefined || intervalMs >= between(now, this.#endsAt);
      return canWaitForFinalPoll && topic.needsFrequentPolls?.(now) !== true;
    });
  }

  /**
   * Returns the messages to send now. A context's final poll sends everything, even out of turn, because the
   * next request may never arrive.
   * @param hasHub false to withhold the topics with `needsHub`
   */
  takeDue(now: EpochMs, hasHub: boolean = true): readonly OutboundMessage[] {
    // The clock may have been set back.
    const hasTurn = this.turns.advance(durationMs(Math.max(0, between(this.#polledAt, now))));
    this.#polledAt = now;
    return this.#topics.flatMap((topic) => {
      topic.onPoll?.(now, now >= this.#endsAt);
      if ((topic.needsHub === true && !hasHub) || !this.#isDue(topic, hasTurn, now)) {
        return [];
      }
      const messages = topic.takeMessages(now);
      if (topic.turn === "borrows" || (topic.turn === "waits" && !hasTurn)) {
        this.turns.borrow(messages.length);
      }
      return messages;
    });
  }

  #isDue(topic: OutboundTopic, hasTurn: boolean, now: EpochMs): boolean {
    const intervalMs = topic.getInterval(now, this.turns.offsetMs);
    const flushedAt = this.#flushedAt.get(topic.method) ?? this.#startedAt;
    const isFinalPoll = now >= this.#endsAt;
    if (intervalMs !== undefined && between(flushedAt, now) < (isFinalPoll ? NO_DELAY : intervalMs)) {
      return false;
    }
    if (intervalMs !== undefined && topic.turn === "waits" && !hasTurn && !isFinalPoll) {
      return false;
    }
    this.#flushedAt.set(topic.method, now);
    return intervalMs !== undefined;
  }

  /** Handles the outcome of a call. Returns the error, if the receiver could not decode the message. */
  onReply(message: OutboundMessage, reply: CallReply, now: EpochMs): string | undefined {
    return this.#topics.find(({ method }) => method === message.method)?.onReply(message, reply, now);
  }

  /** Handles a text that arrived over the WebSocket. Returns the error, if the hub could not decode a message. */
  onMessage(text: string): string | undefined {
    return this.#topics.map((topic) => topic.onMessage?.(text)).find((error) => error !== undefined);
  }

  /** Called when the connection has ended. The last messages may not have arrived. */
  onDisconnect(): void {
    for (const topic of this.#topics) {
      topic.onInterrupted?.();
    }
  }
}
