/**
 * The behavior of an isolate whose calls are not all known to be HTTP requests, such as calls in a Durable Object, a cron run or a
 * queue consumer. Such a context must end soon, so it holds only a brief hub connection and sends lease requests for only a second.
 * This file follows `worker/engine/hub/connection.ts`, `worker/engine/hub/outbox.ts` and `worker/engine/owners/owner-client.ts`.
 */
import { once } from "../../cli/traffic/replay/simulation/scheduler.ts";
import type { Client } from "../../shared/isolate/clients/client.ts";
import type { ClientStore } from "../../shared/isolate/clients/clients.ts";
import { CallRate } from "../../shared/isolate/hub/call-rate.ts";
import { POLL_INTERVAL } from "../../shared/isolate/hub/flush-scheduler.ts";
import { BRIEF_WATCH, LONG_WATCH, type WatchTiming } from "../../shared/isolate/hub/watch-schedule.ts";
import {
  type AttemptOutcome,
  CONTEXT_MAX,
  type SenderContext,
  type SentLeaseRequest,
} from "../../shared/isolate/leases/sender.ts";
import type { Region } from "../../shared/places/region.ts";
import type { LeaseRequest } from "../../shared/protocol/messages.ts";
import { after, between, durationMs, type EpochMs, earlier, NEVER } from "../../shared/time.ts";
import { drawBelow, type Random } from "../tools/random.ts";
import { HubConnection, type Subscriber } from "./hub-connection.ts";

/** The same as `ContextKind` in `worker/engine/owners/wait-until.ts`. */
export type ContextKind = "request" | "maybe-request" | "other";

/** These have the values of the constants with the same names in the three files above, which need the Workers runtime. */
const BRIEF_CONTEXT_MAX = 1_000;
const SUCCESSOR_WAIT = 200;
const LISTEN_MIN = 250;
const DISCONNECT_GAP_MAX = 100;

/** Each call of a world draws its kind from one of these lists. */
const MIXES: readonly (readonly ContextKind[])[] = [
  ["other"],
  ["maybe-request"],
  ["other", "other", "other", "request"],
  ["request", "maybe-request", "other"],
];

/** Draws a world's mix of contexts. Returns a function that draws the kind of each call. */
export function drawContexts(random: Random): () => ContextKind {
  const mix = MIXES[drawBelow(random, MIXES.length)] as readonly ContextKind[];
  return () => mix[drawBelow(random, mix.length)] as ContextKind;
}

interface Host extends Subscriber {
  readonly clients: ClientStore;
  /** The kind of the context whose code is running. */
  context: ContextKind;
  flush(client: Client): void;
}

interface SendContext extends SenderContext {
  onAttemptEnd: () => void;
}

type Deliver = (client: Client, call: SentLeaseRequest, end: (outcome: AttemptOutcome) => void) => void;

/** Sends the lease requests of brief contexts. It leaves later work to the context that holds the hub connection. */
export class BriefSender {
  readonly #isolate: Host;
  readonly #deliver: Deliver;
  /** The clients with later work. It is `undefined` while no connection would do that work. */
  #deferred: Set<Client> | undefined;

  constructor(isolate: Host, deliver: Deliver) {
    this.#isolate = isolate;
    this.#deliver = deliver;
  }

  flush(client: Client): void {
    const now = this.#isolate.now();
    if (!client.sender.isNeeded(now)) {
      return;
    }
    const since = after(now, durationMs(BRIEF_CONTEXT_MAX - CONTEXT_MAX));
    this.#run(client, { since, onAttemptEnd: () => {} });
  }

  startDeferring(): void {
    this.#deferred ??= new Set();
  }

  stopDeferring(): void {
    this.#deferred = undefined;
  }

  flushDeferred(): void {
    const now = this.#isolate.now();
    for (const client of [...(this.#deferred ?? [])]) {
      if (client.sender.getNextActionAt(now) > now) {
        continue;
      }
      this.#deferred?.delete(client);
      this.#isolate.flush(client);
    }
  }

  #run(client: Client, context: SendContext): void {
    const isolate = this.#isolate;
    const { sender } = client;
    const { scheduler, random } = isolate.world;
    if (!isolate.alive) {
      return;
    }
    const now = isolate.now();
    for (;;) {
      const step = sender.next(context, now, random());
      if (step.kind === "wait") {
        context.onAttemptEnd = once(() => this.#run(client, context));
        scheduler.after(between(now, step.until), context.onAttemptEnd);
        return;
      }
      if (step.kind === "send") {
        this.#deliver(client, step.call, (outcome) => {
          sender.onAttemptEnd(step.call, outcome, isolate.now(), random());
          scheduler.after(0, () => context.onAttemptEnd());
        });
      } else if (!this.#handOver(client, now)) {
        break;
      }
    }
    context.onAttemptEnd = () => {
      if (this.#deferred === undefined && sender.cause === undefined) {
        this.flush(client);
      } else if (sender.isNeeded(isolate.now())) {
        this.#run(client, context);
      }
    };
  }

