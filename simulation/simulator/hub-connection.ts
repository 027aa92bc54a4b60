/** An isolate's hub connection in virtual time. It follows `worker/engine/hub/connection.ts`. */

import { once } from "../../cli/traffic/replay/simulation/scheduler.ts";
import { FOREVER } from "../../shared/forever.ts";
import { applyFrame } from "../../shared/isolate/announcements.ts";
import type { Client } from "../../shared/isolate/clients/client.ts";
import type { ClientStore } from "../../shared/isolate/clients/clients.ts";
import { FirstFrameWait } from "../../shared/isolate/hub/first-frame.ts";
import {
  LONG_WATCH,
  type WatchEnd,
  WatchSchedule,
  type WatchTiming,
} from "../../shared/isolate/hub/watch-schedule.ts";
import { applyHubFailure, expectHubFrame } from "../../shared/isolate/outages/hub-outage.ts";
import type { Region } from "../../shared/places/region.ts";
import { decodeFeed } from "../../shared/protocol/announcements.ts";
import type { RuleChange } from "../../shared/protocol/change.ts";
import { advanceCursor, type FeedCursor } from "../../shared/protocol/feed-cursor.ts";
import type { Announcement, FeedFrame, LeaseRequest } from "../../shared/protocol/messages.ts";
import { isLongWindow } from "../../shared/rules/bounds/lease-limits.ts";
import { after, between, type EpochMs, NEVER } from "../../shared/time.ts";
import type { Environment } from "./environment.ts";
import type { Links } from "./network.ts";

/** How often a broken connection checks whether its link has recovered. The isolate notices the break only then. */
const RECOVERY_POLL_MS = 50;

/** A hub's frame, encoded or as a value. */
export type Frame = Uint8Array | FeedFrame;

export interface SubscriberWorld extends Environment {
  hub(region: Region): { connect(connection: Connection, cursor: FeedCursor, listId: string): void };
}

/** The isolate that subscribes to a hub. */
export interface Subscriber {
  readonly world: SubscriberWorld;
  readonly links: Links;
  readonly place: number;
  readonly alive: boolean;
  readonly clients: ClientStore;
  now(): EpochMs;
  hear(announcement: Announcement): void;
  flush(client: Client): void;
  change(changes: readonly RuleChange[]): void;
  /** Returns true if the isolate holds a long lease. */
  returnIdleLeases?(): boolean;
  returnLeases?(): void;
}

/** One WebSocket from a hub to an isolate. Its frames arrive in order. */
export class Connection {
  open = true;
  /** True once the hub has accepted it. */
  connected = false;
  readonly #isolate: Subscriber;
  readonly #receive: (frame: Frame) => void;
  readonly #lost: () => void;
  readonly oneWayMs: number;
  /** Index of the place where the isolate is. */
  readonly place: number;
  #lastArrival = 0;

  constructor(isolate: Subscriber, oneWayMs: number, receive: (frame: Frame) => void, lost: () => void) {
    this.#isolate = isolate;
    this.place = isolate.place;
    this.oneWayMs = oneWayMs;
    this.#receive = receive;
    this.#lost = lost;
  }

  send(frame: Frame): void {
    const arrival = this.leave();
    if (arrival !== undefined) {
      this.#isolate.world.scheduler.at(arrival, () => this.arrive(frame));
    }
  }

  /** Sends a frame from the hub. Returns its arrival time, or `undefined` if it is lost. */
  leave(): number | undefined {
    const { world, links } = this.#isolate;
    const channel = links.fromHub;
    world.tally.frames += 1;
    if (channel.cut) {
      this.break();
      return undefined;
    }
    const { loss, delay } = world.network.faultRates;
    if (loss > 0 && world.random() < loss) {
      world.tally.faults.loss += 1;
      return undefined;
    }
    const spike = delay > 0 && world.random() < delay ? world.random() * 1_000 : 0;
    this.#lastArrival = Math.max(
      this.#lastArrival,
      world.scheduler.now + this.oneWayMs + channel.delayMs + spike,
    );
    return this.#lastArrival;
  }

  arrive(frame: Frame): void {
    if (!this.open || !this.#isolate.alive) {
      return;
    }
    if (this.#isolate.links.fromHub.cut) {
      this.break();
    } else {
      this.#receive(frame);
    }
  }

  /** Breaks the connection. The isolate notices that once its link has recovered. */
  break(): void {
    if (!this.open) {
      return;
    }
    const { world, links } = this.#isolate;
    if (links.fromHub.cut) {
      world.scheduler.after(RECOVERY_POLL_MS, () => this.break());
    } else {
      this.open = false;
      this.#lost();
    }
  }
}

export class HubConnection {
  readonly #isolate: Subscriber;
  readonly #region: Region;
  protected readonly schedule = new WatchSchedule();
  /** A connection that was slow to open still stays open for this long, in ms. */
  protected readonly listenMinMs: number = 0;
  /** The current connection, and its successor while they overlap. */
  readonly #connections = new Set<Connection>();
  readonly firstFrame = new FirstFrameWait();
  readonly #waiters: (() => void)[] = [];

  constructor(isolate: Subscriber, region: Region) {
    this.#isolate = isolate;
    this.#region = region;
    isolate.clients.firstFrame = this.firstFrame;
  }

