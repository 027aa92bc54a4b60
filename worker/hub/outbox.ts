/**
 * Sends everything that this isolate reports to its hub and its auditors. `shared/hub/flush-scheduler.ts`
 * decides what to send and when. Counters and usage go over the WebSocket to the hub, at a twentieth of the
 * price of an RPC call. Without a connection they are sent by RPC, like everything else.
 *
 * An isolate stays with one hub, in the region of its first request. Its counters are cumulative, so two hubs
 * would count them twice.
 */

import type { Env } from "../../platform/env.ts";
import { sleep, withTimeout } from "../../platform/timer.ts";
import { Observations } from "../../shared/accuracy/observations.ts";
import { getAuditorName } from "../../shared/accuracy/report.ts";
import {
  FlushScheduler,
  type OutboundMessage,
  POLL_INTERVAL,
  type UsageTopic,
} from "../../shared/hub/flush-scheduler.ts";
import type { ClientStore } from "../../shared/isolate/clients.ts";
import type { AuditSample } from "../../shared/isolate/sample-buffer.ts";
import type { Region } from "../../shared/places/region.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { type SpreadSample, SpreadSampleBuffer } from "../../shared/spread/samples.ts";
import type { IsolateStatus, ReportedKey } from "../../shared/telemetry/report.ts";
import { Reporter } from "../../shared/telemetry/reporter.ts";
import type { Tally } from "../../shared/telemetry/tally.ts";
import { after, type DurationMs, durationMs, type EpochMs, epochMs, NEVER } from "../../shared/time.ts";
import { USAGE_INTERVAL } from "../../shared/usage/parts.ts";
import { writeLog } from "../log.ts";
import { canCall, countCall } from "../owners/call-budget.ts";
import type { WaitUntilContext } from "../owners/owner-transport.ts";

/**
 * How long a context without a connection keeps sending. The platform ends the context 30 s after the
 * response.
 */
export const FLUSH_SESSION_MAX: DurationMs = durationMs(27_000);

/** The timeout of a call. A distant hub needs a few hundred ms for a cold start. */
const CALL_TIMEOUT: DurationMs = durationMs(5_000);

/** The hub replies only after it has stored the usage, and it first batches usage for USAGE_INTERVAL. */
const USAGE_CALL_TIMEOUT: DurationMs = durationMs(USAGE_INTERVAL + CALL_TIMEOUT);

/**
 * A context whose timer has not fired for this long counts as cancelled. A false positive costs one extra
 * connection to the hub.
 */
const LIVENESS_TIMEOUT: DurationMs = durationMs(3 * POLL_INTERVAL);

/** The sources of the parts of a report that are not counters. */
export interface ReportSources {
  /** The isolate's id. */
  readonly isolate: string;
  readonly clients: ClientStore;
  /** Milliseconds since the last connection to the hub; null before the first. */
  getDisconnectedMs(now: EpochMs): number | null;
  /**
   * Returns the rejected clients and the unreachable owners.
   * @param since the hub already has everything before this time
   */
  getDenialStatus(since: EpochMs, now: EpochMs): Pick<IsolateStatus, "denied" | "roster" | "adrift">;
  /**
   * Returns the busiest clients.
   * @param subscribed the clients that a dashboard shows, each as `<rule version>.<tag>`
   */
  findBusiest(subscribed: ReadonlySet<string>, now: EpochMs): ReportedKey[];
}

/** A request context that sends the outbox's messages until it ends or another session starts. */
export interface FlushSession {
  readonly hub: Region;
  readonly endsAt: EpochMs;
  readonly background: WaitUntilContext;
  /** The connection of this context. The platform lets no other context use it. */
  socket: WebSocket | undefined;
  /** When the context last ran. */
  aliveAt: EpochMs;
}

/** The platform cancels a context without running any of its code, so the only sign is that its timer stops firing. */
export const isCancelled = ({ aliveAt }: FlushSession, now: EpochMs): boolean =>
  now - aliveAt > LIVENESS_TIMEOUT;

export class Outbox {
  readonly #env: Env;
  readonly #rules: readonly Rule[];
  readonly #reporter: Reporter;
  readonly #spreadSamples = new SpreadSampleBuffer();
  readonly #observations: Observations;
  readonly #scheduler: FlushScheduler;
  /** The hub of this isolate, once it listens to one. */
  #hub: Region | undefined;
  #session: FlushSession | undefined;
  #subscribed: ReadonlySet<string> = new Set();

