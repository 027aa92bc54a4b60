/**
 * Measures block skew: the time until a block is enforced everywhere.
 *
 * A block starts when an owner first rejects a request because the client is over its limit or banned. An isolate
 * enforces it, without I/O, once it has received a reply or an announcement of that version or a newer one. Only the
 * isolates that get a request of the client in that window count, and the slowest of them determines the skew. No new
 * block starts while one lasts.
 */
import type { Announcement, LeaseReply, LeaseRequest, LimitStatus } from "../../shared/protocol/messages.ts";
import type { KeyHash } from "../../shared/protocol/policy.ts";
import type { Isolate } from "./isolate.ts";
import { Observer } from "./observer.ts";
import type { Owner } from "./owner.ts";
import { getPercentiles, type Percentiles } from "./percentiles.ts";
import type { World } from "./world.ts";

/** One client under one rule. */
export interface TrackedClient {
  /** Return the index of the window that contains a time, and the end of a window. */
  windowAt(time: number): number;
  windowEnd(window: number): number;
  /** Returns the isolates that got a request of the client in that window, which must be the newest. */
  seenIn(window: number): ReadonlySet<Isolate>;
}

interface Block {
  readonly since: number;
  readonly window: number;
  readonly status: Pick<LimitStatus, "epoch" | "version">;
  /** The end according to the owner's latest reply. */
  endsAt: number;
  readonly ownerPlace: number;
  /** Messages that arrive after this time are ignored. */
  readonly until: number;
  readonly seenBy: ReadonlySet<Isolate>;
  readonly received: Map<Isolate, { readonly at: number; readonly isAnnounced: boolean }>;
}

export interface SkewFigures {
  /** The number of blocks that reached at least one isolate. */
  readonly blocks: number;
  /** The time from the owner's rejection to the last isolate, in ms. */
  readonly skew: Percentiles;
  /** The network latency from the owner through the hub to that isolate, without any batching delay. */
  readonly overHub: Percentiles;
  /** The number of isolates that a block never reached, summed over all blocks. */
  readonly missed: number;
  /** The number of blocks that arrived faster than the network allows. It must be 0. */
  readonly tooSoon: number;
}

/** An isolate has missed a block if it has not received it this long after the window's end. */
export const RECEIVE_TIMEOUT_MS = 5_000;
/** The rounding error of a sum of latencies. */
const ROUNDING_MS = 1e-3;

export class BlockSkew extends Observer {
  readonly #world: World;
  readonly #find: (key: KeyHash) => TrackedClient | undefined;
  /** The latest block of each client. */
  readonly #blocks = new Map<TrackedClient, Block>();
  readonly #open = new Set<Block>();
  readonly #skews: number[] = [];
  readonly #overHubs: number[] = [];
  #missed = 0;
  #tooSoon = 0;

  constructor(world: World, find: (key: KeyHash) => TrackedClient | undefined) {
    super();
    this.#world = world;
    this.#find = find;
  }

  override onReplySent(
    { place }: Pick<Owner, "place">,
    { key }: Pick<LeaseRequest, "key">,
    reply: LeaseReply,
  ): void {
    const client = this.#find(key);
    if (client === undefined || reply.kind !== "granted") {
      return;
    }
    if (!isBlock(reply) || !reply.retryMs.some((ms) => ms > 0)) {
      return;
    }
    const { now } = this.#world.scheduler;
    for (const block of this.#open) {
      if (now > block.until) {
        this.#close(block);
      }
    }
    const endsAt = now + Math.max(reply.fullMs ?? 0, reply.barredMs ?? 0);
    const window = client.windowAt(now);
    const last = this.#blocks.get(client);
    const goesOn = last !== undefined && last.endsAt > now;
    if (goesOn) {
      last.endsAt = Math.max(last.endsAt, endsAt);
    }
    if (goesOn || last?.window === window) {
      return;
    }
    if (last !== undefined) {
      this.#close(last);
    }
    const block: Block = {
      since: now,
      window,
      status: reply,
      endsAt,
      ownerPlace: place,
      until: client.windowEnd(window) + RECEIVE_TIMEOUT_MS,
      seenBy: client.seenIn(window),
      received: new Map(),
    };
    this.#blocks.set(client, block);
    this.#open.add(block);
  }

  override onReplyReceived(isolate: Isolate, { key }: Pick<LeaseRequest, "key">, reply: LeaseReply): void {
    if (reply.kind === "granted") {
      this.#recordReceipt(isolate, key, reply, false);
    }
  }

  override onAnnouncementReceived(isolate: Isolate, announcement: Announcement): void {
    this.#recordReceipt(isolate, announcement.key, announcement, true);
  }

  #recordReceipt(isolate: Isolate, key: KeyHash, notice: LimitStatus, isAnnounced: boolean): void {
    const client = isBlock(notice) ? this.#find(key) : undefined;
    const block = client && this.#blocks.get(client);
    const { now: at } = this.#world.scheduler;
    if (block === undefined || at > block.until || block.received.has(isolate)) {
      return;
    }
    const { epoch, version } = block.status;
    const isOlder = notice.epoch < epoch || (notice.epoch === epoch && notice.version < version);
    if (!isOlder) {
      block.received.set(isolate, { at, isAnnounced });
    }
  }

  #close(block: Block): void {
    if (!this.#open.delete(block)) {
      return;
    }
    const { since, ownerPlace: from, received } = block;
    const getReceived = [...block.seenBy].flatMap((isolate) => {
      const one = received.get(isolate);
      return one === undefined ? [] : { ...one, place: isolate.place };
    });
    const [first] = getReceived;
    if (first === undefined) {
      return;
    }
    const last = getReceived.reduce((one, other) => (other.at > one.at ? other : one), first);
    const straightMs = Math.max(...getReceived.map(({ place }) => this.#world.oneWayMs(from, place)));
    const overHubMs = this.#overHubMs(from, last.place);
    const leastMs = last.isAnnounced ? Math.max(straightMs, overHubMs) : straightMs;
    this.#skews.push(last.at - since);
    this.#overHubs.push(overHubMs);
    this.#missed += block.seenBy.size - getReceived.length;
    if (last.at - since < leastMs - ROUNDING_MS) {
      this.#tooSoon += 1;
    }
  }

  #overHubMs(from: number, to: number): number {
    const region = this.#world.places[to]?.region;
    if (region === undefined) {
      throw new RangeError(`there is no place ${to}`);
    }
    return this.#world.hubDistance(from, region) + this.#world.hubDistance(to, region);
  }

  figures(): SkewFigures {
    for (const block of this.#open) {
      this.#close(block);
    }
    return {
      blocks: this.#skews.length,
      skew: getPercentiles(this.#skews),
      overHub: getPercentiles(this.#overHubs),
      missed: this.#missed,
      tooSoon: this.#tooSoon,
    };
  }
}

const isBlock = ({ fullMs, barredMs }: LimitStatus): boolean =>
  fullMs !== undefined || barredMs !== undefined;
