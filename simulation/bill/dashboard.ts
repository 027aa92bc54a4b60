/**
 * An open dashboard in virtual time, showing the overview. It has the page's real state and loaders, and calls them as
 * `plugins/dashboard/page/store.ts` does, so it sends the same requests as a browser.
 */
import { EventStreamReader } from "../../plugins/dashboard/page/stream/event-stream.ts";
import { createState, type State } from "../../plugins/dashboard/page/stream/state.ts";
import { applyMessage } from "../../plugins/dashboard/page/stream/state-updates.ts";
import {
  HistoryLoader,
  type HistoryLoaderOptions,
} from "../../plugins/dashboard/page/traffic/history-loader.ts";
import { RuleTraffic } from "../../plugins/dashboard/page/traffic/rule-traffic.ts";
import type { LiveMessage } from "../../shared/protocol/dashboard-stream.ts";

export class VirtualDashboard {
  readonly state: State = createState();
  readonly ruleTraffic: RuleTraffic;
  /** The number of requests for the history. */
  queries = 0;
  readonly #history: HistoryLoader;
  readonly #get: (route: string) => Promise<Response>;

  /** @param get sends an authorized request to a route of the HTTP API, such as `live` */
  constructor(get: (route: string) => Promise<Response>, now: () => number) {
    this.#get = get;
    const options: HistoryLoaderOptions = {
      state: this.state,
      query: (params) => this.#query(params),
      now,
      onUpdate: () => undefined,
    };
    this.#history = new HistoryLoader(options);
    this.ruleTraffic = new RuleTraffic(options);
  }

  /** Reads one stream until it ends or fails. */
  async readStream(): Promise<void> {
    const response = await this.#get("live");
    if (!response.ok || response.body === null) {
      throw new Error(`The stream has the status ${response.status}`);
    }

    const reader = response.body.getReader();
    const read = () => reader.read().catch(() => undefined);
    const events = new EventStreamReader();
    const decoder = new TextDecoder();
    for (let next = await read(); next?.done === false; next = await read()) {
      for (const data of events.read(decoder.decode(next.value))) {
        this.#onMessage(JSON.parse(data));
      }
    }
  }

  #onMessage(message: LiveMessage): void {
    applyMessage(this.state, message);
    this.ruleTraffic.onMessage(message);
    this.#history.refreshIfDue();
    if (this.#history.isReady) {
      this.ruleTraffic.refreshIfDue(this.state.deployed.map(({ name }) => name));
    }
  }

  async #query<T>(params: string): Promise<Readonly<Record<string, T>>> {
    this.queries += 1;
    const response = await this.#get(`history?${params}`);
    const { regions } = (await response.json()) as { regions: Record<string, T> };
    return regions;
  }
}
