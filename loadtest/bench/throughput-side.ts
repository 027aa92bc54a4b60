/** One side of a comparison: a server, the requests that it gets, and what is known of its answers. */
import { fail } from "../../package/cli/cli.ts";
import { type Answer, answerOf, type HttpAnswer } from "./http-answer.ts";
import { type HttpClient, inFlight } from "./http-client.ts";
import type { Server } from "./servers.ts";
import type { Scenario } from "./throughput-scenarios.ts";

/** Requests under way at once: the server finds several at each turn, as a busy one does. */
export const CONNECTIONS = 32;
/** By then a client that is to be blocked has to be. */
const UNTIL_BLOCKED_MAX = 100;

export class Side {
  readonly #name: string;
  readonly #scenario: Scenario;
  readonly #client: HttpClient;
  readonly #signal: AbortSignal;
  /** Requests sent so far: all sides go through a scenario's clients in the same order. */
  #sent = 0;

  constructor(name: string, scenario: Scenario, { clients }: Pick<Server, "clients">, signal: AbortSignal) {
    this.#name = `${scenario.text}, ${name}`;
    this.#scenario = scenario;
    this.#client = clients[0] as HttpClient;
    this.#signal = signal;
  }

  /** An answer as all that are measured have to be: the first one, or that to a client who is blocked by then. */
  async sample(): Promise<Answer> {
    const { status } = this.#scenario;
    let answer = await this.#next();
    while (answer.status !== status && this.#sent < UNTIL_BLOCKED_MAX) answer = await this.#next();
    if (answer.status !== status) fail(`${this.#name}: answers ${answer.status} in place of ${status}`);
    return answerOf(answer);
  }

  /** Sends requests. Refuses an answer that is not as `expected`, values of headers aside: a Worker that fails is fast. */
  load(requests: number, expected: Answer): Promise<void> {
    this.#signal.throwIfAborted();
    const names = Object.keys(expected.headers).map((name) => `\r\n${name}: `);
    const end = this.#sent + requests;
    const send = async (): Promise<void> => {
      const { status, head, body } = await this.#next();
      if (status !== expected.status)
        fail(`${this.#name}: answered ${status} in place of ${expected.status}`);
      if (body !== expected.body) fail(`${this.#name}: answered ${body} in place of ${expected.body}`);
      const missing = names.find((name) => !head.includes(name));
      if (missing !== undefined) fail(`${this.#name}: answered without ${missing.trim()}`);
    };
    return inFlight(CONNECTIONS, () => this.#sent < end, send);
  }

  #next(): Promise<HttpAnswer> {
    return this.#client.get(this.#scenario.path, this.#scenario.address(this.#sent++));
  }
}
