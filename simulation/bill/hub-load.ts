/** Records the events that reach the hubs of a deployment whose traffic is scaled down. */
import type { Actor } from "../virtual-platform/clock.ts";
import { VirtualObject } from "../virtual-platform/durable-object.ts";

/** The events per second that a Durable Object handles at full scale. */
export const OBJECT_CAPACITY = 1_000;

/** One event stands for hundreds, so the rate in a single second would be mostly noise. */
export const PEAK_SECONDS = 20;

export interface HubMeasurement {
  /** The events per second at the busiest hub in its busiest PEAK_SECONDS, at full scale. */
  readonly peakPerSecond: number;
  /** The requests that were allowed one second after their client was banned. */
  readonly allowedAfterBan: number;
}

export const isHub = (actor: Actor): boolean => actor instanceof VirtualObject && actor.role === "hub";

export class HubLoad {
  readonly #times = new Map<Actor, number[]>();

  record(to: Actor, method: string, now: number): void {
    if (!isHub(to) || method === "frame-out") {
      return;
    }
    this.#times.getOrInsert(to, []).push(now);
  }

  clear(): void {
    this.#times.clear();
  }

  getPeakPerSecond(): number {
    let most = 0;
    for (const times of this.#times.values()) {
      let first = 0;
      for (const [index, time] of times.entries()) {
        while ((times[first] as number) <= time - PEAK_SECONDS * 1_000) {
          first += 1;
        }
        most = Math.max(most, index - first + 1);
      }
    }
    return most / PEAK_SECONDS;
  }
}
