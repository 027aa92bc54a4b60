/** The network between a hub and one isolate. */
import type { FeedFrame } from "../../shared/protocol/messages.ts";
import type { Environment } from "./environment.ts";
import type { Links } from "./network.ts";

/** How often a broken connection checks whether its link has recovered. The isolate notices the break only then. */
const RECOVERY_POLL_MS = 50;

/** A hub's frame, encoded or as a value. */
export type Frame = Uint8Array | FeedFrame;

/** The isolate at the end of a socket. */
export interface SocketEnd {
  readonly world: Environment;
  readonly links: Links;
  readonly place: number;
  readonly alive: boolean;
}

/** One WebSocket from a hub to an isolate. Its frames arrive in order. */
export class HubSocket {
  open = true;
  /** True once the hub has accepted it. */
  connected = false;
  readonly isolate: SocketEnd;
  readonly #receive: (frame: Frame) => void;
  readonly #lost: () => void;
  readonly oneWayMs: number;
  /** Index of the place where the isolate is. */
  readonly place: number;
  #lastArrival = 0;

  constructor(isolate: SocketEnd, oneWayMs: number, receive: (frame: Frame) => void, lost: () => void) {
    this.isolate = isolate;
    this.place = isolate.place;
    this.oneWayMs = oneWayMs;
    this.#receive = receive;
    this.#lost = lost;
  }

  send(frame: Frame): void {
    const arrival = this.leave();
    if (arrival !== undefined) {
      this.isolate.world.scheduler.at(arrival, () => this.arrive(frame));
    }
  }

  /** Sends a frame from the hub. Returns its arrival time, or `undefined` if it is lost. */
  leave(): number | undefined {
    const { world, links } = this.isolate;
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
    if (!this.open || !this.isolate.alive) {
      return;
    }
    if (this.isolate.links.fromHub.cut) {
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
    const { world, links } = this.isolate;
    if (links.fromHub.cut) {
      world.scheduler.after(RECOVERY_POLL_MS, () => this.break());
    } else {
      this.open = false;
      this.#lost();
    }
  }
}
