/** Keeps the traffic of each rule up to date. A rule's history is loaded once, and the stream supplies the later minutes. */
import { REGIONS } from "../../../../shared/places/region.ts";
import type { LiveMessage } from "../../../api/logic/dashboard-stream.ts";
import type { HistoryView } from "../../../metrics/logic/messages.ts";
import { createCachedHistory, mergeHistory } from "../clients/denial-history.ts";
import type { CachedHistory } from "../stream/state.ts";
import type { HistoryLoaderOptions } from "./history-loader.ts";
import { MINUTE_MS, mergeTraffic, type RegionTraffic, selectMinutes } from "./traffic.ts";

/** The history of further rules is loaded only when the dashboard is filtered to one of them. */
export const RULES_LOADED_MAX = 30;

/** The shortest time between two queries for one rule. */
const RELOAD_MS = MINUTE_MS / 2;

class RuleHistory {
  readonly regions = new Map<string, CachedHistory>();
  /** True once a hub has replied. */
  isLoaded = false;
  /** The time from which the next query asks, and the earliest time for that query. */
  from = 0;
  nextAt = 0;
  /** The number of the stream's gaps in the traffic before the last query to which all hubs replied. */
  coveredGaps: number | undefined;

  getRegion(region: string): CachedHistory {
    const history = this.regions.get(region) ?? createCachedHistory();
    this.regions.set(region, history);
    return history;
  }
}

export class RuleTraffic {
  readonly #options: HistoryLoaderOptions;
  readonly #rules = new Map<string, RuleHistory>();
  #isLoading = false;

  constructor(options: HistoryLoaderOptions) {
    this.#options = options;
  }

  /** Returns `undefined` until the rule's history is loaded. */
  get(rule: string): readonly RegionTraffic[] | undefined {
    const history = this.#rules.get(rule);
    return history?.isLoaded ? [...history.regions.values()] : undefined;
  }

  onMessage(message: LiveMessage): void {
    if (message.kind !== "counts") {
      return;
    }
    for (const [rule, history] of this.#rules) {
      mergeTraffic(history.getRegion(message.region).minutes, selectMinutes(message.minutes, rule));
    }
  }

  /** Loads the history of the rules that are new, or for which the stream has missed some minutes. */
  refreshIfDue(rules: readonly string[]): void {
    if (this.#isLoading) {
      return;
    }
    this.#isLoading = true;
    void this.#refresh(rules)
      .catch(() => undefined)
      .then(() => {
        this.#isLoading = false;
      });
  }

  async #refresh(rules: readonly string[]): Promise<void> {
    const { state, now } = this.#options;
    for (const rule of rules) {
      const history = this.#rules.get(rule) ?? new RuleHistory();
      this.#rules.set(rule, history);
      if (history.coveredGaps !== state.gaps.traffic && history.nextAt <= now()) {
        await this.#load(rule, history);
      }
    }
  }

  async #load(rule: string, history: RuleHistory): Promise<void> {
    const { state, query, now, onUpdate } = this.#options;
    const [startedAt, gaps] = [now(), state.gaps.traffic];
    history.nextAt = startedAt + RELOAD_MS;

    const views = await query<HistoryView>(`from=${history.from}&rule=${encodeURIComponent(rule)}`);
    for (const [region, view] of Object.entries(views)) {
      mergeHistory(history.getRegion(region), { ...view, episodes: [] });
      history.isLoaded = true;
    }

    if (REGIONS.every((region) => region in views)) {
      // The last minutes may have been incomplete.
      history.from = Math.floor(startedAt) - 2 * MINUTE_MS;
      history.coveredGaps = gaps;
    }
    onUpdate();
  }
}
