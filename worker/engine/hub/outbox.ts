/**
 * Keeps one request context polling, so that this isolate's plug-ins can report their data.
 * `shared/isolate/hub/flush-scheduler.ts` decides what to send and when, and `plugins/common/channel-sender.ts` sends it.
 *
 * An isolate changes its hub at most once, when it first learns its location. Its counters are cumulative, so
 * it starts new ones for the new hub.
 */

import { withTimeout } from "../../../platform/timer.ts";
import {
  type FlushScheduler,
  type OutboundMessage,
  type OutboundTopic,
  POLL_INTERVAL,
} from "../../../shared/isolate/hub/flush-scheduler.ts";
import { BRIEF_WATCH } from "../../../shared/isolate/hub/watch-schedule.ts";
import type { Region } from "../../../shared/places/region.ts";
import {
  after,
  between,
  type DurationMs,
  durationMs,
  type EpochMs,
  epochMs,
  NEVER,
} from "../../../shared/time.ts";
import { canCall } from "../owners/call-budget.ts";
import { isBrief, type WaitUntilContext } from "../owners/wait-until.ts";

/**
 * How long a context without a connection keeps sending. The platform ends the context 30 s after the
 * response.
 */
export const FLUSH_SESSION_MAX: DurationMs = durationMs(27_000);

/**
 * The same for a context that must end soon. Its last call then has a short timeout, so that it ends
 * within two seconds.
 */
const BRIEF_SESSION_MAX: DurationMs = durationMs(BRIEF_WATCH.minMs + BRIEF_WATCH.finalPollMs);

/** A context whose poll is this late counts as cancelled. A false positive costs one extra connection to the hub. */
const LIVENESS_TIMEOUT: DurationMs = durationMs(2 * POLL_INTERVAL);

/**
 * The time between the polls of an idle isolate. Each timer uses CPU time of the request that holds the connection, and
 * the Free plan allows a request only 10 ms. A longer interval would leave a cancelled connection unnoticed for longer.
 */
const IDLE_POLL_INTERVAL: DurationMs = durationMs(5_000);

/** An isolate can be idle once it has decided no request for this long. A page's requests follow each other sooner. */
const IDLE_AFTER: DurationMs = durationMs(2_000);

/** A topic, and the way to its receiver. */
export interface OutboxChannel<Message extends OutboundMessage = OutboundMessage> {
  readonly topic: OutboundTopic<Message>;
  /** True if the hub also accepts the messages over its WebSocket. */
  readonly usesSocket?: boolean;
  /** Set it if the receiver may delay its reply. The default is the sender's CALL_TIMEOUT. */
  readonly timeoutMs?: DurationMs;
  /** Returns the id under which the hub finds the last receipt, which it repeats on a new connection. */
  getSource?(): string;
  /**
   * Sends a message by RPC. Use a new stub for every call, because a stub can stay broken after an error.
   * @param isUrgent true if the caller waits only a second for the reply
   * @param timeoutMs how long the caller waits. It is shorter near the end of a session.
   */
  call(message: Message, region: Region, isUrgent: boolean, timeoutMs: DurationMs): Promise<unknown>;
  /**
   * Creates the one sender that all channels of a limiter share. Every channel supplies the same function, so that a Worker
   * without plug-ins does not contain it.
   */
  readonly createSender: (channels: readonly OutboxChannel[]) => OutboxSender;
}

export interface OutboxSender {
  readonly scheduler: FlushScheduler;
  getSource(): string | undefined;
  setReportInterval(intervalMs: DurationMs): void;
  onHubChange(): void;
  /** @param hasHub false if the isolate has never listened to a hub */
  sendDue(session: FlushSession, hasHub: boolean, now: EpochMs): void;
  /**
   * A session cannot repeat its last message, and no further request may arrive before the isolate is evicted. One late
   * request therefore outlives the session, and sends what has not been acknowledged.
   */
  standBy(outbox: Outbox, session: FlushSession, now: EpochMs, ctx: WaitUntilContext): void;
  /** Handles a text message from the hub's WebSocket. */
  onMessage(text: string): void;
}

/** A request context that sends the outbox's messages until it ends or another session starts. */
export interface FlushSession {
  readonly hub: Region;
  readonly endsAt: EpochMs;
  readonly background: WaitUntilContext;
  /** True if the context must end within about a second. */
  readonly isBrief: boolean;
  /** Called at each poll, in this context. */
  onPoll?: () => void;
  /** Returns true if the connection has no work that needs frequent polls. Without it, the session is never idle. */
  isConnectionIdle?: () => boolean;
  /** Set while the session is idle. It causes a poll at once, and only the session's own context may call it. */
  wake: (() => void) | undefined;
  /** The connection of this context. The platform lets no other context use it. */
  socket: WebSocket | undefined;
  /** True once a later request stands by to take over. */
  hasStandby: boolean;
  /** When the context last ran. */
  aliveAt: EpochMs;
  /** The latest time for the context's next poll. */
  pollsBy: EpochMs;
}

/**
 * True if the session's timer has stopped firing. That is the only sign of a cancelled context, because the platform runs
 * none of its code.
 */
export const isCancelled = ({ pollsBy }: FlushSession, now: EpochMs): boolean =>
  between(pollsBy, now) > LIVENESS_TIMEOUT;

