/** Sends the same requests to several servers, checks their responses, and compares their CPU time. */

import { readdir, stat } from "node:fs/promises";
import { join } from "node:path";
import { formatNumber } from "../../cli/terminal/columns.ts";
import { fail } from "../../cli/terminal/run.ts";
import {
  FIRST_SAMPLES_PER_SECOND,
  REPEAT_SAMPLES_PER_SECOND,
  SAMPLES_BURST,
} from "../../shared/isolate/claims/sampler.ts";
import { type Columns, type Context, fixed, NOISE_COLUMNS, range } from "./benchmark.ts";
import { type HttpClient, keepInFlight } from "./http-client.ts";
import { type HttpResponse, toWorkerResponse, type WorkerResponse } from "./http-response.ts";
import { type HypothesisResult, interleave, type Spread, type Summary } from "./interleave.ts";
import type { Scope } from "./scope.ts";
import { createServerVariant, type ServerVariant } from "./server-variant.ts";
import type { Server } from "./servers.ts";
import type { Scenario } from "./throughput-scenarios.ts";

/** The concurrent requests. Like a busy server, workerd then finds several in each turn of its event loop. */
export const CONNECTIONS = 32;
/** A client that is to be banned must be banned after this many requests. */
const REQUESTS_UNTIL_BAN_MAX = 100;
/** The requests in one run. In a short run, the background load changes little before the next server's run. */
export const REQUESTS = 500;
/** Enough runs for the JIT compiler to finish. */
export const WARM_UPS = 100;
/**
 * The runs in one measurement. A full garbage collection occurs every 7,000 to 11,000 requests (see `servers.ts`),
 * which is about ten times in 7 rounds.
 */
export const SLICES = 12;
/** Results are reported for this many requests. */
export const PER_REQUESTS = 100_000;

export interface ServerResult {
  readonly name: string;
  /** The server's CPU seconds for 100,000 requests. `spread` is the range of the rounds. */
  readonly cpuSeconds: number;
  readonly spread: Spread;
  readonly same: Summary;
  readonly requestsPerSecond: number;
}

/** Another server's result. `ratio` is its CPU time divided by Onecount's. */
export type RelativeResult = HypothesisResult & { readonly result: ServerResult };

export const SERVER_COLUMNS: Columns<ServerResult> = {
  "": ({ name }) => name,
  "CPU s": ({ cpuSeconds }) => fixed(cpuSeconds),
  rounds: ({ spread }) => range(spread, fixed),
  ...NOISE_COLUMNS,
  "requests/s": ({ requestsPerSecond }) => formatNumber(Math.round(requestsPerSecond)),
};

/**
 * Keeps this process busy until the work is done. Linux charges a server for waking a local client, which a remote
 * client would not cost. A slower server lets the client sleep more often, and would be penalized twice.
 */
function keepAwake(work: Promise<void>): Promise<void> {
  let immediate = setImmediate(function again(): void {
    immediate = setImmediate(again);
  });
  return work.finally(() => clearImmediate(immediate));
}

/**
 * Responses do not show whether an owner was called, so this counts the owners' databases. One more object may be
 * auditing a sample of clients. Clients below the threshold reach an owner only within the budget for samples.
 */
export async function checkOwners({ text, owners }: Scenario, { folder }: Server): Promise<void> {
  const files = await readdir(join(folder, "storage", "KeyOwner")).catch(() => []);
  const found = files.filter((file) => /^[0-9a-f]{64}\.sqlite$/.test(file)).length;
  const seconds = (Date.now() - (await stat(join(folder, "core.js"))).mtimeMs) / 1_000;
  const samples =
    owners === 0 ? 2 * SAMPLES_BURST + (FIRST_SAMPLES_PER_SECOND + REPEAT_SAMPLES_PER_SECOND) * seconds : 0;
  if (found < owners || found > owners + 1 + samples) {
    fail(`${text}: ${found} clients have an owner instead of ${owners}`);
  }
}

