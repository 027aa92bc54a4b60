/** Runs scenarios in the local cluster: the deployable Worker and its Durable Objects in workerd, over HTTP. */
import type { Cluster } from "../../loadtest/cluster/cluster.ts";
import { getOwnerState, newAddress, send, until } from "../cluster/client.ts";
import type { OwnerState, PopName, ScenarioDriver, ScenarioFault } from "./runner.ts";

export class ClusterDriver implements ScenarioDriver {
  readonly #cluster: Cluster;
  readonly #rule: string;
  readonly #ip = newAddress();

  /** @param rule the rule's name, which is also its path */
  constructor(cluster: Cluster, rule: string) {
    this.#cluster = cluster;
    this.#rule = rule;
  }

  async request(pop: PopName): Promise<string> {
    const { status, decision } = await send(this.#cluster, pop, `/${this.#rule}`, this.#ip);
    return `${status} ${decision}`;
  }

  owner(): Promise<OwnerState | undefined> {
    return getOwnerState(this.#cluster, this.#ip);
  }

  async knowsOfClaim(pop: PopName): Promise<boolean> {
    const state = (await this.#cluster.state()).pops.find(({ name }) => name === pop);
    return state?.keys.some(({ key, claimed }) => claimed && key === `ip=${this.#ip}`) === true;
  }

  async fault(fault: ScenarioFault): Promise<void> {
    if (!("owner" in fault)) {
      return this.#cluster.fault(fault);
    }
    if (fault.owner !== "killed") {
      throw new Error(`an owner in the cluster cannot be ${fault.owner}`);
    }
    return this.#cluster.fault({ kill: "owner", rule: this.#rule, key: `ip=${this.#ip}` });
  }

  heal(): Promise<void> {
    return this.#cluster.fault({ heal: true });
  }

  async until(what: string, check: () => Promise<boolean>): Promise<void> {
    await until(what, check);
  }
}
