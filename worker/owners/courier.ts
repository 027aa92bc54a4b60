/**
 * The way of Asks to owner objects, as bytes. An object of its own for a key gets an Ask as it comes; to one
 * that several keys share one call is out at a time, as `shared/isolate/route.ts` has it.
 */

import { Asking } from "../../coordinator/asking.ts";
import type { Env } from "../../coordinator/env.ts";
import { sleep, within } from "../../coordinator/timer.ts";
import { type Parcel, Route } from "../../shared/isolate/route.ts";
import { askAt, type Call, type Outcome } from "../../shared/isolate/sender.ts";
import { between, type DurationMs, durationMs, epochMs } from "../../shared/time.ts";
import { canCall, countCall } from "./call-budget.ts";

/** Longer than any deadline. Then nothing holds the request's context any more, and the call ends with that. */
export const ASK_CALL_MAX: DurationMs = durationMs(15_000);

/** What of a request's context the ways to owners and hubs need. */
export interface Background {
  waitUntil(work: Promise<unknown>): void;
}

const FAILED: Outcome = { kind: "failed" };

export class Courier {
  readonly #asking: Asking;
  /** What waits for objects that keys share, by the object's name. */
  readonly #routes = new Map<string, Route>();

  constructor(env: Env) {
    this.#asking = new Asking(env);
  }

  /** Sends an Ask to an object that is the key's alone. */
  async send(name: string, call: Call, background: Background): Promise<Outcome> {
    const [outcome] = await this.#call(name, [call], background);
    return outcome ?? FAILED;
  }

  /**
   * Sends an Ask to an object that keys share, with others that wait for it. Another request may do it, and call `deliver` in its
   * own context: that may only note how it ended.
   */
  sendShared(name: string, parcel: Parcel, background: Background): void {
    const route = this.#routes.get(name) ?? new Route();
    this.#routes.set(name, route);
    const now = epochMs(Date.now());
    background.waitUntil(this.#carry(name, route, parcel, between(now, route.put(parcel, now)), background));
  }

  /** Carries the parcel, and what waits with it, unless another request did so within `pauseMs`. */
  async #carry(
    name: string,
    route: Route,
    parcel: Parcel,
    pauseMs: DurationMs,
    background: Background,
  ): Promise<void> {
    // What else comes with the same event goes along.
    await (pauseMs > 0 ? sleep(pauseMs) : undefined);
    if (!route.has(parcel)) return;
    const since = epochMs(Date.now());
    let load = route.load(since, since);
    while (load !== undefined) {
      const { parcels, ticket } = load;
      const outcomes = await this.#call(
        name,
        parcels.map(({ call }) => call),
        background,
      );
      for (const [at, { deliver }] of parcels.entries()) deliver(outcomes[at] ?? FAILED);
      const now = epochMs(Date.now());
      // The sender of each waiting parcel has a timer of its own, and takes over.
      load = canCall(background, now) ? route.load(since, now, ticket) : undefined;
    }
    if (route.isEmpty) this.#routes.delete(name);
  }

  /** Turns the ways a call can end into values; an owner that cannot read the Asks counts as not reached. */
  async #call(name: string, calls: readonly Call[], background: Background): Promise<readonly Outcome[]> {
    try {
      const now = epochMs(Date.now());
      const asks = calls.map((call) => askAt(call, now));
      const answers = await within(
        countCall(background, () => this.#asking.ask(name, asks)),
        ASK_CALL_MAX,
      );
      return answers?.map((answer) => ({ kind: "answered", answer })) ?? [];
    } catch (error) {
      const overloaded =
        typeof error === "object" && error !== null && "overloaded" in error && error.overloaded === true;
      return calls.map(() => ({ kind: overloaded ? "overloaded" : "failed", error: String(error) }));
    }
  }
}
