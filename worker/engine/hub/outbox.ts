/**
 * Sends the data that this isolate's plug-ins report.
 * `shared/hub/flush-scheduler.ts` decides what to send and when. A channel can use the WebSocket to the hub,
 * at a twentieth of the price of an RPC call. Without a connection its messages are sent by RPC, like all
 * others.
 *
 * An isolate changes its hub at most once, when it first learns its location. Its counters are cumulative, so
 * it starts new ones for the new hub.
 */

import { sleep, withTimeout } from "../../../platform/timer.ts";
import {
  FlushScheduler,
  type OutboundMessage,
  type OutboundTopic,
  POLL_INTERVAL,
} from "../../../shared/hub/flush-scheduler.ts";
import { BRIEF_WATCH } from "../../../shared/hub/watch-schedule.ts";
import type { Region } from "../../../shared/places/region.ts";
import { after, type DurationMs, durationMs, type EpochMs, epochMs, NEVER } from "../../../shared/time.ts";
import { writeLog } from "../log.ts";
import { canCall, countCall } from "../owners/call-budget.ts";
import { isBrief, type WaitUntilContext } from "../owners/wait-until.ts";

/**
 * How long a context without a connection keeps sending. The platform ends the context 30 s after the
 * response.
 */
export const FLUSH_SESSION_MAX: DurationMs = durationMs(27_000);

/**
 * The same for a context that must end soon. Its last call then has BRIEF_CALL_TIMEOUT, so that it ends
 * within two seconds.
 */
const BRIEF_SESSION_MAX: DurationMs = durationMs(BRIEF_WATCH.minMs + BRIEF_WATCH.finalPollMs);
const BRIEF_CALL_TIMEOUT: DurationMs = durationMs(1_000);

/** The timeout of a call. A distant hub needs a few hundred ms for a cold start. */
export const CALL_TIMEOUT: DurationMs = durationMs(5_000);

/**
 * A context whose timer has not fired for this long counts as cancelled. A false positive costs one extra
 * connection to the hub.
 */
const LIVENESS_TIMEOUT: DurationMs = durationMs(3 * POLL_INTERVAL);

/** A topic, and the way to its receiver. */
export interface OutboxChannel<Message extends OutboundMessage = OutboundMessage> {
  readonly topic: OutboundTopic<Message>;
  /** True if the hub also accepts the messages over its WebSocket. */
  readonly usesSocket?: boolean;
  /** Set it if the receiver may delay its reply. The default is CALL_TIMEOUT. */
  readonly timeoutMs?: DurationMs;
  /** Returns the id under which the hub finds the last receipt, which it repeats on a new connection. */
  getSource?(): string;
  /**
   * Sends a message by RPC. Use a new stub for every call, because a stub can stay broken after an error.
   * @param isUrgent true if the caller waits only a second for the reply
   */
  call(message: Message, region: Region, isUrgent: boolean): Promise<unknown>;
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
  /** The connection of this context. The platform lets no other context use it. */
  socket: WebSocket | undefined;
  /** When the context last ran. */
  aliveAt: EpochMs;
}

/** The platform cancels a context without running any of its code, so the only sign is that its timer stops firing. */
export const isCancelled = ({ aliveAt }: FlushSession, now: EpochMs): boolean =>
  now - aliveAt > LIVENESS_TIMEOUT;

export class Outbox {
  readonly #channels: readonly OutboxChannel[];
  readonly #scheduler: FlushScheduler;
  /** The hub of this isolate, once it listens to one. */
  #hub: Region | undefined;
  #session: FlushSession | undefined;
  /**
   * When the next poll is due. A session that replaces another keeps that time, because brief sessions last
   * less than POLL_INTERVAL.
   */
  #pollAt: EpochMs = NEVER;

  /** @param channels the channels of the plug-ins */
  constructor(channels: readonly OutboxChannel[]) {
    this.#channels = channels;
    this.#scheduler = new FlushScheduler(this.#channels.map(({ topic }) => topic));
  }

  /** The id by which the hub finds its last receipt. It is empty if no channel gets receipts. */
  get source(): string {
    return this.#channels.find(({ getSource }) => getSource !== undefined)?.getSource?.() ?? "";
  }

