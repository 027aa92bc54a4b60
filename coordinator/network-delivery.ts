/** Delivers the changes of a hub's banned networks to its isolates and to the other hubs. */
import { getHub } from "../platform/hub.ts";
import { withTimeout } from "../platform/timer.ts";
import { REGIONS } from "../shared/places/region.ts";
import type {
  NetworkBan,
  NetworkChange,
  NetworkCommand,
  NetworkList,
  NetworkReply,
  NetworkResult,
} from "../shared/protocol/network-bans.ts";
import { getRedeliveryDelay } from "../shared/retry-policy.ts";
import { after, type EpochMs, epochMs } from "../shared/time.ts";
import type { NetworkStore } from "./network-store.ts";
import type { HubHost } from "./plugin.ts";
import { sendFrames } from "./sockets.ts";

/** Leaves time to reply before the caller's own timeout. */
const PEER_TIMEOUT_MS = 3_000;

/** The WebSocket tags for the two formats of a `NetworkList`. */
const TABLES_TAG = "network-tables";
const TEXT_TAG = "network-text";

/** Returns the tag of a connecting isolate. One of version 0.3.0 knows no networks, and gets none. */
export const getNetworkTags = (query: URLSearchParams): readonly string[] =>
  query.has("networks") ? [query.has("tables") ? TABLES_TAG : TEXT_TAG] : [];

export class NetworkDelivery {
  readonly #host: HubHost;
  readonly #store: NetworkStore;
  readonly #onStored: (now: EpochMs) => void;

  constructor(host: HubHost, store: NetworkStore, onStored: (now: EpochMs) => void) {
    this.#host = host;
    this.#store = store;
    this.#onStored = onStored;
  }

  /** Returns the list for a connecting isolate, unless the isolate already has it. */
  getMissedList(query: URLSearchParams, now: EpochMs): NetworkList | undefined {
    const [tag] = getNetworkTags(query);
    return tag && query.get("networks") !== this.#store.getList(now).id ? this.#getList(tag, now) : undefined;
  }

  #getList(tag: string, now: EpochMs): NetworkList {
    return tag === TABLES_TAG ? this.#store.getList(now) : this.#store.getTextList(now);
  }

  async execute(commands: readonly NetworkCommand[], callId: string): Promise<NetworkReply> {
    const now = epochMs(Date.now());
    const { id } = this.#store.getList(now);
    const results = this.#store.execute(commands, callId, now);
    const changed = results.flatMap(({ ban }, index) => (ban && commands[index]?.kind !== "read" ? ban : []));
    if (changed.length > 0) this.#commit(id, now);
    return { results, free: this.#store.countFree(now), missed: await this.#sendToHubs(changed) };
  }

  /** Receives copies from another hub, or the changes of a Worker of version 0.4.0. Only the latter have results. */
  async receive(changes: readonly NetworkChange[]): Promise<readonly NetworkResult[]> {
    const now = epochMs(Date.now());
    const { id } = this.#store.getList(now);
    const commands: NetworkCommand[] = [];
    for (const change of changes)
      if (change.revision !== undefined) this.#store.addCopy(change as NetworkBan, now);
      else
        commands.push({ ...change, kind: change.until > 0 ? "ban" : change.keepsLonger ? "read" : "lift" });
    this.#commit(id, now);
    return (await this.execute(commands, crypto.randomUUID())).results;
  }

  /** Repeats the changes that a hub has missed. */
  async redeliver(): Promise<void> {
    await this.#sendToHubs(this.#store.listUnsent());
  }

  /** Stores the bans, and sends the list to the isolates if it has changed. */
  #commit(previousId: string, now: EpochMs): void {
    const { ctx, feed } = this.#host;
    if (this.#store.save(now)) this.#onStored(now);
    if (this.#store.getList(now).id === previousId) return;
    this.#host.notifyChange();
    for (const tag of [TABLES_TAG, TEXT_TAG]) {
      const sockets = ctx.getWebSockets(tag);
      if (sockets.length > 0)
        sendFrames(sockets, [{ ...feed.emptyFrame, networks: this.#getList(tag, now) }]);
    }
  }

  /**
   * Returns the regions that have missed the bans. The repeat goes to all hubs, because one that missed an unban may
   * meanwhile have spread the ban again.
   */
  async #sendToHubs(bans: readonly NetworkBan[]): Promise<readonly string[]> {
    if (bans.length === 0) return [];
    const { env, alarm } = this.#host;
    const others = REGIONS.filter((region) => region !== this.#host.region);
    const replies = await Promise.all(
      others.map((region) => {
        const call = async () => getHub(env, region).changeNetworks(bans);
        return withTimeout(call(), PEER_TIMEOUT_MS).catch(() => undefined);
      }),
    );
    const missed = others.filter((_, index) => replies[index] === undefined);
    const now = epochMs(Date.now());
    if (missed.length > 0) {
      const newest = bans.reduce((latest, { revision }) => Math.max(latest, revision), 0);
      await alarm.advanceTo(after(now, getRedeliveryDelay(now - newest)));
    } else {
      this.#store.markSent(bans);
      this.#store.save(now);
    }
    return missed;
  }
}
