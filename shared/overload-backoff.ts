/**
 * The backoff that an isolate's callers share while they wait for an overloaded object. With a backoff each, the
 * number of probes would grow with the number of callers.
 *
 *     overload ──▶ PAUSED ── the delay ends ──▶ PROBING (one call) ── no overload ──▶ forgotten: all may call
 *                    ▲───────────── overload ──────┘
 */
import { getProbeDelay } from "./retry-policy.ts";
import { after, type DurationMs, durationMs, type EpochMs } from "./time.ts";

/** A probe counts as accepted after this time. Its reply cannot be awaited, because it may be a long poll. */
const PROBE_DURATION: DurationMs = durationMs(1_000);

/** Bounds the memory. All objects are forgotten when there are this many. */
const OBJECTS_MAX = 1_024;

interface Overload {
  readonly failures: number;
  /** When the next probe is due, or when the current one began. */
  readonly probeAt: EpochMs;
  readonly isProbing?: true;
}

export class OverloadBackoff {
  readonly #objects = new Map<string, Overload>();

  recordOverload(name: string, now: EpochMs, jitter: number): void {
    const known = this.#find(name, now);
    // Calls that fail together count once.
    if (known !== undefined && !known.isProbing) {
      return;
    }
    if (this.#objects.size >= OBJECTS_MAX) {
      this.#objects.clear();
    }
    const failures = (known?.failures ?? 0) + 1;
    this.#objects.set(name, { failures, probeAt: after(now, getProbeDelay(failures, true, jitter)) });
  }

  /** Returns true if the caller may call the object now. */
  tryCall(name: string, now: EpochMs): boolean {
    const known = this.#find(name, now);
    if (known === undefined) {
      return true;
    }
    if (known.isProbing || now < known.probeAt) {
      return false;
    }
    this.#objects.set(name, { ...known, probeAt: now, isProbing: true });
    return true;
  }

  #find(name: string, now: EpochMs): Overload | undefined {
    const known = this.#objects.get(name);
    return known !== undefined && now < after(known.probeAt, PROBE_DURATION) ? known : undefined;
  }
}