export class Outbox {
  /** `undefined` without channels. Sessions still run then, because the hub's connection relies on their polls. */
  readonly #sender: OutboxSender | undefined;
  /** The hub of this isolate, once it listens to one. */
  #hub: Region | undefined;
  #session: FlushSession | undefined;
  /**
   * When the next poll is due. A session that replaces another keeps that time, because brief sessions last
   * less than POLL_INTERVAL.
   */
  #pollAt: EpochMs = NEVER;
  /** When the isolate last decided a request. */
  #decidedAt: EpochMs = NEVER;

  /** @param channels the channels of the plug-ins */
  constructor(channels: readonly OutboxChannel[]) {
    this.#sender = channels[0]?.createSender(channels);
  }

  /** The id by which the hub finds its last receipt. It is empty if no channel gets receipts. */
  get source(): string {
    return this.#sender?.getSource() ?? "";
  }

  /** Sets the time between this isolate's turns to report. With 0, it may report at every poll. */
  setReportInterval(intervalMs: DurationMs): void {
    this.#sender?.setReportInterval(intervalMs);
  }

  /**
   * Starts a session in the context of a request that listens to the hub. It replaces the previous session.
   */
  startSession(
    hub: Region,
    endsAt: EpochMs,
    now: EpochMs,
    ctx: WaitUntilContext,
    brief: boolean = false,
  ): FlushSession {
    if (this.#hub !== undefined && this.#hub !== hub) {
      this.#sender?.onHubChange();
    }
    this.#hub = hub;
    return this.#startSession(hub, endsAt, now, ctx, brief);
  }

  /**
   * Starts a session in this request's context if there is something to send and no other session is active.
   * Called after every decision.
   */
  ensureFlushing(region: Region, now: EpochMs, ctx: WaitUntilContext): void {
    this.#decidedAt = now;
    if (this.#session !== undefined && isCancelled(this.#session, now)) {
      this.#abandon();
    }

    if (this.#canStartSession(now, ctx)) {
      const brief = isBrief(ctx);
      const endsAt = after(now, brief ? BRIEF_SESSION_MAX : FLUSH_SESSION_MAX);
      this.#startSession(this.#hub ?? region, endsAt, now, ctx, brief);
    } else if (this.#session !== undefined) {
      this.#sender?.standBy(this, this.#session, now, ctx);
    }
  }

  #canStartSession(now: EpochMs, ctx: WaitUntilContext): boolean {
    return this.#sender?.scheduler.needsContext(now) === true && canCall(ctx, now);
  }

  /** Starts a session for a request that has stood by, unless another is active. */
  takeOver(previous: FlushSession, endsAt: EpochMs, now: EpochMs, ctx: WaitUntilContext): void {
    if (this.#canStartSession(now, ctx)) {
      this.#startSession(this.#hub ?? previous.hub, endsAt, now, ctx, false);
    }
  }

  #startSession(
    hub: Region,
    endsAt: EpochMs,
    now: EpochMs,
    ctx: WaitUntilContext,
    brief: boolean,
  ): FlushSession {
    const session: FlushSession = {
      hub,
      endsAt,
      background: ctx,
      isBrief: brief,
      socket: undefined,
      wake: undefined,
      hasStandby: false,
      aliveAt: now,
      pollsBy: after(now, POLL_INTERVAL),
    };

    if (!brief || this.#session === undefined) {
      this.#pollAt = after(now, POLL_INTERVAL);
    }
    this.#session = session;
    this.#sender?.scheduler.begin(now, endsAt);
    ctx.waitUntil(this.#run(session));
    return session;
  }

  async #run(session: FlushSession): Promise<void> {
    let isIdle = false;
    for (let now = NEVER; now < session.endsAt;) {
      await this.#waitForPoll(session, isIdle);
      if (session !== this.#session) {
        return;
      }

      now = epochMs(Date.now());
      session.aliveAt = now;
      if (session.socket === undefined && !canCall(session.background, now)) {
        return this.#abandon();
      }

      this.#sender?.sendDue(session, this.#hub !== undefined, now);
      session.onPoll?.();

      isIdle = this.#isIdle(session, now);
      this.#pollAt = after(now, POLL_INTERVAL);
      session.pollsBy = isIdle ? after(now, IDLE_POLL_INTERVAL) : this.#pollAt;
    }

    // Drop the reference, so that nothing of the request stays in memory after it ends.
    this.#session = undefined;
  }

  #waitForPoll(session: FlushSession, isIdle: boolean): Promise<void> {
    const { promise: woken, resolve } = Promise.withResolvers<void>();
    session.wake = isIdle ? resolve : undefined;
    const pollAt = Math.min(isIdle ? session.pollsBy : this.#pollAt, session.endsAt);
    // The interval limits the wait if the clock is set back.
    return withTimeout(woken, Math.min(isIdle ? IDLE_POLL_INTERVAL : POLL_INTERVAL, pollAt - Date.now()));
  }

  #isIdle(session: FlushSession, now: EpochMs): boolean {
    if (between(this.#decidedAt, now) < IDLE_AFTER || session.isConnectionIdle?.() !== true) {
      return false;
    }
    return this.#sender?.scheduler.isIdle(now) ?? true;
  }

  /** Lets the next request take over. Unacknowledged messages are sent again. */
  #abandon(): void {
    this.#session = undefined;
    this.#sender?.scheduler.abandon();
  }

  /** Handles a text message from the hub's WebSocket. */
  onMessage(text: string): void {
    this.#sender?.onMessage(text);
  }

  /** Called when a session's connection has closed. */
  onDisconnect(session: FlushSession): void {
    session.socket = undefined;
    if (session === this.#session) {
      this.#sender?.scheduler.onDisconnect();
    }
  }
}
