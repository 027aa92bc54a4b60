/**
 * Keeps the traffic of each rule up to date. A rule's history is loaded once. After that, one query for the
 * current minute updates all rules, which costs far fewer calls to the hubs than a query for each rule.
 */
import { REGIONS } from "../../../shared/places/region.ts";
import type { Cell, HistoryView } from "../../../shared/protocol/dashboard-stream.ts";
import { createCachedHistory, mergeHistory } from "./denial-history.ts";
import type { HistoryLoaderOptions } from "./history-loader.ts";
import type { CachedHistory } from "./state.ts";
import { floorTime, MINUTE_MS, type RegionTraffic } from "./traffic.ts";

const POLL_MS = 3_000;
/** The history of further rules is loaded only when the dashboard is filtered to one of them. */
export const RULES_LOADED_MAX = 30;

interface RuleHistory {
  readonly regions: Map<string, CachedHistory>;
  /** The start of the first minute that may be incomplete. */
  from: number;
  /** After a failed query: the time of the next one. */
  retryAt: number;
}

export class RuleTraffic {
  readonly #options: HistoryLoaderOptions;
  readonly #rules = new Map<string, RuleHistory>();
  #isPolling = false;
  #polledAt = 0;
  /** The stream's request counter at the last poll. While it does not change, there is nothing to load. */
  #polledCount = -1;

  constructor(options: HistoryLoaderOptions) {
    this.#options = options;
  }

  /** Returns `undefined` until the rule's history is loaded. */
  get(rule: string): readonly RegionTraffic[] | undefined {
    const regions = this.#rules.get(rule)?.regions;
    return regions === undefined || regions.size === 0 ? undefined : [...regions.values()];
  }

  /** Also updates the current minute of the history of all rules, in `state.memory`. */
  refreshIfDue(rules: readonly string[]): void {
    const now = this.#options.now();
    const sinceMs = Math.abs(now - this.#polledAt);
    if (this.#isPolling || sinceMs < POLL_MS) return;
    const count = this.#countRequests();
    const hasNewRule = rules.some((rule) => !this.#rules.has(rule));
    if (count === this.#polledCount && !hasNewRule && sinceMs < MINUTE_MS / 2) return;
    this.#isPolling = true;
    void this.#poll(rules, now)
      .then(
        () => count,
        () => -1,
      )
      .then((polledCount) => {
        [this.#isPolling, this.#polledAt, this.#polledCount] = [false, now, polledCount];
        this.#options.onUpdate();
      });
  }

  #countRequests(): number {
    let count = 0;
    for (const { pops } of this.#options.state.counts.values())
      for (const { rules } of pops) for (const number of Object.values(rules).flat()) count += number;
    return count;
  }

  async #poll(rules: readonly string[], now: number): Promise<void> {
    // Clocks differ slightly, so a minute counts as complete only some seconds after its end.
    const from = floorTime(now - 2 * POLL_MS, MINUTE_MS);
    const recentFrom = floorTime(Math.max(this.#polledAt - 2 * POLL_MS, from - MINUTE_MS), MINUTE_MS);
    for (const rule of rules) {
      const history = this.#rules.get(rule) ?? { regions: new Map(), from: 0, retryAt: 0 };
      this.#rules.set(rule, history);
      if (history.from < recentFrom && history.retryAt <= now) await this.#loadRule(rule, history, from);
    }
    let isComplete = true;
    for (let at = recentFrom; at <= now; at += MINUTE_MS)
      isComplete = (await this.#loadMinute(at)) && isComplete;
    for (const history of this.#rules.values())
      if (isComplete && history.from >= recentFrom) history.from = from;
  }

  async #loadRule(rule: string, history: RuleHistory, completeUntil: number): Promise<void> {
    history.retryAt = this.#options.now() + MINUTE_MS / 2;
    const views = await this.#options.query<HistoryView>(
      `from=${history.from}&rule=${encodeURIComponent(rule)}`,
    );
    for (const [region, view] of Object.entries(views)) {
      // Hubs of older releases ignore the rule.
      if (view.rule !== rule) continue;
      const known = history.regions.get(region) ?? createCachedHistory();
      history.regions.set(region, known);
      mergeHistory(known, { ...view, episodes: [] });
    }
    if (REGIONS.every((region) => region in views))
      Object.assign(history, { from: completeUntil, retryAt: 0 });
    this.#options.onUpdate();
  }

  /** Returns true if all hubs have replied. */
  async #loadMinute(at: number): Promise<boolean> {
    const byRegion = await this.#options.query<readonly Cell[]>(`at=${at}`);
    for (const [region, cells] of Object.entries(byRegion)) {
      if (cells.length === 0) continue;
      this.#options.state.memory.get(region)?.minutes.set(at, sumCells(cells));
      for (const [rule, { regions }] of this.#rules)
        regions.get(region)?.minutes.set(at, sumCells(cells.filter(([, name]) => name === rule)));
    }
    return REGIONS.every((region) => region in byRegion);
  }
}

const sumCells = (cells: readonly Cell[]): readonly [requests: number, denied: number] => [
  cells.reduce((sum, [, , credit, owner, blocked, degraded]) => sum + credit + owner + blocked + degraded, 0),
  cells.reduce((sum, cell) => sum + cell[6], 0),
];
