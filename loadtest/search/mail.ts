/** The messages that are under way. A message takes no time unless it is late, and then it arrives at any later moment. */
import { MESSAGE_AGE_MAX } from "../../shared/owner/leases.ts";
import { type Action, OWNER_DEATHS } from "./events.ts";

/** More than a world has. */
const PARTIES = 8;

export interface Message {
  readonly kind: "Ask" | "answer" | "news";
  readonly from: number;
  readonly to: number;
  /** When it was sent, if it is late. */
  readonly lateSince?: number;
  readonly arrive: () => void;
  /** Tells the caller that the call failed. */
  readonly fail?: () => void;
}

const wayOf = ({ from, to }: Message): number => from * PARTIES + to;

export class Mail {
  /** By way, then as they were sent. */
  #messages: readonly Message[] = [];
  /** Isolates that have ended, a bit for each. */
  #ended = 0;
  /** So many more messages may be late. */
  #lateLeft: number;

  constructor(lateMost: number) {
    this.#lateLeft = lateMost;
  }

  get isEmpty(): boolean {
    return this.#messages.length === 0;
  }

  post(message: Message): void {
    if (this.#isThere(message.to))
      this.#messages = [...this.#messages, message].sort((one, other) => wayOf(one) - wayOf(other));
  }

  /** An isolate has ended, and gets nothing any more. */
  close(party: number): void {
    this.#ended |= 1 << party;
    this.#messages = this.#messages.filter(({ to }) => to !== party);
  }

  #isThere(party: number): boolean {
    return (this.#ended & (1 << party)) === 0;
  }

  /**
   * A message is named by its way and by its place among those on that way. Only an event at its receiver changes that place. A serial
   * number would tell states apart by how many messages are long gone.
   */
  #numberOf(message: Message, at: number): number {
    const way = wayOf(message);
    return (at - this.#messages.findIndex((other) => wayOf(other) === way)) * PARTIES ** 2 + way;
  }

  /** Tells `add` of all that can become of each message. */
  fates(add: (action: Action, of: number, touches: number) => void): void {
    this.#messages.forEach((message, at) => {
      const { kind, from, to } = message;
      const number = this.#numberOf(message, at);
      add("arrive", number, 1 << to);
      add("lose", number, 1 << to);
      // A call returns only once, so an answer has no copy.
      add(kind === "answer" ? "fail" : "copy", number, 1 << to);
      if (kind !== "Ask") return;
      if (this.#isThere(from)) add("fail", number, (1 << to) | (1 << from));
      for (const death of OWNER_DEATHS) add(death, number, 1 << to);
    });
  }

  take(number: number, isCopied: boolean): Message {
    const message = this.#messages.find((one, at) => this.#numberOf(one, at) === number) as Message;
    if (!isCopied) this.#messages = this.#messages.filter((other) => other !== message);
    return message;
  }

  /** Until when time may pass without any of them arriving. */
  waitsUntil(now: number): number {
    if (this.#onTime > this.#lateLeft) return now;
    return Math.min(...this.#messages.map(({ lateSince = now }) => lateSince + MESSAGE_AGE_MAX));
  }

  /** Time passes, so all of them are late. */
  delay(now: number): void {
    this.#lateLeft -= this.#onTime;
    this.#messages = this.#messages.map((message) => ({ ...message, lateSince: message.lateSince ?? now }));
  }

  get #onTime(): number {
    return this.#messages.filter(({ lateSince }) => lateSince === undefined).length;
  }
}
