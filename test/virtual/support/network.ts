/** Records the messages to and from Durable Objects, and injects faults. Each fault returns a function that ends it. */
import type { Actor } from "../../../simulation/virtual-platform/clock.ts";
import { VirtualObject } from "../../../simulation/virtual-platform/durable-object.ts";
import {
  createConnectionError,
  type Fault,
  type Faults,
} from "../../../simulation/virtual-platform/faults.ts";
import type { Pop } from "../../../simulation/virtual-platform/places.ts";
import { Invocation } from "./invocation.ts";

/** The Free plan's limit. */
const CALLS_PER_INVOCATION = 1_000;

/**
 * An isolate or an object, or a name for several: `isolate`, a POP such as `LHR` for its isolates, a role (`owner`,
 * `hub`, `collector`, `auditor`), or an object's name such as `weur`.
 */
export type Selector = Actor | string;

/** Selects messages. A field that is left out matches all. */
export interface Link {
  /** The caller, or the client of a WebSocket. */
  readonly from?: Selector;
  readonly to?: Selector;
  /** The object's method, such as `ask`. A WebSocket has `connect`, `frame-in` (to the object) and `frame-out`. */
  readonly method?: string;
}

export interface FaultyLink extends Link {
  /** The fault ends by itself after this many messages. */
  readonly times?: number;
}

export interface Message {
  readonly at: number;
  readonly from: Actor;
  readonly to: VirtualObject;
  readonly method: string;
  readonly args: readonly unknown[];
}

export function isSelected(actor: Actor, selector: Selector | undefined): boolean {
  if (selector === undefined || selector === actor) {
    return true;
  }
  return actor instanceof VirtualObject
    ? selector === actor.role || selector === actor.name
    : selector === "isolate" || selector === (actor.place as Pop).colo;
}

const isOnLink = ({ from, to, method }: Message, link: Link): boolean =>
  isSelected(from, link.from) && isSelected(to, link.to) && method === (link.method ?? method);

const isFrame = (method: string): boolean => method.startsWith("frame-");

export class Network implements Faults {
  /** Paid plans allow 10,000. */
  callsPerInvocation: number = CALLS_PER_INVOCATION;
  readonly #messages: Message[] = [];
  readonly #faults = new Set<(message: Message) => Fault | undefined>();
  readonly #capacities = new Set<{ readonly objects: Selector | undefined; readonly perSecond: number }>();
  readonly #getTime: () => number;
  readonly #onError: (error: Error) => void;

  constructor(getTime: () => number, onError: (error: Error) => void) {
    this.#getTime = getTime;
    this.#onError = onError;
  }

  /** Lists the calls so far, including failed ones. Frames are listed only if `method` names them. */
  calls(link: Link = {}): readonly Message[] {
    return this.#messages.filter(
      (message) => isOnLink(message, link) && (link.method !== undefined || !isFrame(message.method)),
    );
  }

  /** Loses messages without an error, so that callers time out. */
  cut(link: FaultyLink = {}): () => void {
    return this.slow(link, Number.POSITIVE_INFINITY);
  }

  /** Delays each call on its way to the object, and each frame. */
  slow(link: FaultyLink, delayMs: number): () => void {
    return this.inject(link, () => ({ delayMs }));
  }

  /** Fails calls at once. A WebSocket closes at its next frame. */
  fail(link: FaultyLink = {}, error: Error = createConnectionError()): () => void {
    return this.inject(link, () => ({ error }));
  }

  /** Fails calls after the object has handled them. */
  loseReplies(link: FaultyLink = {}): () => void {
    return this.inject(link, () => ({ losesReply: true }));
  }

  /** Chooses a fault for each message. */
  inject(link: FaultyLink, choose: (message: Message) => Fault | undefined): () => void {
    let remaining = link.times ?? Number.POSITIVE_INFINITY;
    const fault = (message: Message): Fault | undefined =>
      isOnLink(message, link) && remaining-- > 0 ? choose(message) : undefined;
    this.#faults.add(fault);
    return () => void this.#faults.delete(fault);
  }

  /** Each object handles this many events per second, and throws `.overloaded` once a second of work is queued. */
  limitCapacity(perSecond: number, objects?: Selector): () => void {
    const capacity = { objects, perSecond };
    this.#capacities.add(capacity);
    return () => void this.#capacities.delete(capacity);
  }

  /** Ends all faults. */
  heal(): void {
    this.#faults.clear();
    this.#capacities.clear();
  }

  getCapacity(object: VirtualObject): number | undefined {
    return [...this.#capacities].findLast(({ objects }) => isSelected(object, objects))?.perSecond;
  }

  onMessage(peer: Actor, to: VirtualObject, method: string, args: readonly unknown[]): Fault {
    const message = { at: this.#getTime(), from: peer.parent ?? peer, to, method, args };
    this.#messages.push(message);
    if (peer instanceof Invocation && !isFrame(method) && ++peer.calls > this.callsPerInvocation) {
      const error = new Error("Too many API requests by single Worker invocation.");
      this.#onError(error);
      return { error };
    }
    return Object.assign({}, ...[...this.#faults].map((choose) => choose(message)));
  }
}
