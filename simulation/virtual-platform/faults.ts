/** What can go wrong between an actor and a Durable Object. */
import type { Actor, Clock } from "./clock.ts";

export interface Fault {
  /** Extra time on the way. A message with an infinite delay is lost without an error. */
  readonly delayMs?: number;
  /** Extra time on the way back. */
  readonly replyDelayMs?: number;
  /** The call fails without reaching the object. For a frame, its WebSocket closes. */
  readonly error?: Error;
  /** The call fails after the object has handled it. */
  readonly losesReply?: boolean;
}

export interface Faults {
  /**
   * Returns what happens to one message.
   * @param method the called method. A WebSocket has `connect`, `frame-in` (to the object) and `frame-out`.
   */
  onMessage(peer: Actor, object: Actor, method: string, args: readonly unknown[]): Fault | undefined;
  /** Returns the events per second that the object can handle, if they are limited. */
  getCapacity(object: Actor): number | undefined;
}

/** The part of the platform that carries messages. */
export interface Host {
  readonly clock: Clock;
  readonly faults: Faults | undefined;
  onError(error: unknown): void;
}

export const createConnectionError = (): Error =>
  Object.assign(new Error("Network connection lost."), { retryable: true });

/** Throws if a stub or a socket of `owner` is used by another actor. The error is reported even if it is caught. */
export function requireActor(owner: Actor, { clock, onError }: Host): void {
  if (clock.current === owner) {
    return;
  }
  const error = new Error("Cannot perform I/O on behalf of a different request.");
  onError(error);
  throw error;
}