  constructor(
    env: Env,
    tally: Tally,
    usage: UsageTopic | undefined,
    { isolate, clients, getDisconnectedMs, getDenialStatus, findBusiest }: ReportSources,
  ) {
    this.#env = env;
    this.#rules = tally.rules;
    this.#observations = new Observations(isolate, tally.rules);
    this.#reporter = new Reporter(tally, isolate, (watched, now, since) => ({
      pop: clients.pop,
      watchAgeMs: getDisconnectedMs(now),
      entries: clients.table.size,
      capacity: clients.table.capacity,
      replacements: clients.table.replacements,
      paidByLoan: clients.paidByLoan,
      thresholds: clients.getAutomaticThresholds(now),
      keys: watched ? findBusiest(this.#subscribed, now) : [],
      ...getDenialStatus(since, now),
    }));
    this.#scheduler = new FlushScheduler({
      counts: this.#reporter,
      usage,
      sightings: this.#spreadSamples,
      observations: this.#observations,
    });
  }

  /** Adds the request outcomes of clients that are counted exactly. */
  judged(judged: readonly AuditSample[]): void {
    for (const sample of judged) this.#observations.record(sample);
  }

  /** Adds a spread sample of a client that may be spread thinly over many isolates. */
  addSpreadSample(sample: SpreadSample): void {
    this.#spreadSamples.add(sample);
  }

  /** The id of the current tally, by which the hub finds its last receipt. */
  get source(): string {
    return this.#reporter.source;
  }

  /**
   * Starts a session in the context of a request that listens to the hub. It replaces the previous session.
   * @param region where the request came from
   */
  startSession(region: Region, endsAt: EpochMs, now: EpochMs, ctx: WaitUntilContext): FlushSession {
    this.#hub ??= region;
    return this.#startSession(this.#hub, endsAt, now, ctx);
  }

  /**
   * Starts a session in this request's context if there is something to send and no other session is active.
   * Called after every decision.
   */
  ensureFlushing(region: Region, now: EpochMs, ctx: WaitUntilContext): void {
    if (this.#session !== undefined && isCancelled(this.#session, now)) this.#abandon();
    if (this.#scheduler.needsContext(now) && canCall(ctx, now))
      this.#startSession(this.#hub ?? region, after(now, FLUSH_SESSION_MAX), now, ctx);
  }

  #startSession(hub: Region, endsAt: EpochMs, now: EpochMs, ctx: WaitUntilContext): FlushSession {
    const session: FlushSession = { hub, endsAt, background: ctx, socket: undefined, aliveAt: now };
    this.#session = session;
    this.#scheduler.begin(now, endsAt);
    ctx.waitUntil(this.#run(session));
    return session;
  }

  async #run(session: FlushSession): Promise<void> {
    for (let now = NEVER; now < session.endsAt; ) {
      await sleep(Math.min(POLL_INTERVAL, session.endsAt - Date.now()));
      if (session !== this.#session) return;
      now = epochMs(Date.now());
      session.aliveAt = now;
      if (session.socket === undefined && !canCall(session.background, now)) return this.#abandon();
      // The limiter for wrong admin tokens never connects to a hub. Its counters are withheld, because hubs
      // count only the application's requests.
      for (const message of this.#scheduler.takeDue(now, this.#hub !== undefined))
        this.#send(message, session);
    }
    // Drop the reference, so that nothing of the request stays in memory after it ends.
    this.#session = undefined;
  }

  /** Lets the next request take over. Unacknowledged messages are sent again. */
  #abandon(): void {
    this.#session = undefined;
    this.#scheduler.abandon();
  }

  #send(message: OutboundMessage, { hub, socket, background: ctx }: FlushSession): void {
    const isForHub = message.method === "report" || message.method === "usage";
    if (socket === undefined || !isForHub) ctx.waitUntil(this.#call(message, hub, ctx));
    else
      try {
        socket.send(message.body);
      } catch {
        // The connection has just closed. Unacknowledged messages are sent again.
      }
  }

  async #call(message: OutboundMessage, region: Region, ctx: WaitUntilContext): Promise<void> {
    const timeoutMs = message.method === "usage" ? USAGE_CALL_TIMEOUT : CALL_TIMEOUT;
    // A hub of an older release may lack the method, which counts as a failed call.
    const call = async () => ({ value: await countCall(ctx, () => this.#invokeRpc(message, region)) });
    const reply = await withTimeout(call(), timeoutMs).catch(() => undefined);
    this.#logRefusal(this.#scheduler.onReply(message, reply, epochMs(Date.now())));
  }

  /** Creates a new stub for every call, because a stub can stay broken after an error. */
  #invokeRpc(message: OutboundMessage, region: Region): Promise<unknown> {
    if (message.method === "observe") {
      const { version } = this.#rules[message.ruleIndex] as Rule;
      return this.#env.KEY_OWNER.getByName(getAuditorName(version)).observe(message.body);
    }
    const hub = this.#env.REGION_HUB.getByName(region, { locationHint: region });
    if (message.method === "report") return hub.report(message.body);
    return message.method === "usage" ? hub.usage(message.body) : hub.sighted(message.body);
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

  /**
   * Records that a dashboard is open.
   * @param until when the notice expires unless it is renewed
   * @param subscribed the clients that the dashboard shows
   */
  markWatched(until: EpochMs, subscribed: readonly string[]): void {
    this.#subscribed = new Set(subscribed);
    this.#reporter.markWatched(until, epochMs(Date.now()));
  }

  /** Records that something the dashboard shows has changed without a request. */
  markDirty(): void {
    this.#reporter.markDirty();
  }
}
