/**
 * Tracks the requests whose handlers are running. A later middleware or a call can still replace their decisions, and a
 * counter cannot shrink once it is reported. Reports therefore leave those decisions out.
 */
import type { Decision } from "../../shared/isolate/decision.ts";
import { after, type DurationMs, durationMs, type EpochMs } from "../../shared/time.ts";
import { findPass, type MiddlewarePass } from "../../worker/http/middleware/limiter-result.ts";

/** A cancelled handler never ends, and the dashboard must not show a slow one much too late. */
const WITHHELD_MAX: DurationMs = durationMs(10_000);

/** Each entry keeps its request in memory until the next poll. */
const ENTRIES_MAX = 1_000;

interface Entry {
  readonly pass: MiddlewarePass;
  /** Set by the first poll, so that a request need not read the clock. */
  until: EpochMs | undefined;
}

/** A pass for `connectLimiter` has no handler in this Worker, and may never end. */
const isRunning = (pass: MiddlewarePass): boolean =>
  !pass.hasEnded && (pass.result !== undefined || findPass(pass.request) === pass);

function listCounted({
  countedCall,
  decision,
  isRetracted,
}: MiddlewarePass): readonly (Decision | undefined)[] {
  if (countedCall !== undefined) {
    return [countedCall.decision];
  }
  return isRetracted ? [] : [decision?.isUnreported ? undefined : decision];
}

export class RunningHandlers {
  #entries: Entry[] = [];

  add(pass: MiddlewarePass): void {
    while (this.#entries.at(-1)?.pass.hasEnded) {
      this.#entries.pop();
    }

    if (pass.decision?.admitted !== false && this.#entries.length < ENTRIES_MAX) {
      this.#entries.push({ pass, until: undefined });
    }
  }

  /**
   * Returns the decisions to withhold, with `undefined` for a request that no rule covers.
   * @param isFinal true if the isolate may never report again, and so must withhold nothing
   */
  poll(now: EpochMs, isFinal: boolean): readonly (Decision | undefined)[] {
    for (const entry of this.#entries) {
      entry.until ??= after(now, WITHHELD_MAX);
    }

    this.#entries = this.#entries.filter(
      ({ pass, until = now }) => !isFinal && until > now && isRunning(pass),
    );
    return this.#entries.flatMap(({ pass }) => listCounted(pass));
  }
}
