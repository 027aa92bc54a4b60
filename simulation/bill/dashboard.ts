/**
 * An open dashboard in virtual time. It has the page's real state and loaders, and calls them as
 * `plugins/dashboard/page/store.ts` and the views do, so it sends the same requests as a browser.
 */

import type { LiveMessage } from "../../plugins/api/logic/dashboard-stream.ts";
import type { StatusResult } from "../../plugins/api/logic/status-query.ts";
import type { LoadedList } from "../../plugins/dashboard/page/bans/ban-list.ts";
import { createListSource } from "../../plugins/dashboard/page/bans/ban-list.ts";
import { buildTableRows } from "../../plugins/dashboard/page/clients/client-table.ts";
import { StatusLoader } from "../../plugins/dashboard/page/clients/status-loader.ts";
import { buildModel } from "../../plugins/dashboard/page/model.ts";
import { EventStreamReader } from "../../plugins/dashboard/page/stream/event-stream.ts";
import { createState, type State } from "../../plugins/dashboard/page/stream/state.ts";
import { applyMessage } from "../../plugins/dashboard/page/stream/state-updates.ts";
import {
  HistoryLoader,
  type HistoryLoaderOptions,
} from "../../plugins/dashboard/page/traffic/history-loader.ts";
import { RuleTraffic } from "../../plugins/dashboard/page/traffic/rule-traffic.ts";
import { floorTime, HOUR_MS } from "../../plugins/dashboard/page/traffic/traffic.ts";
import { createUsageSource, getMonth } from "../../plugins/dashboard/page/traffic/usage-report.ts";
import { ViewLoader, type ViewSource } from "../../plugins/dashboard/page/view-loader.ts";
import { isNetworkHash } from "../../shared/protocol/network-bans.ts";

/** `past` is the overview with a selected bar of its chart, and `panel` is the side panel of a client. */
export const OPEN_VIEWS = ["overview", "past", "clients", "rules", "bans", "usage", "panel"] as const;
export type OpenView = (typeof OPEN_VIEWS)[number];

/** The client in the panel. */
export const SELECTED_CLIENT = { rule: "main", key: "10.255.255.255" };

/** The Bans view shows this many rows of each list. */
const LIST_ROWS_SHOWN = 100;

/**
 * Building the page's model for 2,000 bans in each of a day's 86,400 seconds takes minutes. Once the page's data has not
 * changed for this long, only an expiry can make a status due, so the model is built this rarely. That delays such a read,
 * and omits none.
 */
const UNCHANGED_MS = 10_000;

/** Sends an authorized request to a route of the HTTP API, such as `live`. With a body, it is a `POST`. */
type CallApi = (route: string, body?: object) => Promise<Response>;

export class VirtualDashboard {
  readonly state: State = createState();
  readonly ruleTraffic: RuleTraffic;
  /** The number of requests for the history. */
  queries = 0;
  /** The loaders of the open view. */
  readonly loaders: readonly ViewLoader<unknown>[];
  readonly #history: HistoryLoader;
  readonly #statuses: StatusLoader;
  readonly #now: () => number;
  readonly #get: CallApi;
  readonly #view: OpenView;
  readonly #openedAt: number;
  #changedAt = 0;
  #modelBuiltAt = 0;

  constructor(get: CallApi, now: () => number, view: OpenView = "overview") {
    this.#get = get;
    this.#view = view;
    this.#openedAt = now();
    const options: HistoryLoaderOptions = {
      state: this.state,
      query: (params) => this.#query(params),
      now,
      onUpdate: () => {
        this.#changedAt = now();
      },
      setTimeout: (run) => run(),
    };
    this.#history = new HistoryLoader(options);
    this.ruleTraffic = new RuleTraffic(options);
    this.#now = now;
    this.#statuses = new StatusLoader({
      ...options,
      query: async (request) => (await (await get("status", request)).json()) as StatusResult,
    });
    this.loaders = this.#listSources().map((source) => new ViewLoader(source, now, options.onUpdate));
  }

  #listSources(): readonly ViewSource<unknown>[] {
    const get = async (route: string): Promise<Response> => {
      const response = await this.#get(route);
      if (!response.ok) {
        throw new Error(`${route} has the status ${response.status}`);
      }
      return response;
    };

    switch (this.#view) {
      case "bans":
        return (["blocks", "overrides"] as const).map((name) =>
          createListSource(this.state, get, name, undefined),
        );
      case "usage":
        return [createUsageSource(this.state, get, { rule: "customers", ...getMonth(this.#openedAt, 0) })];
      default:
        return [];
    }
  }

  /** Does what the open view does when it is rendered, which the page does every second. */
  render(): void {
    for (const loader of this.loaders) {
      loader.poll();
    }
    if (this.#view === "past") {
      this.#history.getCellsAt({ at: floorTime(this.#openedAt, HOUR_MS) - HOUR_MS, lengthMs: HOUR_MS });
    }

    const now = this.#now();
    if (now - this.#changedAt < UNCHANGED_MS || now - this.#modelBuiltAt >= UNCHANGED_MS) {
      this.#modelBuiltAt = now;
      this.#refreshStatuses();
    }
  }

  #refreshStatuses(): void {
    const model = buildModel(
      this.state,
      { client: undefined, ruleFilter: undefined, past: undefined },
      this.#now(),
    );
    const table =
      this.#view === "clients" || this.#view === "panel"
        ? buildTableRows(this.state, model.shown.lines, model.snapshot)
        : [];
    const lists = this.#view === "bans" ? this.loaders.map(({ data }) => data as LoadedList | undefined) : [];
    const entries = lists.flatMap((list) => list?.rows.slice(0, LIST_ROWS_SHOWN) ?? []);

    const clients = [...table, ...entries].flatMap(({ target }) => ("client" in target ? target.client : []));
    this.#statuses.refresh(
      model,
      clients.filter(({ hash }) => !isNetworkHash(hash ?? "")),
    );
  }

  /** Reads one stream until it ends or fails. */
  async readStream(): Promise<void> {
    const response = await this.#get("live", this.#view === "panel" ? SELECTED_CLIENT : undefined);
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
    if (message.kind !== "beat") {
      this.#changedAt = this.#now();
    }
    applyMessage(this.state, message);
    this.ruleTraffic.onMessage(message);
    this.#history.refreshIfDue();
    const needsTraffic = this.#view === "overview" || this.#view === "past";
    if (needsTraffic && this.#history.isReady) {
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
