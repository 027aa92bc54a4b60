/**
 * Notices that an itty-router application lacks `finishRateLimit`. A route cannot see its router's stages, so the
 * only evidence is that the stage never runs.
 */
import { between, type DurationMs, durationMs, type EpochMs } from "../../../shared/time.ts";

/** Fewer requests may all have been cancelled, and within less time they may all still be running. */
export const UNFINISHED_MIN = 5;
export const UNFINISHED_FOR: DurationMs = durationMs(60_000);

export class FinishStageCheck {
  #isPresent = false;
  #requests = 0;
  #firstAt: EpochMs | undefined;

  /** Call this when the stage runs, or is added to a router. */
  onStageSeen(): void {
    this.#isPresent = true;
  }

  /** Counts a request that needs the stage. Returns true if the stage is missing. */
  onRequest(now: EpochMs): boolean {
    if (this.#isPresent) {
      return false;
    }
    this.#firstAt ??= now;
    this.#requests += 1;
    return this.#requests >= UNFINISHED_MIN && between(this.#firstAt, now) >= UNFINISHED_FOR;
  }
}
