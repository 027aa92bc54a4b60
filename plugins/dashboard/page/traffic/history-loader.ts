/** Loads the hubs' history when the page opens, and again whenever the stream has missed a part of it. */
import { REGIONS } from "../../../../shared/places/region.ts";
import type { Cell, HistoryView } from "../../../metrics/logic/messages.ts";
import { createCachedHistory, mergeHistory } from "../clients/denial-history.ts";
import type { State } from "../stream/state.ts";
import { Series } from "./series.ts";
import type { Span } from "./traffic.ts";

const MINUTE_MS = 60_000;
/**
 * The initial retry delay. A restarting hub needs a moment, and the delay doubles for a hub that stays
 * unreachable.
 */
const RETRY_MS = 4_000;
/** Holding an arrow key passes over many bars. Only the bar where it stops is loaded. */
const DEBOUNCE_MS = 200;

export interface HistoryLoaderOptions {
  readonly state: State;
  /** Queries the hubs. Returns their replies by region. */
  query<T>(params: string): Promise<Readonly<Record<string, T>>>;
  /** The Worker's clock. */
  now(): number;
  onUpdate(): void;
  /** Replaces the browser's timer. */
  readonly setTimeout?: (run: () => void, ms: number) => void;
}

export class HistoryLoader {
  readonly #options: HistoryLoaderOptions;
  /** The decisions in the minutes and hours that have been viewed. */
  readonly #cellsByTime = new Map<number, readonly Cell[]>();
  /** The times whose span was not over when it was loaded, or could not be loaded. */
  readonly #incompleteTimes = new Set<number>();
  #requestedTime: number | undefined;
  #isReady = false;
  #ruleFilter: string | undefined;
  /**
   * The time from which history may be incomplete, and the time of the next request, by the Worker's clock.
   */
  #from = 0;
  #nextAt = 0;
  #retryMs = RETRY_MS;
  /** The number of the stream's gaps before the last complete load; `undefined` if a load is needed anyway. */
  #coveredGaps: number | undefined;

  constructor(options: HistoryLoaderOptions) {
    this.#options = options;
  }

  /** True once the hubs have replied. */
  get isReady(): boolean {
    return this.#isReady;
  }

  /** Selects a rule, or all rules. The denial periods of all rules are retained. */
  setRuleFilter(ruleFilter: string | undefined): void {
    const { state, now } = this.#options;
    this.#ruleFilter = ruleFilter;
    state.series = new Series(
      (version) => ruleFilter === undefined || state.rules.get(version)?.name === ruleFilter,
    );
    this.#from = 0;
    this.#coveredGaps = undefined;
    // The Worker's time is unknown before the first message.
    if (this.#nextAt === 0) {
      return;
    }
    this.#nextAt = now();
    this.refreshIfDue();
  }

  /** Called for each message from the Worker. Loads new history at most once a minute. */
  refreshIfDue(): void {
    const now = this.#options.now();
    if (now < this.#nextAt) {
      return;
    }
    this.#nextAt = now + MINUTE_MS;
    for (const time of this.#incompleteTimes) {
      this.#cellsByTime.delete(time);
    }
    this.#incompleteTimes.clear();

    const { traffic, periods } = this.#options.state.gaps;
    const gaps = traffic + periods;
    if (gaps !== this.#coveredGaps) {
      void this.#refresh(gaps, now);
    }
  }

  async #refresh(gaps: number, now: number): Promise<void> {
    const [ruleFilter, from] = [this.#ruleFilter, this.#from];
    const isComplete = await this.#loadHistory(from, now).catch(() => false);
    // If another rule was selected meanwhile, its history is loaded separately.
    if (ruleFilter === this.#ruleFilter && isComplete) {
      // The last minutes may have been incomplete, so load them again next time.
      this.#from = now - 2 * MINUTE_MS;
      this.#coveredGaps = gaps;
      this.#retryMs = RETRY_MS;
    } else if (ruleFilter === this.#ruleFilter) {
      this.#nextAt = now + this.#retryMs;
      this.#retryMs = Math.min(MINUTE_MS, 2 * this.#retryMs);
    }
    this.#options.onUpdate();
  }

  /** Returns true if all hubs have replied. */
  async #loadHistory(from: number, now: number): Promise<boolean> {
    const { state, query } = this.#options;
    const byRegion = await query<HistoryView>(`from=${Math.floor(from)}`);
    for (const [region, view] of Object.entries(byRegion)) {
      const history = state.memory.get(region) ?? createCachedHistory();
      state.memory.set(region, history);
      mergeHistory(history, view);
    }
    this.#isReady = true;
    if (from === 0) {
      await this.#backfillChart(now);
    }
    return REGIONS.every((region) => byRegion[region] !== undefined);
  }

  /** Fills the chart with the minutes before the page was opened. */
  async #backfillChart(now: number): Promise<void> {
    const minute = Math.floor(now / MINUTE_MS) * MINUTE_MS;
    for (const at of [minute, minute - MINUTE_MS, minute - 2 * MINUTE_MS]) {
      const cells = await this.#fetchCells(at);
      const sums = [2, 3, 4, 5, 6].map((column) =>
        this.#filterCells(cells).reduce((sum, cell) => sum + Number(cell[column]), 0),
      );
      this.#options.state.series.backfill(at, Math.min(now, at + MINUTE_MS), sums);
    }
  }

  async #fetchCells(at: number): Promise<readonly Cell[]> {
    return Object.values(await this.#options.query<readonly Cell[]>(`at=${at}`)).flat();
  }

  /**
   * Returns the decisions in a minute or an hour, and loads them if necessary. The
   * result is empty while they are loading.
   */
  getCellsAt({ at: time, lengthMs }: Span): readonly Cell[] {
    const known = this.#cellsByTime.get(time);
    if (known === undefined && this.#requestedTime !== time) {
      this.#requestedTime = time;
      (this.#options.setTimeout ?? setTimeout)(
        () => void this.#loadCells(time, time + lengthMs),
        DEBOUNCE_MS,
      );
    }
    return this.#filterCells(known ?? []);
  }

  #filterCells(cells: readonly Cell[]): readonly Cell[] {
    return this.#ruleFilter === undefined ? cells : cells.filter(([, rule]) => rule === this.#ruleFilter);
  }

  async #loadCells(time: number, end: number): Promise<void> {
    if (this.#requestedTime !== time) {
      return;
    }

    const isOver = this.#options.now() > end;
    const byRegion = await this.#options.query<readonly Cell[]>(`at=${time}`).catch(() => ({}));
    if (this.#requestedTime === time) {
      this.#requestedTime = undefined;
    }

    this.#cellsByTime.set(time, Object.values<readonly Cell[]>(byRegion).flat());
    if (!isOver || !REGIONS.every((region) => region in byRegion)) {
      this.#incompleteTimes.add(time);
    }
    this.#options.onUpdate();
  }
}
