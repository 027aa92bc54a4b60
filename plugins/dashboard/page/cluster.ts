/** The dashboard's connection to the local cluster. It does not exist in production. */
import { fetchJson } from "./admin.ts";
import type { ClusterInfo, SendTrafficRequest, SendTrafficResult } from "./cluster-info.ts";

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

  /** Returns the POPs that know about a client's claim, and the owner's count. */
  async fetchClaimState(
    rule: string,
    key: string,
  ): Promise<{ readonly claimedAt: readonly string[]; readonly count: number }> {
    const state = (await fetchJson(`${this.#base}api/state`)) as ClusterState;
    const isClient = (entry: { rule: string; key: string }): boolean =>
      entry.rule === rule && entry.key === key;
    return {
      claimedAt: state.pops
        .filter(({ keys }) => keys.some((entry) => isClient(entry) && entry.claimed))
        .map(({ name }) => name),
      count: state.owners.find(isClient)?.count ?? 0,
    };
  }

  #post(path: string, body: object): Promise<unknown> {
    return fetchJson(`${this.#base}api/${path}`, { method: "POST", body: JSON.stringify(body) });
  }
}

interface ClusterState {
  readonly pops: readonly {
    readonly name: string;
    readonly keys: readonly { readonly rule: string; readonly key: string; readonly claimed: boolean }[];
  }[];
  readonly owners: readonly { readonly rule: string; readonly key: string; readonly count: number }[];
}

/** The cluster that serves this page; `undefined` in production. */
export async function detectCluster(base: string): Promise<Cluster | undefined> {
  const info = (await fetchJson(new URL("cluster.json", document.baseURI).href)) as ClusterInfo | null;
  return info === null ? undefined : new Cluster(info, base);
}
