/**
 * The dashboard's state outside its components: the connection, the data, and what the operator has selected.
 *
 *    stream ──applyMessage──▶ state ──buildModel──▶ components
 *    hubs' history ─────────────┘                       │
 *    HTTP API ◀── actions.ts ◀──────────────────────────┘
 *
 * If the stream ends, the dashboard keeps showing the last state, shows how old it is, and reconnects.
 */
import type { LiveMessage } from "../../api/logic/dashboard-stream.ts";
import { formatUrlState, parseUrlState, type UrlState, type View } from "./address-bar.ts";
import { type ApiAccess, buildLiveRequest, fetchHistory, fetchStatuses } from "./admin.ts";
import type { Notice } from "./bans/action-notice.ts";
import type { GroupLine } from "./clients/limited-overview.ts";
import type { SelectedClient } from "./clients/selected-client.ts";
import { listHistoryHints, StatusLoader } from "./clients/status-loader.ts";
import type { Cluster } from "./demo/cluster.ts";
import { getErrorMessage } from "./format.ts";
import { buildModel, type Model } from "./model.ts";
import { describeConnection, type StreamHealth } from "./stream/health.ts";
import { createState, type State } from "./stream/state.ts";
import { applyMessage } from "./stream/state-updates.ts";
import { openLiveStream, type StreamStatus } from "./stream/stream.ts";
import { HistoryLoader, type HistoryLoaderOptions } from "./traffic/history-loader.ts";
import { RULES_LOADED_MAX, RuleTraffic } from "./traffic/rule-traffic.ts";
import {
  type Bar,
  buildBars,
  buildLiveBars,
  DAY_MS,
  floorTime,
  HOUR_MS,
  RANGES,
  type RangeName,
  type RegionTraffic,
  type Span,
} from "./traffic/traffic.ts";

/** The minimum interval between two renders for new data. Messages that arrive in between are rendered together. */
const RENDER_EVERY_MS = 400;
const DEFAULT_RANGE: RangeName = "1h";

/** The browser or the server refuses a header with such a character, so the Worker would seem to be unreachable. */
const NOT_IN_HEADERS = /[^\t -~\x80-\xff]/;

/** What the operator has selected. */
export interface UiState {
  readonly view: View;
  readonly range: RangeName;
  /** A time within the selected bar of the chart; `undefined` for the present. */
  readonly at: number | undefined;
  readonly ruleFilter: string | undefined;
  readonly client: SelectedClient | undefined;
  /** What the side panel shows. The demo's map follows the selected client while the panel is closed. */
  readonly panel: "client" | GroupLine | undefined;
  readonly notice: Notice | undefined;
}

export class Store {
  readonly state: State = createState();
  readonly history: HistoryLoader;
  readonly ruleTraffic: RuleTraffic;
  readonly statuses: StatusLoader;
  /** Exists only in the local cluster. */
  readonly cluster: Cluster | undefined;
  /** The number of announcements from the owners at each POP. */
  readonly announcements = new Map<string, number>();
  /** The keys that the operator has typed, by their hashes, or by the names of their site-wide bans. */
  readonly searchedKeys = new Map<string, string>();
  ui: UiState;
  /** The token is kept only here, in the page's memory. */
  access: ApiAccess | undefined;
  isTokenRefused = false;
  /** Why the history could not be loaded. */
  historyError: string | undefined;
  /** The name that the operator entered last. */
  operator = "";
  readonly #base: string;
  readonly #render: (model: Model) => void;
  #stop = (): void => undefined;
  #status: StreamStatus = { kind: "connecting" };
  #lastMessageAt: number | undefined;
  /** The difference between the Worker's clock and the browser's. */
  #clockOffsetMs = 0;
  #renderTimer: ReturnType<typeof setTimeout> | undefined;
  #renderedAt = 0;
  #shownClients: SelectedClient[] = [];

