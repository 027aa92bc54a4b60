/**
 * What the protocol assumes of an isolate's link to its hub: a request subscribes the isolate for a while, frames arrive in order
 * or not at all, and the core learns of every gap. How a Worker achieves that with its requests' contexts is tested in
 * `test/virtual/hubs/` and `test/virtual/platform/`.
 */
import { once } from "../../cli/traffic/replay/simulation/scheduler.ts";
import { FOREVER } from "../../shared/forever.ts";
import { applyFrame } from "../../shared/isolate/announcements.ts";
import { HubRefusals } from "../../shared/isolate/claims/shedding.ts";
import type { Client } from "../../shared/isolate/clients/client.ts";
import type { ClientStore } from "../../shared/isolate/clients/clients.ts";
import { FirstFrameWait } from "../../shared/isolate/hub/first-frame.ts";
import type { WatchTiming } from "../../shared/isolate/hub/watch-schedule.ts";
import { applyHubFailure, expectHubFrame } from "../../shared/isolate/outages/hub-outage.ts";
import type { Region } from "../../shared/places/region.ts";
import { decodeFeed } from "../../shared/protocol/announcements.ts";
import type { RuleChange } from "../../shared/protocol/change.ts";
import { advanceCursor, type FeedCursor } from "../../shared/protocol/feed-cursor.ts";
import type { Announcement, FeedFrame } from "../../shared/protocol/messages.ts";
import type { AssumedShedding } from "../../shared/protocol/shedding.ts";
import { getReconnectDelay } from "../../shared/retry-policy.ts";
import { between, type EpochMs, NEVER } from "../../shared/time.ts";
import type { Environment } from "./environment.ts";
import { type Frame, HubSocket, type SocketEnd } from "./hub-socket.ts";

export interface SubscriberWorld extends Environment {
  /** How long a subscription lasts, and for how long before its end a request renews it. */
  readonly subscriptionTiming: WatchTiming;
  hub(region: Region): {
    connect(socket: HubSocket, cursor: FeedCursor, listId: string, assumed: readonly AssumedShedding[]): void;
  };
  readonly observer: { onConnectionRefused(isolate: SocketEnd): void };
}

export interface Subscriber extends SocketEnd {
  readonly world: SubscriberWorld;
  readonly clients: ClientStore;
  now(): EpochMs;
  hear(announcement: Announcement): void;
  flush(client: Client): void;
  change(changes: readonly RuleChange[]): void;
}

export class Subscription {
  readonly firstFrame = new FirstFrameWait();
  readonly #isolate: Subscriber;
  readonly #region: Region;
  readonly #cursor: FeedCursor = { feed: "", number: 0 };
  readonly #waiters: (() => void)[] = [];
  /** A world has few clients, so a single one is enough for a cutoff. */
  readonly #refusals = new HubRefusals(1);
  #socket: HubSocket | undefined;
  /** The virtual time from which a request renews the subscription, or `undefined` if there is none. */
  #renewAt: number | undefined;
  #failures = 0;

  constructor(isolate: Subscriber, region: Region) {
    this.#isolate = isolate;
    this.#region = region;
    isolate.clients.firstFrame = this.firstFrame;
  }

  get isConnected(): boolean {
    return this.#socket?.open === true && this.#socket.connected;
  }

  get isDue(): boolean {
    return this.#isolate.world.scheduler.now >= (this.#renewAt ?? 0);
  }

  /** Starts or renews the subscription if that is due. */
  renew(jitter: number): void {
    if (!this.isDue) {
      return;
    }
    const isolate = this.#isolate;
    const { scheduler, subscriptionTiming } = isolate.world;
    const { minMs, jitterMs, overlapMs } = subscriptionTiming;
    const renewAt = scheduler.now + minMs + jitter * jitterMs;
    this.#renewAt = renewAt;
    scheduler.at(renewAt + overlapMs, () => {
      if (this.#renewAt === renewAt && isolate.alive) {
        this.#expire();
      }
    });

    isolate.clients.leasableSince = NEVER;
    this.#connect();
    this.#flush(isolate.clients.listLongLeases(isolate.now()));
  }

  /** @param until the result of `firstFrame.join` */
  waitForFirstFrame(until: EpochMs, callback: () => void): void {
    const resume = once(callback);
    this.#waiters.push(resume);
    this.#isolate.world.scheduler.after(between(this.#isolate.now(), until), resume);
  }