  onRequest(): void {
    this.schedule.countRequest();
    this.#isolate.clients.leasableSince = NEVER;
    this.open(this.#isolate.world.random());
  }

  onLeaseRequest(request: LeaseRequest): void {
    this.schedule.onLeaseRequest(request);
    if (request.refill && isLongWindow(request.rule.grid.lengthMs)) {
      this.schedule.advance();
    }
  }

  get holdsLease(): boolean {
    return this.schedule.holdsLease;
  }

  /** Connects if a connection is due. */
  ensure(): void {
    if (this.schedule.isDue(this.#isolate.now())) {
      this.open(this.#isolate.world.random());
    }
  }

  protected open(jitter: number): void {
    const until = this.schedule.open(this.#isolate.now(), jitter);
    if (until === undefined) {
      return;
    }
    this.connect(until, LONG_WATCH);
    if (this.#isolate.returnIdleLeases?.() === true) {
      this.schedule.advance();
    }
    this.schedule.recheckLeases(this.#isolate.clients.records(), this.#isolate.now());
  }

  /** @param until the result of `firstFrame.join` */
  waitForFirstFrame(until: EpochMs, callback: () => void): void {
    const resume = once(callback);
    this.#waiters.push(resume);
    this.#isolate.world.scheduler.after(between(this.#isolate.now(), until), resume);
  }

  #stopWaiting(frame?: FeedFrame): void {
    this.firstFrame.end(frame);
    for (const resume of this.#waiters.splice(0)) {
      this.#isolate.world.scheduler.after(0, resume);
    }
  }

  /** True while a connection is established. */
  get listens(): boolean {
    for (const { open, connected } of this.#connections) {
      if (open && connected) {
        return true;
      }
    }
    return false;
  }

  end(): void {
    for (const connection of this.#connections) {
      connection.open = false;
    }
  }

  protected connect(until: EpochMs, timing: WatchTiming): void {
    const isolate = this.#isolate;
    if (!isolate.alive) {
      return;
    }
    const { world, links } = isolate;
    world.tally.connections += 1;
    this.firstFrame.onConnecting(isolate.now());
    if (!this.listens) {
      expectHubFrame(isolate.clients, isolate.now());
    }
    const ended = (how: WatchEnd): void => this.#ended(how, until, timing, connection);
    const end = once(() => ended("lost"));
    const oneWayMs = world.hubDistance(isolate.place, this.#region);
    const connection: Connection = new Connection(
      isolate,
      oneWayMs,
      (frame) => this.#receive(frame, until, ended),
      end,
    );
    this.#connections.add(connection);
    const onTimeout = (): void => {
      if (connection.connected) {
        return;
      }
      connection.open = false;
      world.tally.rows.hub += 1;
      end();
    };
    world.scheduler.after(timing.connectMs, onTimeout);
    world.network.carry(
      links.toHub,
      oneWayMs,
      once(() => {
        if (!connection.open) {
          return;
        }
        connection.connected = !links.fromHub.cut;
        if (!connection.connected) {
          return;
        }
        this.schedule.onConnected();
        world.hub(this.#region).connect(connection, this.schedule.cursor, isolate.clients.listed.id);
        world.scheduler.after(
          Math.max(this.listenMinMs, between(isolate.now(), after(until, timing.overlapMs))),
          () => {
            if (connection.open) {
              ended("expired");
            }
          },
        );
      }),
      () => world.scheduler.after(world.random() * timing.connectMs, onTimeout),
    );
  }

  #ended(how: WatchEnd, until: EpochMs, timing: WatchTiming, connection: Connection): void {
    connection.open = false;
    const isolate = this.#isolate;
    if (!this.#connections.delete(connection) || !isolate.alive) {
      return;
    }
    if (connection.connected) {
      this.onClosed();
    }
    const now = isolate.now();
    if (connection.connected && how === "lost") {
      isolate.clients.invalidateBlocks(now);
    }
    if (how === "lost") {
      this.#stopWaiting();
    }
    if (!this.listens) {
      isolate.clients.knownClaims.onDisconnect(now);
    }
    if (!this.listens && this.#connections.size > 0) {
      expectHubFrame(isolate.clients, now);
    }
    if (!this.listens && !connection.connected) {
      for (const client of applyHubFailure(isolate.clients, now)) {
        isolate.flush(client);
      }
    }
    const again = this.schedule.onEnded(how, until, now, isolate.world.random());
    if (again !== undefined) {
      isolate.world.scheduler.after(between(now, again), () => this.connect(until, timing));
    } else {
      this.onFinished(until);
    }
  }

  /** Called when an established connection has closed. */
  protected onClosed(): void {}

  /** Called when the context that listened until `until` will not connect again. */
  protected onFinished(_until: EpochMs): void {
    if (this.#connections.size === 0) {
      this.returnLeases();
    }
  }

  protected returnLeases(): void {
    this.schedule.holdsLease = false;
    this.#isolate.clients.leasableSince = FOREVER;
    this.#isolate.returnLeases?.();
  }

  /** Called for each frame that reaches the context that listens until `until`. */
  protected onFrame(_until: EpochMs): void {}

  #receive(frame: Frame, until: EpochMs, ended: (how: WatchEnd) => void): void {
    const isolate = this.#isolate;
    const read = frame instanceof Uint8Array ? decodeFeed(frame) : { value: frame };
    if (!("value" in read)) {
      throw new Error("an isolate cannot decode its hub's frame");
    }
    const { value } = read;
    this.onFrame(until);
    this.#stopWaiting(value);
    for (const client of applyFrame(isolate.clients, value, isolate.now())) {
      isolate.flush(client);
    }
    if (value.changes !== undefined) {
      isolate.change(value.changes);
    }
    for (const announcement of value.news) {
      isolate.hear(announcement);
    }
    if (advanceCursor(this.schedule.cursor, value) === "gap") {
      ended("gap");
    }
  }
}
