/** The quota that isolates may hold for one client, according to the messages between them and its owner. */
import type { LeaseReply, LeaseRequest } from "../../../shared/protocol/messages.ts";

export interface Held {
  /** The cost that is set aside for requests, and not charged yet. */
  readonly reserved: number;
  /** The cost that is left for future requests. */
  readonly leased: number;
}

/** What one lease request leaves its isolate with. Until the owner has replied, that is all it has asked for. */
interface Exchange extends Held {
  readonly source: string;
  readonly seq: number;
  /** When the lease request arrived, and when it was last answered, if it was. Virtual times, ms. */
  readonly from: number;
  readonly lastAt: number;
  readonly isAnswered: boolean;
}

export class HeldQuota {
  #exchanges: readonly Exchange[] = [];

  recordRequest(leaseRequest: LeaseRequest, now: number): void {
    const { source, seq, spent, kept, credit, want, grants, leaseMax = 0, sample, passive } = leaseRequest;
    const isKnown = this.#exchanges.some(
      (one) => one.source === source && (one.isAnswered ? one.seq >= seq : one.seq === seq),
    );
    if (isKnown || sample !== undefined || passive === true) {
      return;
    }

    // With `grants`, the owner charges the waiting requests at once.
    const reserved = grants === undefined ? want.reduce((sum, cost) => sum + cost, kept) : kept;
    const leased = Math.max(0, credit - spent - kept) + leaseMax;
    const exchange = { source, seq, reserved, leased, from: now, lastAt: now, isAnswered: false };
    this.#exchanges = [...this.#exchanges, exchange];
  }

  recordReply({ source, seq, spent, kept, want }: LeaseRequest, reply: LeaseReply, now: number): void {
    const asked = this.#exchanges.find((one) => one.source === source && one.seq === seq);
    if (asked === undefined || reply.kind !== "granted" || reply.seq !== seq) {
      return;
    }

    const added = reply.credit - spent - kept;
    const leased = want.reduce((left, cost) => (cost <= left ? left - cost : left), added);
    const reserved = reply.chargedAt === undefined ? kept + added - leased : kept;
    this.#exchanges = [
      ...this.#exchanges.filter((one) => one.source !== source || one.seq > seq),
      { ...asked, reserved, leased, lastAt: now, isAnswered: true },
    ];
  }

  /** Returns what was held when a command arrived. Leaves out the isolates that have been silent since `since`. */
  getAt(at: number, since: number): Held {
    const recent = this.#exchanges.filter(({ from, lastAt }) => from <= at && lastAt >= since);
    const getMax = (source: string, part: keyof Held): number =>
      Math.max(...recent.filter((one) => one.source === source).map((one) => one[part]));
    const sources = [...new Set(recent.map(({ source }) => source))];
    const total = (part: keyof Held): number =>
      sources.reduce((sum, source) => sum + getMax(source, part), 0);
    return { reserved: total("reserved"), leased: total("leased") };
  }

  /** A reset forgives the reservations, so that the next one does not find them again. */
  forgive(at: number): void {
    this.#exchanges = this.#exchanges.map((one) =>
      one.isAnswered && one.from <= at ? { ...one, reserved: 0 } : one,
    );
  }
}
