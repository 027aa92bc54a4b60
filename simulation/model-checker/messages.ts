/** The messages in flight. A message takes no time unless it is late, in which case it may arrive at any later time. */
import { MESSAGE_AGE_MAX } from "../../shared/owner/leases/leases.ts";
import { type Action, CRASH_POINTS } from "./events.ts";

/** An upper bound on the number of parties in a world. */
const PARTIES = 8;

export interface Message {
  readonly kind: "lease request" | "reply" | "announcement";
  readonly from: number;
  readonly to: number;
  /** When it was sent, if it is late. */
  readonly lateSince?: number;
  readonly arrive: () => void;
  /** Notifies the caller that the call failed. */
  readonly fail?: () => void;
}

const getChannel = ({ from, to }: Message): number => from * PARTIES + to;

export class InFlightMessages {
  /** Ordered by channel, and then by the time of sending. */
  #messages: readonly Message[] = [];
  /** A bit mask of the evicted isolates. */
  #ended = 0;
  /** How many more messages may be late. */
  #lateLeft: number;
  readonly #announcementsFirst: boolean;

  constructor(lateMax: number, announcementsFirst: boolean) {
    this.#lateLeft = lateMax;
    this.#announcementsFirst = announcementsFirst;
  }

  get isEmpty(): boolean {
    return this.#messages.length === 0;
  }

  post(message: Message): void {
    if (this.#isAlive(message.to)) {
      this.#messages = [...this.#messages, message].sort((one, other) => getChannel(one) - getChannel(other));
    }
  }

  /** Drops all current and future messages to an evicted isolate. */
  close(party: number): void {
    this.#ended |= 1 << party;
    this.#messages = this.#messages.filter(({ to }) => to !== party);
  }

  #isAlive(party: number): boolean {
    return (this.#ended & (1 << party)) === 0;
  }

  /**
   * A message is identified by its channel and its position in that channel. Only an event at its receiver changes that
   * position. A serial number would make states differ by the number of earlier messages.
   */
  #getId(message: Message, at: number): number {
    const channel = getChannel(message);
    return (at - this.#messages.findIndex((other) => getChannel(other) === channel)) * PARTIES ** 2 + channel;
  }

  /** Calls `add` with each event that is possible for each message. */
  listEvents(add: (action: Action, of: number, touches: number) => void): void {
    const mustOthersWait =
      this.#announcementsFirst && this.#messages.some(({ kind }) => kind === "announcement");

    this.#messages.forEach((message, at) => {
      const { kind, from, to } = message;
      if (mustOthersWait && kind !== "announcement") {
        return;
      }

      const number = this.#getId(message, at);
      add("arrive", number, 1 << to);
      add("lose", number, 1 << to);
      // A call returns only once, so a reply cannot be duplicated.
      add(kind === "reply" ? "fail" : "copy", number, 1 << to);
      if (kind !== "lease request") {
        return;
      }
      if (this.#isAlive(from)) {
        add("fail", number, (1 << to) | (1 << from));
      }
      for (const death of CRASH_POINTS) {
        add(death, number, 1 << to);
      }
    });
  }

  take(number: number, isCopied: boolean): Message {
    const message = this.#messages.find((one, at) => this.#getId(one, at) === number) as Message;
    if (!isCopied) {
      this.#messages = this.#messages.filter((other) => other !== message);
    }
    return message;
  }

  /** Returns the time to which the clock may advance before a message has to arrive. */
  waitsUntil(now: number): number {
    if (this.#onTime > this.#lateLeft) {
      return now;
    }
    return Math.min(...this.#messages.map(({ lateSince = now }) => lateSince + MESSAGE_AGE_MAX));
  }

  /** Marks all messages as late, because the clock advances. */
  delay(now: number): void {
    this.#lateLeft -= this.#onTime;
    this.#messages = this.#messages.map((message) => ({ ...message, lateSince: message.lateSince ?? now }));
  }

  get #onTime(): number {
    return this.#messages.filter(({ lateSince }) => lateSince === undefined).length;
  }
}
