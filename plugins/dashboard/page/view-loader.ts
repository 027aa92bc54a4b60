/**
 * Loads the data of a view that the stream does not carry. It loads again only after the stream has shown a change, and
 * within a budget, because an open view must not use up the Free plan's allowances. Pure.
 */
import { getErrorMessage } from "./format.ts";

/** Automatic loads read about this many rows per second, which is a tenth of the Free plan's allowance. */
const ROWS_PER_SECOND = 6;

/** Even a small load makes requests, so it uses this much of the budget. */
const LOAD_COST_MIN_MS = 60_000;

/** After a time without changes, this much of the budget is available at once. */
const BURST_MS = 1_800_000;

/** The shortest time between two automatic loads. It doubles after each failure. */
const PAUSE_MS = 2_000;
const PAUSE_MAX_MS = 600_000;

/** Calls a `GET` route of the API. Rejects with the message of an error response. */
export type GetRoute = (route: string) => Promise<Response>;

export interface ViewSource<Data> {
  load(): Promise<Data>;
  /** Estimates how many rows the Durable Objects have read for a load. */
  countRows(data: Data): number;
  /** Returns a value that changes when the stream shows that the data may have changed. */
  getVersion(): string;
  /** How long a change may take to reach the data. */
  readonly lagMs?: number;
  /** How much later the rest of a large change may arrive. The data is then loaded a second time. */
  readonly settleMs?: number;
}

export class ViewLoader<Data> {
  /** The result of the last successful load. */
  data: Data | undefined;
  loadedAt = 0;
  /** Set if the last load has failed. */
  error: string | undefined;
  isLoading = false;
  readonly #source: ViewSource<Data>;
  readonly #now: () => number;
  readonly #onUpdate: () => void;
  #version: string | undefined;
  /** When the latest known change reaches the data. */
  #changeArrivesAt = 0;
  /** The time from which a load would find something new. */
  #dueAt = 0;
  #pausedUntil = 0;
  #pauseMs = PAUSE_MS;
  /** When the loads so far are paid for. */
  #paidAt = 0;
  #isRequested = false;

  /** @param now returns Unix time in milliseconds */
  constructor(source: ViewSource<Data>, now: () => number, onUpdate: () => void) {
    this.#source = source;
    this.#now = now;
    this.#onUpdate = onUpdate;
  }

  /** Loads the data if that is due. Call it about once a second, while the view is visible. */
  poll(): void {
    const now = this.#now();
    this.#noteChange(now);

    const isAffordable = now >= this.#pausedUntil && now >= this.#paidAt - BURST_MS;
    if (!this.isLoading && now >= this.#dueAt && isAffordable) {
      void this.#load();
    }
  }

  /** Loads the data for the operator, whatever the budget. Loads never overlap. */
  refresh(): void {
    this.#isRequested = true;
    if (!this.isLoading) {
      void this.#load();
    }
  }

  /** Loads the data for an export, and shows it too, so that the view does not differ from the file. */
  async loadNow(): Promise<Data> {
    const startedAt = this.#now();
    const data = await this.#source.load();
    this.#show(data, startedAt);
    this.#onUpdate();
    return data;
  }

  #show(data: Data, loadedAt: number): void {
    [this.data, this.loadedAt, this.error] = [data, loadedAt, undefined];
  }

  #noteChange(now: number): void {
    const version = this.#source.getVersion();
    if (version !== this.#version) {
      this.#version = version;
      const { lagMs = 0, settleMs = 0 } = this.#source;
      this.#changeArrivesAt = now + lagMs + settleMs;
      this.#dueAt = Math.min(this.#dueAt, now + lagMs);
    }
  }

  async #load(): Promise<void> {
    const startedAt = this.#now();
    this.#noteChange(startedAt);
    this.#dueAt = this.#changeArrivesAt > startedAt ? this.#changeArrivesAt : Infinity;
    this.#isRequested = false;
    this.isLoading = true;

    try {
      const data = await this.#source.load();
      const costMs = Math.max(LOAD_COST_MIN_MS, (1_000 * this.#source.countRows(data)) / ROWS_PER_SECOND);
      this.#show(data, startedAt);
      this.#paidAt = Math.max(this.#paidAt, startedAt) + costMs;
      this.#pauseMs = PAUSE_MS;
    } catch (error) {
      this.error = getErrorMessage(error);
      this.#dueAt = 0;
      this.#pauseMs = Math.min(PAUSE_MAX_MS, 2 * this.#pauseMs);
    }

    this.#pausedUntil = this.#now() + this.#pauseMs;
    this.isLoading = false;
    if (this.#isRequested) {
      void this.#load();
    }
    this.#onUpdate();
  }
}