  close(): void {
    if (this.#socket !== undefined) {
      this.#socket.open = false;
    }
    this.#socket = undefined;
  }

  /** An isolate without a subscription cannot be asked for its leases, so it returns them. */
  #expire(): void {
    const { clients } = this.#isolate;
    const now = this.#isolate.now();
    this.#renewAt = undefined;
    this.close();
    this.#stopWaiting();

    clients.knownClaims.onDisconnect(now);
    clients.invalidateBlocks(now);
    clients.listed.isOutdated = true;
    clients.leasableSince = FOREVER;
    this.#flush([...clients.records()].filter(({ lease }) => lease.returnLease(now)));
  }

  /** Asks the hub for everything after the cursor, over the current socket or a new one. */
  #connect(): void {
    const isolate = this.#isolate;
    const { world, links, clients } = isolate;
    world.tally.connections += 1;
    this.firstFrame.onConnecting(isolate.now());
    if (!this.isConnected) {
      expectHubFrame(clients, isolate.now());
    }

    const oneWayMs = world.hubDistance(isolate.place, this.#region);
    const socket =
      this.#socket ??
      new HubSocket(
        isolate,
        oneWayMs,
        (frame) => this.#receive(frame),
        () => this.#onLost(),
      );
    this.#socket = socket;

    const { connectMs } = world.subscriptionTiming;
    const assumed = this.#refusals.listAssumed(clients, isolate.now());
    let isAccepted = false;
    const onTimeout = (): void => {
      if (!isAccepted && socket.open) {
        world.tally.rows.hub += 1;
        this.#onLost();
      }
    };
    const accept = (): void => {
      if (isAccepted || !socket.open || links.fromHub.cut) {
        return;
      }
      if (links.toHub.overloaded) {
        this.#onRefused();
        return;
      }
      isAccepted = true;
      socket.connected = true;
      this.#failures = 0;
      world.hub(this.#region).connect(socket, this.#cursor, clients.listed.id, assumed);
    };
    world.scheduler.after(connectMs, onTimeout);
    world.network.carry(links.toHub, oneWayMs, accept, () =>
      world.scheduler.after(world.random() * connectMs, onTimeout),
    );
  }

  #onRefused(): void {
    const isolate = this.#isolate;
    isolate.world.observer.onConnectionRefused(isolate);
    this.#flush(this.#refusals.onRefused(isolate.clients, isolate.now()));
    this.#onLost();
  }

  #onLost(): void {
    const isolate = this.#isolate;
    const { clients, world } = isolate;
    const now = isolate.now();
    const wasConnected = this.#socket?.connected === true;
    this.close();
    this.#stopWaiting();

    clients.knownClaims.onDisconnect(now);
    if (wasConnected) {
      clients.invalidateBlocks(now);
    } else {
      this.#flush(applyHubFailure(clients, now));
    }

    this.#failures += 1;
    this.#reconnectAfter(getReconnectDelay(this.#failures, world.random()));
  }

  #reconnectAfter(delayMs: number): void {
    this.#isolate.world.scheduler.after(delayMs, () => {
      if (this.#isolate.alive && this.#renewAt !== undefined && this.#socket === undefined) {
        this.#connect();
      }
    });
  }

  #receive(frame: Frame): void {
    const isolate = this.#isolate;
    const read = frame instanceof Uint8Array ? decodeFeed(frame) : { value: frame };
    if (!("value" in read)) {
      throw new Error("an isolate cannot decode its hub's frame");
    }

    const { value } = read;
    this.#stopWaiting(value);
    this.#flush(applyFrame(isolate.clients, value, isolate.now()));
    if (value.changes !== undefined) {
      isolate.change(value.changes);
    }
    for (const announcement of value.news) {
      isolate.hear(announcement);
    }

    if (advanceCursor(this.#cursor, value) === "gap") {
      this.close();
      isolate.clients.knownClaims.onDisconnect(isolate.now());
      this.#reconnectAfter(0);
    }
  }

  #stopWaiting(frame?: FeedFrame): void {
    this.firstFrame.end(frame);
    for (const resume of this.#waiters.splice(0)) {
      this.#isolate.world.scheduler.after(0, resume);
    }
  }

  #flush(clients: Iterable<Client>): void {
    for (const client of clients) {
      this.#isolate.flush(client);
    }
  }
}
