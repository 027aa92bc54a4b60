/** The alarm of a Durable Object. An object has only one, so its roles and plug-ins share it. */
import { after, type DurationMs, durationMs, type EpochMs, epochMs, later } from "../shared/time.ts";
import { hasDataRows } from "./kv.ts";

/** The interval between two scans for expired data. */
const CLEANUP_INTERVAL: DurationMs = durationMs(86_400_000);

export class Alarm {
  readonly #storage: DurableObjectStorage;
  /** True if `ensure` was called since the object started or the alarm last fired. */
  #isSet = false;
  /** The alarm is known to fire by this time. */
  #firesBy = Number.POSITIVE_INFINITY;
  /** Resolves once the stored rows are known to have an alarm. It is `undefined` while that is in doubt. */
  #restored: Promise<void> | undefined;

  constructor(storage: DurableObjectStorage) {
    this.#storage = storage;
  }

  /** Sets the alarm unless there is one. An earlier alarm does no harm, because it sets the next one itself. */
  async ensure(time: EpochMs): Promise<void> {
    if (this.#isSet) {
      return;
    }
    this.#isSet = true;
    await this.#setUnlessDueBy(time);
  }

  /**
   * Sets the alarm to `time`, unless it fires by then anyway.
   * @param tolerated an alarm that fires by this time stays too, because moving it costs as much as writing a row
   */
  async advanceTo(time: EpochMs, tolerated: EpochMs = time): Promise<void> {
    const deadline = later(time, tolerated);
    if (deadline >= this.#firesBy) {
      return;
    }
    this.#firesBy = deadline;
    await this.#setUnlessDueBy(time, deadline);
  }

  async #setUnlessDueBy(time: EpochMs, deadline: number = Number.POSITIVE_INFINITY): Promise<void> {
    try {
      await this.#restored;
      const current = await this.#storage.getAlarm();
      if (current === null || current > deadline) {
        await this.#storage.setAlarm(time);
      }
    } catch (error) {
      this.#reset();
      throw error;
    }
  }

  /** Schedules the next scan for expired data, unless an alarm is set. */
  scheduleCleanup(now: EpochMs): Promise<void> {
    return this.ensure(after(now, CLEANUP_INTERVAL));
  }

  /**
   * Sets the alarm if the object has rows but no alarm. The runtime drops an alarm that has failed seven times, and
   * the rows would then stay forever. This reads storage only after a start or a failure, and never throws.
   */
  restore(delay: DurationMs = CLEANUP_INTERVAL): void {
    this.#restored ??= this.#setIfDropped(delay).catch(() => this.#reset());
  }

  async #setIfDropped(delay: DurationMs): Promise<void> {
    if (hasDataRows(this.#storage) && (await this.#storage.getAlarm()) === null) {
      await this.#storage.setAlarm(after(epochMs(Date.now()), delay));
    }
  }

  /** Runs the alarm's handler, which must set the next alarm if it needs one. */
  async run(handler: () => Promise<void>): Promise<void> {
    this.#reset();
    this.#restored = Promise.resolve();
    try {
      await handler();
    } catch (error) {
      this.#reset();
      throw error;
    }
  }

  /**
   * Deletes the object's database. Before the compatibility date 2026-02-24, `deleteAll` alone writes the running
   * alarm into a new database, which is billed forever. Both calls start together, so that no write comes between them.
   */
  async deleteWithStorage(): Promise<void> {
    this.#reset();
    await Promise.all([this.#storage.deleteAlarm(), this.#storage.deleteAll()]);
  }

  /** Discards what this instance knows about the stored alarm. */
  #reset(): void {
    this.#restored = undefined;
    this.#isSet = false;
    this.#firesBy = Number.POSITIVE_INFINITY;
  }
}
