/**
 * The demo that explains the design, with a new client in the local cluster:
 *
 *   1  Requests go to two POPs and stay below the threshold at each, so they are counted locally.
 *   2  The request that reaches the threshold claims the client.
 *   3  From then on all POPs forward to the owner, so the limit and the block apply everywhere.
 *   4  A collector of usage records misses requests, and then fetches them from the other one (`collectors.ts`).
 *
 * Every result that the demo shows is derived from the cluster's responses and state, and none is scripted.
 */

import { pluralize } from "../format.ts";
import { formatList } from "../phrases.ts";
import type { Cluster, ClusterClientState } from "./cluster.ts";
import type { DemoRule } from "./cluster-info.ts";
import { type CollectorStep, compareCollectors, sleep } from "./collectors.ts";

/** The maximum number of checks for whether an announcement has reached all POPs. */
const POLLS_MAX = 60;
const POLL_MS = 250;

export type DemoStep = 1 | 2 | 3;

export interface DemoRequest {
  readonly step: DemoStep;
  readonly pop: string;
  readonly isAllowed: boolean;
  /** The kind of decision in the response's `x-onecount` header. */
  readonly decision: string;
}

export interface DemoOptions {
  readonly cluster: Cluster;
  readonly rule: DemoRule;
  /** `undefined` if no rule of the cluster records usage. */
  readonly usage: CollectorStep | undefined;
  /** The pause after each request, so that the user can follow. */
  readonly pauseMs: number;
  onChange(): void;
}

/** The number of requests that step 1 sends to the first and to the second POP. */
export const getLocalCounts = ({ threshold }: DemoRule): readonly [number, number] => [
  threshold - 1,
  Math.min(threshold - 1, 2),
];

export class Demo {
  readonly requests: DemoRequest[] = [];
  /** The client's IP address. */
  readonly ip: string = createTestIp();
  clientState: ClusterClientState = { claimedAt: [], blockedAt: [], owner: undefined, count: 0 };
  /** The result of each completed step. */
  readonly results: string[] = [];
  readonly #options: DemoOptions;
  readonly #pops: readonly string[];

  constructor(options: DemoOptions) {
    this.#options = options;
    this.#pops = options.cluster.info.pops.map(({ name }) => name);
  }

  get allowed(): number {
    return this.requests.filter(({ isAllowed }) => isAllowed).length;
  }

  /** Runs the next step. Rejects with a message for the user. */
  async runStep(): Promise<void> {
    const { cluster, usage } = this.#options;
    const steps = [
      () => this.#countLocally(),
      () => this.#claim(),
      () => this.#forwardAndBlock(),
      usage && (() => compareCollectors(cluster, usage, this.ip)),
    ];
    const step = steps[this.results.length];
    if (step !== undefined) {
      this.results.push(await step());
    }
  }

  async #countLocally(): Promise<string> {
    const [first = "", second = ""] = this.#pops;
    const [atFirst, atSecond] = getLocalCounts(this.#options.rule);
    await this.#options.cluster.wake();
    await this.#send(1, first);
    for (let index = 1; index <= atFirst; index += 1) {
      if (index <= atSecond) {
        await this.#send(1, second);
      }
      if (index < atFirst) {
        await this.#send(1, first);
      }
    }
    const { owner } = await this.#waitFor(() => true);
    const ownerText =
      owner === undefined ? "No Durable Object counts the client yet." : `${owner} has claimed the client.`;
    return `${this.#count(1, "credit")} of ${pluralize(this.requests.length, "request")} were decided locally. ${ownerText}`;
  }

  async #claim(): Promise<string> {
    await this.#send(2, this.#pops[0] ?? "");
    const { owner, count } = await this.#waitFor(
      (state) => state.count >= this.allowed && state.claimedAt.length === this.#pops.length,
    );
    return `${owner} claimed the client. The owner has counted ${pluralize(count, "request")}, and all ${this.#pops.length} POPs know about the claim.`;
  }

  async #forwardAndBlock(): Promise<string> {
    const { limit } = this.#options.rule;
    const rotation = this.#pops.toReversed();
    for (let index = 0; this.requests.at(-1)?.isAllowed; index += 1) {
      if (index > limit) {
        throw new Error("The client's window has ended. Start the demo again.");
      }
      await this.#send(3, rotation[index % rotation.length] ?? "");
    }
    await this.#waitFor(({ blockedAt }) => blockedAt.length === rotation.length);
    for (const pop of rotation) {
      await this.#send(3, pop);
    }
    const rejecting = this.requests.flatMap(({ pop, decision }) => (decision === "blocked" ? pop : []));
    const local =
      rejecting.length === 0
        ? ""
        : ` ${formatList([...new Set(rejecting)])} then rejected the client locally.`;
    return `${pluralize(this.#count(3, "owner"), "request")} went to the owner, which stopped at ${this.allowed} of ${limit}.${local}`;
  }

  #count(step: DemoStep, decision: string): number {
    return this.requests.filter((request) => request.step === step && request.decision === decision).length;
  }

  async #send(step: DemoStep, pop: string): Promise<void> {
    const { cluster, rule } = this.#options;
    const { admitted, decisions } = await cluster.send({
      pop,
      ip: this.ip,
      path: rule.path,
      method: rule.method,
    });
    const [decision = "unlimited"] = Object.keys(decisions);
    this.requests.push({ step, pop, decision, isAllowed: admitted > 0 });
    this.#options.onChange();
    if (decision === "degraded") {
      throw new Error(`${pop} could not reach the owner. Restore all links, and start the demo again.`);
    }
    await sleep(this.#options.pauseMs);
  }

  async #waitFor(isReached: (state: ClusterClientState) => boolean): Promise<ClusterClientState> {
    const { cluster, rule, onChange } = this.#options;
    for (let poll = 0; poll < POLLS_MAX; poll += 1) {
      // A POP without requests receives no announcements.
      await cluster.wake();
      this.clientState = await cluster.fetchClientState(rule.rule, `ip=${this.ip}`);
      onChange();
      if (isReached(this.clientState)) {
        return this.clientState;
      }
      await sleep(POLL_MS);
    }
    throw new Error(
      "The announcement has not reached every POP. Restore all links, and start the demo again.",
    );
  }
}

/** Returns a random IP address in 198.18.0.0/15, which is reserved for tests (RFC 2544). */
function createTestIp(): string {
  const [a = 0, b = 0, c = 0] = crypto.getRandomValues(new Uint8Array(3));
  return `198.${18 + (a & 1)}.${b}.${c}`;
}