  /** @param base the URL of the API */
  constructor(base: string, cluster: Cluster | undefined, render: (model: Model) => void) {
    [this.#base, this.cluster, this.#render] = [base, cluster, render];
    const options: HistoryLoaderOptions = {
      state: this.state,
      query: (query) => this.#queryHistory(query),
      now: () => this.now,
      onUpdate: () => this.renderSoon(),
    };
    this.history = new HistoryLoader(options);
    this.ruleTraffic = new RuleTraffic(options);
    this.statuses = new StatusLoader({
      ...options,
      query: async (request) => fetchStatuses(this.requireAccess(), request),
    });
    this.ui = this.#fromUrl(parseUrlState(location.hash));
    this.history.setRuleFilter(this.ui.ruleFilter);
  }

  /** The Worker's time, as Unix time in milliseconds. */
  get now(): number {
    return Date.now() + this.#clockOffsetMs;
  }

  get connection(): StreamHealth {
    const idleMs = this.#lastMessageAt === undefined ? undefined : Date.now() - this.#lastMessageAt;
    return describeConnection(this.#status, idleMs, Date.now());
  }

  /** The selected bar of the chart; `undefined` for the present. */
  get past(): Span | undefined {
    const { at, range } = this.ui;
    const { barMs } = RANGES[range];
    return at === undefined ? undefined : { at: floorTime(at, barMs), lengthMs: barMs };
  }

  /** The history of a rule, or of all rules. Returns `undefined` while it is loading. */
  getTraffic(rule: string | undefined): readonly RegionTraffic[] | undefined {
    if (rule !== undefined) {
      return this.ruleTraffic.get(rule);
    }
    return this.history.isReady ? [...this.state.memory.values()] : undefined;
  }

  /** The bars of the selected range and rule. Returns `undefined` while they are loading. */
  getBars(): readonly Bar[] | undefined {
    const { range, ruleFilter } = this.ui;
    if (range === "2m") {
      return this.state.counts.size === 0 ? undefined : buildLiveBars(this.state.series);
    }
    const traffic = this.getTraffic(ruleFilter);
    return traffic && buildBars(traffic, RANGES[range], this.now);
  }

  buildModel(): Model {
    const { client, ruleFilter } = this.ui;
    const { past } = this;
    const bars = past && this.getBars();
    const rejected = bars && (bars.find(({ at }) => at === past?.at)?.rejected ?? 0);
    return buildModel(this.state, { client, ruleFilter, past: past && { ...past, rejected } }, this.now);
  }

  /** Changes the selection, and renders immediately. */
  update(change: Partial<UiState>): void {
    const before = this.ui;
    this.ui = { ...before, ...change };
    const { client, ruleFilter } = this.ui;
    if (ruleFilter !== before.ruleFilter) {
      this.history.setRuleFilter(ruleFilter);
    }
    if (client !== before.client) {
      this.state.client = null;
      this.connect();
    }
    this.#writeUrl();
    this.renderNow();
  }

  /** Opens a client in the side panel. */
  openClient({ rule, key, hash, others }: SelectedClient): void {
    const client = { rule, key, hash, ...(others !== undefined && { others }) };
    this.update({ client, panel: "client", notice: undefined });
  }

  closePanel(): void {
    this.update({ panel: undefined, ...(this.ui.view !== "demo" && { client: undefined }) });
  }

  /** The link to a view. It keeps the selected time and rule. */
  getLink(view: View): string {
    return this.#formatUrl({ ...this.ui, view, panel: undefined });
  }

  /** Applies the URL, after a click on a link or on the browser's back button. */
  readUrl(): void {
    this.update(this.#fromUrl(parseUrlState(location.hash)));
  }

  #fromUrl({ view, range, client, at, only }: UrlState): UiState {
    const isLocal = this.cluster !== undefined;
    const startView =
      isLocal && location.hash === "" ? "demo" : client === undefined ? "overview" : "clients";
    const ageMs = at === undefined ? 0 : this.now - at;
    const fittingRange = ageMs < HOUR_MS ? DEFAULT_RANGE : ageMs < DAY_MS ? "24h" : "7d";
    return {
      view: view === undefined || (view === "demo" && !isLocal) ? startView : view,
      range: range ?? fittingRange,
      at: range === "2m" ? undefined : at,
      ruleFilter: only,
      client,
      panel: client && "client",
      notice: undefined,
    };
  }

  #formatUrl({ view, range, at, client, panel, ruleFilter }: UiState): string {
    return formatUrlState({
      view,
      at,
      only: ruleFilter,
      client: panel === "client" ? client : undefined,
      range: range === DEFAULT_RANGE && at === undefined ? undefined : range,
    });
  }

  /** Updates the URL, so that a shared link shows the same view. */
  #writeUrl(): void {
    const fragment = this.#formatUrl(this.ui);
    if (fragment !== location.hash) {
      history.replaceState(null, "", fragment);
    }
  }

