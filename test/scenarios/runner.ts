/**
 * Runs a scenario with four POPs, one client and one rule. The local cluster (workerd, over HTTP), the virtual
 * platform and the simulator each have a driver. All must produce the same transcript.
 */
import type { LinkName, NextCall } from "../../loadtest/cluster/fault.ts";

/** The POPs of every scenario. */
export const POPS = ["LHR", "CDG", "CHI", "TYO"] as const;
export type PopName = (typeof POPS)[number];

/** The faults that a scenario can inject. `owner` applies to the client's owner. */
export type ScenarioFault =
  | { readonly cut: LinkName }
  | { readonly next: NextCall; readonly link: LinkName }
  | { readonly skewMs: number; readonly pop: PopName }
  | { readonly owner: "killed" | "evicted" | "duplicated" };

/** The part of an owner's state that scenarios compare. */
export interface OwnerState {
  readonly count: number;
  readonly epoch: number;
  readonly claimedBy: string;
}

/** What an environment must implement to run scenarios. */
export interface ScenarioDriver {
  /** Sends one request, and resolves to its status and decision, such as `200 credit`. */
  request(pop: PopName): Promise<string>;
  /** Returns the state of the client's owner, or `undefined` if there is no owner yet. */
  owner(): Promise<OwnerState | undefined>;
  /** Whether the POP believes that the client is claimed. */
  knowsOfClaim(pop: PopName): Promise<boolean>;
  fault(fault: ScenarioFault): Promise<void>;
  /** Restores all links, and removes all clock skews. */
  heal(): Promise<void>;
  /** Polls until `check` returns true. On a timeout, it rejects with an error that includes `what`. */
  until(what: string, check: () => Promise<boolean>): Promise<void>;
}

/** Runs the steps of a scenario through a driver, and records a transcript. */
export class ScenarioRunner {
  readonly transcript: string[] = [];
  readonly #driver: ScenarioDriver;

  constructor(driver: ScenarioDriver) {
    this.#driver = driver;
  }

  /** Sends sequential requests. */
  async send(pop: PopName, times = 1): Promise<void> {
    const results: string[] = [];
    for (let sent = 0; sent < times; sent += 1) {
      results.push(await this.#driver.request(pop));
    }
    this.#write(`${pop}: ${formatRuns(results)}`);
  }

  /** Sends parallel requests. */
  async burst(pop: PopName, times: number): Promise<void> {
    const results = await Promise.all(Array.from({ length: times }, () => this.#driver.request(pop)));
    this.#write(`${pop} in parallel: ${formatRuns(results.sort())}`);
  }

  /** Sends requests until one has this result. Their number may differ between drivers, so it is not recorded. */
  async sendUntil(pop: PopName, result: string): Promise<void> {
    await this.#driver.until(`${result} at ${pop}`, async () => (await this.#driver.request(pop)) === result);
    this.#write(`${pop}, eventually: ${result}`);
  }

  async waitForClaim(pop: PopName): Promise<void> {
    await this.#driver.until(`${pop} to receive the claim`, () => this.#driver.knowsOfClaim(pop));
    this.#write(`${pop} has received the claim`);
  }

  /** Waits until the owner's counter has this value. */
  async waitForCount(count: number): Promise<void> {
    await this.#driver.until(
      `a count of ${count}`,
      async () => (await this.#driver.owner())?.count === count,
    );
    const owner = await this.#driver.owner();
    this.#write(`owner: count ${owner?.count}, epoch ${owner?.epoch}, claimed by ${owner?.claimedBy}`);
  }

  async recordOwnerPresence(): Promise<void> {
    this.#write((await this.#driver.owner()) === undefined ? "no owner" : "an owner");
  }

  async fault(fault: ScenarioFault): Promise<void> {
    await this.#driver.fault(fault);
    this.#write(`fault: ${Object.values(fault).flat().join(" ")}`);
  }

  async heal(): Promise<void> {
    await this.#driver.heal();
    this.#write("healed");
  }

  #write(line: string): void {
    this.transcript.push(line);
  }
}

/** Groups equal results that follow each other, as in `3 × 200 credit, 200 owner`. */
function formatRuns(results: readonly string[]): string {
  const runs: { readonly result: string; times: number }[] = [];
  for (const result of results) {
    const last = runs.at(-1);
    if (last?.result === result) {
      last.times += 1;
    } else {
      runs.push({ result, times: 1 });
    }
  }
  return runs.map(({ result, times }) => (times === 1 ? result : `${times} × ${result}`)).join(", ");
}
