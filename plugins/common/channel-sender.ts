/**
 * Sends the messages of the plug-ins' channels, in the sessions of the outbox. A channel can use the WebSocket to the hub,
 * at a twentieth of the price of an RPC call. Without a connection its messages are sent by RPC, like all others.
 */
import { sleep, withTimeout } from "../../platform/timer.ts";
import {
  FlushScheduler,
  type OutboundMessage,
  type OutboundTopic,
} from "../../shared/isolate/hub/flush-scheduler.ts";
import { after, between, type DurationMs, durationMs, type EpochMs, epochMs } from "../../shared/time.ts";
import {
  FLUSH_SESSION_MAX,
  type FlushSession,
  type Outbox,
  type OutboxChannel,
  type OutboxSender,
} from "../../worker/engine/hub/outbox.ts";
import { writeLog } from "../../worker/engine/log.ts";
import { canCall, countCall } from "../../worker/engine/owners/call-budget.ts";
import { isBrief, type WaitUntilContext } from "../../worker/engine/owners/wait-until.ts";

/** The timeout of a call. A distant hub needs a few hundred ms for a cold start. */
export const CALL_TIMEOUT: DurationMs = durationMs(5_000);

/** The timeout of a call in a brief session, whose context must end within two seconds. */
const BRIEF_CALL_TIMEOUT: DurationMs = durationMs(1_000);

/** How long a call may outlast a long session. The platform cancels the context soon afterwards. */
const OVERRUN_MAX: DurationMs = durationMs(2_000);

function getTimeout(channel: OutboxChannel, session: FlushSession): DurationMs {
  if (session.isBrief) {
    return BRIEF_CALL_TIMEOUT;
  }
  // Even a late poll makes its call, because there may be no other request.
  const remainingMs = Math.max(BRIEF_CALL_TIMEOUT, session.endsAt + OVERRUN_MAX - Date.now());
  return durationMs(Math.min(remainingMs, channel.timeoutMs ?? CALL_TIMEOUT));
}

/** The data of a request that arrives this close to a session's end may first be sent at the final poll. */
const STANDBY_LEAD: DurationMs = durationMs(20_000);

/** How long such a request stands by. By then the session's last call has ended, and the request can still send. */
const STANDBY_WAIT: DurationMs = durationMs(STANDBY_LEAD + 2_000);

export const createSender = (channels: readonly OutboxChannel[]): OutboxSender => new ChannelSender(channels);

class ChannelSender implements OutboxSender {
  readonly scheduler: FlushScheduler;
  readonly #channels: readonly OutboxChannel[];
  /** The topics for which a request stands by. */
  readonly #standbyTopics: readonly OutboundTopic[];

  constructor(channels: readonly OutboxChannel[]) {
    this.scheduler = new FlushScheduler(channels.map(({ topic }) => topic));
    this.#channels = channels;
    this.#standbyTopics = channels.flatMap(({ topic }) => (topic.needsStandby ? topic : []));
  }

  getSource(): string | undefined {
    return this.#channels.find(({ getSource }) => getSource !== undefined)?.getSource?.();
  }

  setReportInterval(intervalMs: DurationMs): void {
    const { turns } = this.scheduler;
    if (intervalMs !== turns.intervalMs) {
      turns.update(intervalMs, Math.random());
    }
  }

  onHubChange(): void {
    for (const { topic } of this.#channels) {
      topic.onHubChange?.();
    }
  }

  sendDue(session: FlushSession, hasHub: boolean, now: EpochMs): void {
    for (const message of this.scheduler.takeDue(now, hasHub)) {
      this.#send(message, session);
    }
  }

  standBy(outbox: Outbox, session: FlushSession, now: EpochMs, ctx: WaitUntilContext): void {
    const isNeeded =
      this.#standbyTopics.length > 0 && !session.hasStandby && between(now, session.endsAt) <= STANDBY_LEAD;
    if (!isNeeded || !this.#hasStandbyData(now) || isBrief(ctx) || !canCall(ctx, now)) {
      return;
    }

    session.hasStandby = true;
    const takeOver = (): void => {
      const at = epochMs(Date.now());
      if (this.#hasStandbyData(at)) {
        outbox.takeOver(session, after(now, FLUSH_SESSION_MAX), at, ctx);
      }
    };
    ctx.waitUntil(sleep(STANDBY_WAIT).then(takeOver));
  }

  #hasStandbyData(now: EpochMs): boolean {
    return this.#standbyTopics.some((topic) => topic.needsContext(now));
  }

  #send(message: OutboundMessage, session: FlushSession): void {
    const { socket, background: ctx } = session;
    const channel = this.#channels.find(({ topic }) => topic.method === message.method) as OutboxChannel;
    // A brief connection would close before a delayed reply.
    const missesReply = session.isBrief && channel.timeoutMs !== undefined;
    if (socket === undefined || channel.usesSocket !== true || missesReply) {
      ctx.waitUntil(this.#call(channel, message, session));
    } else {
      try {
        socket.send(message.body);
      } catch {
        // The connection has just closed. Unacknowledged messages are sent again.
      }
    }
  }

  async #call(channel: OutboxChannel, message: OutboundMessage, session: FlushSession): Promise<void> {
    const { hub, background: ctx, isBrief } = session;
    const timeoutMs = getTimeout(channel, session);
    const call = async () => ({
      value: await countCall(ctx, () => channel.call(message, hub, isBrief, timeoutMs)),
    });
    const reply = await withTimeout(call(), timeoutMs).catch(() => undefined);
    this.#logRefusal(this.scheduler.onReply(message, reply, epochMs(Date.now())));
  }

  onMessage(text: string): void {
    this.#logRefusal(this.scheduler.onMessage(text));
  }

  #logRefusal(error: string | undefined): void {
    if (error !== undefined) {
      writeLog("error", () => ({ event: "report-refused", error }));
    }
  }
}