class LoadGenerator {
  readonly #name: string;
  readonly #scenario: Scenario;
  readonly #client: HttpClient;
  readonly #signal: AbortSignal;
  /** The requests sent so far. All servers receive the scenario's clients in the same order. */
  #sent = 0;

  constructor(name: string, scenario: Scenario, { clients }: Pick<Server, "clients">, signal: AbortSignal) {
    this.#name = `${scenario.text}, ${name}`;
    this.#scenario = scenario;
    this.#client = clients[0] as HttpClient;
    this.#signal = signal;
  }

  /** Returns the first response with the expected status. All measured responses must look like it. */
  async sample(): Promise<WorkerResponse> {
    const { status } = this.#scenario;
    let response = await this.#sendNext();
    while (response.status !== status && this.#sent < REQUESTS_UNTIL_BAN_MAX) {
      response = await this.#sendNext();
    }
    if (response.status !== status) {
      fail(`${this.#name}: responded with ${response.status} instead of ${status}`);
    }
    return toWorkerResponse(response);
  }

  /**
   * Fails if a response differs from `expected`, apart from header values. A broken Worker could otherwise look fast.
   */
  load(requests: number, expected: WorkerResponse): Promise<void> {
    this.#signal.throwIfAborted();
    const names = Object.keys(expected.headers).map((name) => `\r\n${name}: `);
    const end = this.#sent + requests;
    const send = async (): Promise<void> => {
      const { status, head, body } = await this.#sendNext();
      if (status !== expected.status) {
        fail(`${this.#name}: responded with ${status} instead of ${expected.status}`);
      }
      // The retry time in a rejection can vary by a millisecond.
      if (body !== expected.body && body.replace(/\d/g, "") !== expected.body.replace(/\d/g, "")) {
        fail(`${this.#name}: responded with ${body} instead of ${expected.body}`);
      }
      const missing = names.find((name) => !head.includes(name));
      if (missing !== undefined) {
        fail(`${this.#name}: responded without ${missing.trim()}`);
      }
    };
    return keepAwake(keepInFlight(CONNECTIONS, () => this.#sent < end, send));
  }

  #sendNext(): Promise<HttpResponse> {
    return this.#client.get(this.#scenario.path, this.#scenario.address(this.#sent++));
  }
}

/** Measures several servers alternately. The first is Onecount's, and the others are compared with it. */
export class Comparison {
  readonly #scope: Scope;
  readonly #variants: ServerVariant[] = [];

  constructor(scope: Scope) {
    this.#scope = scope;
  }

  /** Returns a sample of the server's responses. @param requests the requests in one run */
  async add(name: string, scenario: Scenario, server: Server, requests = REQUESTS): Promise<WorkerResponse> {
    const generator = new LoadGenerator(name, scenario, server, this.#scope.signal);
    const response = await generator.sample();
    this.#variants.push(
      createServerVariant(name, server.pid, requests, () => generator.load(requests, response)),
    );
    return response;
  }

  async measure({
    rounds,
    progress,
  }: Context): Promise<{ onecount: ServerResult; others: readonly RelativeResult[] }> {
    const [first, ...rest] = this.#variants as [ServerVariant, ...ServerVariant[]];
    const expectations = rest.map(({ name }) => ({ faster: first.name, slower: name }));
    const options = { rounds, progress, warmUps: WARM_UPS, slices: SLICES };
    const { figures, hypotheses } = await interleave(this.#variants, expectations, options);
    const seconds = (ns: number): number => (ns * PER_REQUESTS) / 1e9;
    const results = figures.map(({ name, median, spread, same }, at) => ({
      name,
      cpuSeconds: seconds(median),
      spread: { least: seconds(spread.least), most: seconds(spread.most) },
      same,
      requestsPerSecond: (this.#variants[at] as ServerVariant).perSecond(),
    }));
    const others = hypotheses.map((hypothesis, at) => ({
      ...hypothesis,
      result: results[at + 1] as ServerResult,
    }));
    return { onecount: results[0] as ServerResult, others };
  }
}