  signIn(token: string): void {
    this.isTokenRefused = NOT_IN_HEADERS.test(token);
    this.access = this.isTokenRefused ? undefined : { base: this.#base, token };
    this.connect();
    this.renderNow();
  }

  /** Returns the API's address and token. Throws after the token was refused. */
  requireAccess(): ApiAccess {
    if (this.access === undefined) {
      throw new Error("The token is missing. Enter it again.");
    }
    return this.access;
  }

  /** Opens the stream, and closes the previous one. */
  connect(): void {
    this.disconnect();
    if (this.access === undefined) {
      return;
    }
    const { client } = this.ui;
    this.#stop = openLiveStream({
      ...buildLiveRequest(this.access, client, client && listHistoryHints(this.state, client, this.now)),
      token: this.access.token,
      onMessage: (message) => this.#onMessage(message),
      onStatus: (status) => {
        this.#status = status;
        if (status.kind === "refused" && this.cluster === undefined) {
          [this.access, this.isTokenRefused] = [undefined, true];
        }
        this.renderSoon();
      },
    });
  }

  disconnect(): void {
    this.#stop();
  }

  #onMessage(message: LiveMessage): void {
    this.#lastMessageAt = Date.now();
    for (const { claimedBy } of applyMessage(this.state, message)) {
      if (claimedBy !== null) {
        this.announcements.set(claimedBy, (this.announcements.get(claimedBy) ?? 0) + 1);
      }
    }
    this.#clockOffsetMs = this.state.now - this.#lastMessageAt;
    const { client } = this.ui;
    // The URL needs the hash of a client that was selected by its key.
    if (message.kind === "client" && client?.hash === null && client.rule === message.rule) {
      this.ui = { ...this.ui, client: { ...client, hash: message.hash } };
      this.#writeUrl();
    }
    this.ruleTraffic.onMessage(message);
    this.history.refreshIfDue();
    this.renderSoon();
  }

  async #queryHistory<T>(query: string): Promise<Readonly<Record<string, T>>> {
    try {
      const regions = await fetchHistory<T>(this.requireAccess(), query);
      this.historyError = undefined;
      return regions;
    } catch (error) {
      this.historyError = getErrorMessage(error);
      throw error;
    }
  }

  /** Called during a render, by each component that shows the status of these clients. */
  showStatuses(clients: readonly SelectedClient[]): void {
    this.#shownClients.push(...clients);
  }

  /** Called once a second. */
  tick(): void {
    const { view, ruleFilter } = this.ui;
    const needsTraffic = view === "overview" || this.past !== undefined;
    if (needsTraffic && this.history.isReady && this.connection.kind === "live") {
      const names = [...new Set(this.state.deployed.map(({ name }) => name))].slice(0, RULES_LOADED_MAX);
      this.ruleTraffic.refreshIfDue(ruleFilter === undefined ? names : [ruleFilter]);
    }
    // Remaining times change even without messages.
    this.renderSoon();
  }

  renderSoon(): void {
    const waitMs = Math.max(0, this.#renderedAt + RENDER_EVERY_MS - performance.now());
    this.#renderTimer ??= setTimeout(() => this.renderNow(), waitMs);
  }

  renderNow(): void {
    clearTimeout(this.#renderTimer);
    this.#renderTimer = undefined;
    this.#shownClients = [];
    const model = this.buildModel();
    this.#render(model);
    if (this.connection.kind === "live" && this.access !== undefined && !document.hidden) {
      this.statuses.refresh(model, this.#shownClients);
    }
    this.#renderedAt = performance.now();
  }
}
