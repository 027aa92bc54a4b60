/** The dashboard's connection to the local cluster. It does not exist in production. */
import { fetchJson } from "../admin.ts";
import type { ClusterInfo, SendTrafficRequest, SendTrafficResult, StoredUsage } from "./cluster-info.ts";

export class Cluster {
  readonly info: ClusterInfo;
  readonly #base: string;

  constructor(info: ClusterInfo, base: string) {
    this.info = info;
    this.#base = base;
  }

  async send(send: SendTrafficRequest): Promise<SendTrafficResult> {
    return (await this.#post("send", send)) as SendTrafficResult;
  }

  async fault(fault: object): Promise<void> {
    await this.#post("fault", fault);
  }

  /**
   * Sends each POP a request that no rule covers, so that its isolate connects to its hub and receives
   * announcements.
   */
  async wake(): Promise<void> {
    await this.#post("heartbeat", {});
  }

  /** Reads a client's state from the memory of each POP, and from its owner. */
  async fetchClientState(rule: string, key: string): Promise<ClusterClientState> {
    const { pops, owners } = (await fetchJson(`${this.#base}api/state`)) as ClusterState;
    const isClient = (entry: { rule: string; key: string }): boolean =>
      entry.rule === rule && entry.key === key;
    const findPops = (test: (entry: PopEntry) => boolean): readonly string[] =>
      pops.filter(({ keys }) => keys.some((entry) => isClient(entry) && test(entry))).map(({ name }) => name);
    const owner = owners.find(isClient);
    return {
      claimedAt: findPops(({ claimed }) => claimed),
      blockedAt: findPops(({ blockedUntil }) => blockedUntil !== null),
      owner: owner?.claimedBy || undefined,
      count: owner?.count ?? 0,
    };
  }

  async fetchStoredUsage(rule: string): Promise<StoredUsage> {
    return (await fetchJson(`${this.#base}api/collectors?${new URLSearchParams({ rule })}`)) as StoredUsage;
  }

  #post(path: string, body: object): Promise<unknown> {
    return fetchJson(`${this.#base}api/${path}`, { method: "POST", body: JSON.stringify(body) });
  }
}

export interface ClusterClientState {
  /** The POPs that know about the client's claim. */
  readonly claimedAt: readonly string[];
  /** The POPs that know that the client is over its limit. */
  readonly blockedAt: readonly string[];
  /** The POP that claimed the client. */
  readonly owner: string | undefined;
  /** The owner's counter. */
  readonly count: number;
}

interface PopEntry {
  readonly rule: string;
  readonly key: string;
  readonly claimed: boolean;
  readonly blockedUntil: number | null;
}

interface ClusterState {
  readonly pops: readonly { readonly name: string; readonly keys: readonly PopEntry[] }[];
  readonly owners: readonly {
    readonly rule: string;
    readonly key: string;
    readonly count: number;
    readonly claimedBy: string;
  }[];
}

/** The cluster that serves this page; `undefined` in production. */
export async function detectCluster(base: string): Promise<Cluster | undefined> {
  const info = (await fetchJson(new URL("cluster.json", document.baseURI).href)) as ClusterInfo | null;
  return info === null ? undefined : new Cluster(info, base);
}
