/**
 * The network between isolates, owners and hubs, with its latencies and faults. As in the local cluster, each POP has
 * one link to all owners and one to its hub. A channel is one direction of a link.
 */

import type { VirtualScheduler } from "../../cli/traffic/replay/simulation/scheduler.ts";
import type { Random } from "../tools/random.ts";
import type { Tally } from "./faults.ts";

/** One direction of a link. */
export interface Channel {
  cut: boolean;
  /** Extra latency for each message. */
  delayMs: number;
  /** If true, calls on this channel are refused by an overloaded owner or hub. */
  overloaded: boolean;
}

export const createChannel = (): Channel => ({ cut: false, delayMs: 0, overloaded: false });

/** The channels of one POP, which its isolates share. */
export interface Links {
  readonly toOwner: Channel;
  readonly fromOwner: Channel;
  readonly toHub: Channel;
  readonly fromHub: Channel;
}

export const createLinks = (): Links => ({
  toOwner: createChannel(),
  fromOwner: createChannel(),
  toHub: createChannel(),
  fromHub: createChannel(),
});

/** The probability of each fault for a message. */
export interface FaultRates {
  readonly loss: number;
  readonly duplicate: number;
  readonly reorder: number;
  readonly delay: number;
}

export const NO_FAULTS: FaultRates = { loss: 0, duplicate: 0, reorder: 0, delay: 0 };

/** The maximum extra latency of a reordered message, and of a delayed one. */
const REORDER_MS = 60;
const SPIKE_MS = 3_000;

export class Network {
  faultRates: FaultRates = NO_FAULTS;
  readonly #scheduler: VirtualScheduler;
  readonly #random: Random;
  readonly #tally: Tally;

  constructor(scheduler: VirtualScheduler, random: Random, tally: Tally) {
    this.#scheduler = scheduler;
    this.#random = random;
    this.#tally = tally;
  }

  /**
   * Delivers a message. `arrive` is called for each copy that arrives, and `lost` if the original is lost.
   * @param oneWayMs the latency without faults
   */
  carry(channel: Channel, oneWayMs: number, arrive: () => void, lost: () => void = () => {}): void {
    const { loss, duplicate } = this.faultRates;
    if (channel.cut) {
      lost();
      return;
    }
    if (this.#happens(loss)) {
      this.#tally.faults.loss += 1;
      lost();
      return;
    }
    const once = (): void => {
      // A message in flight is also lost if its link is cut.
      if (channel.cut) {
        lost();
      } else {
        arrive();
      }
    };
    this.#scheduler.after(oneWayMs + channel.delayMs + this.#drawDelay(), once);
    if (!this.#happens(duplicate)) {
      return;
    }
    this.#tally.faults.duplicate += 1;
    this.#scheduler.after(oneWayMs + channel.delayMs + this.#random() * SPIKE_MS, () => {
      if (!channel.cut) {
        arrive();
      }
    });
  }

  #drawDelay(): number {
    const { reorder, delay } = this.faultRates;
    let ms = 0;
    if (this.#happens(reorder)) {
      this.#tally.faults.reorder += 1;
      ms += this.#random() * REORDER_MS;
    }
    if (this.#happens(delay)) {
      this.#tally.faults.delay += 1;
      ms += this.#random() * SPIKE_MS;
    }
    return ms;
  }

  #happens(probability: number): boolean {
    return probability > 0 && this.#random() < probability;
  }
}