  /** Sets the time between this isolate's turns to report. With 0, it may report at every poll. */
  setReportInterval(intervalMs: DurationMs): void {
    const { turns } = this.#scheduler;
    if (intervalMs !== turns.intervalMs) turns.update(intervalMs, Math.random());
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
    if (this.#hub !== undefined && this.#hub !== hub)
      for (const { topic } of this.#channels) topic.onHubChange?.();
    this.#hub = hub;
    return this.#startSession(hub, endsAt, now, ctx, brief);
  }

  /**
   * Starts a session in this request's context if there is something to send and no other session is active.
   * Called after every decision.
   */
  ensureFlushing(region: Region, now: EpochMs, ctx: WaitUntilContext): void {
    if (this.#session !== undefined && isCancelled(this.#session, now)) this.#abandon();
    if (!this.#scheduler.needsContext(now) || !canCall(ctx, now)) return;
    const brief = isBrief(ctx);
    this.#startSession(
      this.#hub ?? region,
      after(now, brief ? BRIEF_SESSION_MAX : FLUSH_SESSION_MAX),
      now,
      ctx,
      brief,
    );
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
      aliveAt: now,
    };
    if (!brief || this.#session === undefined) this.#pollAt = after(now, POLL_INTERVAL);
    this.#session = session;
    this.#scheduler.begin(now, endsAt);
    ctx.waitUntil(this.#run(session));
    return session;
  }

  async #run(session: FlushSession): Promise<void> {
    for (let now = NEVER; now < session.endsAt; ) {
      await sleep(Math.min(POLL_INTERVAL, Math.min(this.#pollAt, session.endsAt) - Date.now()));
      if (session !== this.#session) return;
      now = epochMs(Date.now());
      session.aliveAt = now;
      this.#pollAt = after(now, POLL_INTERVAL);
      if (session.socket === undefined && !canCall(session.background, now)) return this.#abandon();
      for (const message of this.#scheduler.takeDue(now, this.#hub !== undefined))
        this.#send(message, session);
      session.onPoll?.();
    }
    // Drop the reference, so that nothing of the request stays in memory after it ends.
    this.#session = undefined;
  }

  /** Lets the next request take over. Unacknowledged messages are sent again. */
  #abandon(): void {
    this.#session = undefined;
    this.#scheduler.abandon();
  }

  #send(message: OutboundMessage, session: FlushSession): void {
    const { socket, background: ctx } = session;
    const channel = this.#channels.find(({ topic }) => topic.method === message.method) as OutboxChannel;
    // A brief connection would close before a delayed reply.
    const missesReply = session.isBrief && channel.timeoutMs !== undefined;
    if (socket === undefined || channel.usesSocket !== true || missesReply)
      ctx.waitUntil(this.#call(channel, message, session));
    else
      try {
        socket.send(message.body);
      } catch {
        // The connection has just closed. Unacknowledged messages are sent again.
      }
  }

  async #call(
    channel: OutboxChannel,
    message: OutboundMessage,
    { hub, background: ctx, isBrief: brief }: FlushSession,
  ): Promise<void> {
    // A hub of an older release may lack the method, which counts as a failed call.
    const call = async () => ({ value: await countCall(ctx, () => channel.call(message, hub, brief)) });
    const timeoutMs = brief ? BRIEF_CALL_TIMEOUT : (channel.timeoutMs ?? CALL_TIMEOUT);
    const reply = await withTimeout(call(), timeoutMs).catch(() => undefined);
    this.#logRefusal(this.#scheduler.onReply(message, reply, epochMs(Date.now())));
  }

  /** Handles a text message from the hub's WebSocket. */
  onMessage(text: string): void {
    this.#logRefusal(this.#scheduler.onMessage(text));
  }

  #logRefusal(error: string | undefined): void {
    if (error !== undefined) writeLog("error", () => ({ event: "report-refused", error }));
  }

  /** Called when a session's connection has closed. */
  onDisconnect(session: FlushSession): void {
    session.socket = undefined;
    if (session === this.#session) this.#scheduler.onDisconnect();
  }
}