  /** Called when a context has nothing more to do in its time. Returns true if that has made a report due now. */
  #handOver(client: Client, now: EpochMs): boolean {
    const { sender, lease } = client;
    const at = sender.getNextActionAt(now);
    if (at === NEVER) {
      return false;
    }
    if (this.#deferred !== undefined) {
      this.#deferred.add(client);
    } else if (sender.call === undefined && sender.cause === undefined) {
      lease.returnLease(now);
    }
    return at > now && sender.getNextActionAt(now) <= now;
  }
}

/** The context that opened a connection. */
interface Session {
  readonly kind: ContextKind;
  readonly until: EpochMs;
  readonly endsAt: EpochMs;
}

/**
 * Opens a long or a brief connection, depending on the calling context. Brief connections leave many gaps, so this class also models
 * what an isolate stops trusting after a gap.
 */
export class BriefHubConnection extends HubConnection {
  protected override readonly listenMinMs = LISTEN_MIN;
  readonly #isolate: Host;
  readonly #sender: BriefSender;
  readonly #calls = new CallRate();
  /** The kinds of the contexts that are connected or trying to connect, by the time until which they listen. */
  readonly #kinds = new Map<EpochMs, ContextKind>();
  /** The session that polls for deferred work. */
  #session: Session | undefined;
  #pollAt: EpochMs = NEVER;
  #longUntil: EpochMs = NEVER;
  #closedAt: EpochMs = NEVER;

  constructor(isolate: Host, region: Region, sender: BriefSender) {
    super(isolate, region);
    this.#isolate = isolate;
    this.#sender = sender;
  }

  override onRequest(): void {
    const now = this.#isolate.now();
    this.schedule.countRequest();
    this.#calls.record(now);
    if (now >= this.#longUntil) {
      this.#isolate.clients.leasableSince =
        this.#getTiming(now) === LONG_WATCH ? NEVER : this.#calls.getLeasableSince();
    }
    this.ensure();
  }

  #getTiming(now: EpochMs): WatchTiming {
    const { context } = this.#isolate;
    const isLong = context === "request" || (context === "maybe-request" && this.#calls.isBusy(now));
    return isLong ? LONG_WATCH : BRIEF_WATCH;
  }

  override onLeaseRequest(request: LeaseRequest): void {
    if (this.#longUntil === NEVER) {
      this.schedule.onLeaseRequest(request);
    } else {
      super.onLeaseRequest(request);
    }
  }

  protected override open(jitter: number): void {
    const isolate = this.#isolate;
    const { clients, context: kind, world } = isolate;
    const now = isolate.now();
    const timing = this.#getTiming(now);
    const until = this.schedule.open(now, jitter, timing);
    if (until === undefined) {
      return;
    }
    if (!this.listens) {
      if (this.#closedAt !== NEVER && between(this.#closedAt, now) > DISCONNECT_GAP_MAX) {
        this.#markOutdated();
      }
      clients.listed.isOutdated = true;
    }
    const isLong = timing === LONG_WATCH;
    this.#longUntil = isLong ? until : NEVER;
    if (isLong) {
      clients.leasableSince = NEVER;
    } else {
      world.tally.briefConnections += 1;
    }
    if (isLong || this.#session === undefined) {
      this.#pollAt = after(now, POLL_INTERVAL);
    }
    this.#session = { kind, until, endsAt: after(until, timing.finalPollMs) };
    this.#schedulePoll(this.#session);
    this.#kinds.set(until, kind);
    this.#sender.startDeferring();
    this.connect(until, timing);
    if (isolate.returnIdleLeases?.() === true && isLong) {
      this.schedule.advance();
    }
    this.schedule.recheckLeases(clients.records(), now);
  }

  #schedulePoll(session: Session): void {
    const isolate = this.#isolate;
    const delayMs = Math.min(POLL_INTERVAL, between(isolate.now(), earlier(this.#pollAt, session.endsAt)));
    isolate.world.scheduler.after(delayMs, () => {
      if (session !== this.#session || !isolate.alive) {
        return;
      }
      const now = isolate.now();
      this.#pollAt = after(now, POLL_INTERVAL);
      isolate.context = session.kind;
      this.#sender.flushDeferred();
      if (now < session.endsAt) {
        this.#schedulePoll(session);
      } else {
        this.#session = undefined;
      }
    });
  }

  #markOutdated(): void {
    const { clients } = this.#isolate;
    if (!clients.listed.isOutdated) {
      clients.invalidateBlocks(this.#isolate.now());
    }
    clients.listed.isOutdated = true;
  }

  protected override onFrame(until: EpochMs): void {
    this.#isolate.context = this.#kinds.get(until) ?? "other";
  }

  protected override onClosed(): void {
    this.#closedAt = this.#isolate.now();
  }

  /** Returns all leases, unless a call soon opens the next connection. */
  protected override onFinished(until: EpochMs): void {
    const isolate = this.#isolate;
    const kind = this.#kinds.get(until) ?? "other";
    this.#kinds.delete(until);
    isolate.world.scheduler.after(SUCCESSOR_WAIT, () => {
      if (!isolate.alive || this.#kinds.size > 0) {
        return;
      }
      this.#markOutdated();
      this.#sender.stopDeferring();
      this.#longUntil = NEVER;
      isolate.context = kind;
      this.returnLeases();
    });
  }
}
