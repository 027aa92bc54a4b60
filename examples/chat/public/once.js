/**
 * Delivers each message exactly once and in order, over a network that loses, duplicates and delays messages.
 *
 * The sender numbers its messages 1, 2, 3 and so on. It resends a message until that is acknowledged, and only then sends the next.
 * The receiver therefore stores one number for each sender. Any message that does not have a higher number is a duplicate.
 */

/**
 * The sender's side.
 * @template Message
 */
export class Outbox {
  #sent = 0;
  /** @type {Message[]} */
  #waiting = [];

  /** @param {Message} message */
  add(message) {
    this.#waiting.push(message);
  }

  /** The message to send until it is acknowledged, or `undefined` if the outbox is empty. */
  get next() {
    const [message] = this.#waiting;
    return message === undefined ? undefined : { number: this.#sent + 1, message };
  }

  /** Ignores a duplicate acknowledgement of an earlier message. @param {number} number */
  acknowledge(number) {
    if (number !== this.next?.number) return;
    this.#sent = number;
    this.#waiting.shift();
  }
}

/**
 * The receiver's side. A duplicate must be acknowledged too, because the first acknowledgement may have been lost.
 * @param {number} number
 * @param {number} [last] the highest number received from this sender, if any
 */
export const isNew = (number, last = 0) => number > last;
