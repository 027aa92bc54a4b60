/**
 * Requests beyond the limit of a rule with `over = "wait"`. They stand in line for a turn at their client's owner, as callers of `acquire` do.
 *
 *    denied ─┬─ no place, or no room in time ─▶ 429
 *            └─▶ waits for a turn ─┬─ it comes ─────▶ the other rules decide ─▶ the turn is charged, or given back
 *                                  ├─ time is over ─▶ decided once more, for good
 *                                  ├─ rule changes ─▶ leaves the queue, and is decided under the change
 *                                  └─ disconnect ───▶ leaves the queue, and nothing is charged
 *
 * The owner keeps the order, and the bound on a client's places in the whole world. The isolate keeps to that bound too, so that a flood
 * costs no call for each request, and to one of its own for all clients.
 */
import type { Env } from "../coordinator/env.ts";
import { sleep, within } from "../coordinator/timer.ts";
import type { Client } from "../shared/isolate/client.ts";
import type { Decision, Quota } from "../shared/isolate/decision.ts";
import { COMMAND_MAX } from "../shared/protocol/commands.ts";
import { after, type DurationMs, durationMs, type EpochMs, epochMs } from "../shared/time.ts";
import { command } from "./api/command.ts";
import { keyOfHash } from "./api/named-keys.ts";
import { acquire, newTicket } from "./api/turns.ts";
import type { Background } from "./owners/courier.ts";

/** Places of one client. Its owner writes all of them with each change of one. */
export const LINE_MAX = 256;
/** Places in one isolate. A client gets one more while it has fewer than are left, so no flood takes them all. */
export const LINES_MAX = 1_024;
/** After an owner had no place for a request, the isolate asks it for none for so long. */
const CLOSED: DurationMs = durationMs(250);

/**
 * Turns that come together may be heard of in any order, so a request looks this often whether those before it in the isolate have gone.
 * It gives up soon, as one of them may have ended, and the turn keeps others waiting.
 */
const LOOK: DurationMs = durationMs(5);
const LOOKS_MAX = 50;

/** A queued request checks this often whether its rule was changed. No other request's context may wake it. */
const CHANGE_POLL: DurationMs = durationMs(250);

interface LinePlace {
  readonly client: Client;
  /** The place is free then at the latest: a request whose context has ended cannot give it back. */
  until: EpochMs;
  /** It stands for all places of its client while the owner has none. */
  weight: number;
}

/** How a wait has ended. */
export interface WaitEnd {
  /** The client's quota with the turn that the request holds; `undefined` if it got none. */
  readonly turn: Quota | undefined;
  /** Call it once the request is decided. It gives the turn back, or has it charged. */
  settle(decision: Decision): void;
}

export class Lines {
  readonly #env: Env;
  readonly #places = new Set<LinePlace>();

  constructor(env: Env) {
    this.#env = env;
  }

  /**
   * Lets a denied request wait for its turn. Returns `undefined` at once if the denial stands.
   * @param since when the request came
   * @param signal aborted when the client disconnects; the denial then stands as well
   */
  async wait(
    denial: Decision,
    since: EpochMs,
    background: Background,
    signal?: AbortSignal,
  ): Promise<WaitEnd | undefined> {
    const { rule, over, how, tooLarge, retryAt, quotas } = denial;
    const { waitMax = durationMs(0), window } = rule;
    const until = after(since, waitMax);
    if (over?.client === undefined || how === "degraded" || tooLarge || retryAt >= until) return undefined;
    const { client, cost } = over;
    const { limit } = quotas.find((quota) => quota.rule === rule) ?? rule;
    // More than these cannot get a turn in time.
    const places = Math.min(LINE_MAX, Math.ceil(limit / cost) * Math.ceil(waitMax / window));
    const place = { client, until, weight: 1 };
    if (signal?.aborted || !this.#enter(place, places)) return undefined;
    const { base } = over.allowance;
    const changeId = base.change?.id;
    const isOutdated = (): boolean => base.change?.id !== changeId;
    const key = {
      ...keyOfHash(client.key),
      label: client.label,
      limit: over.requestLimit,
      change: base.heard,
    };
    const ticket = newTicket();
    const asked = {
      ticket,
      cost,
      cameAt: since,
      places,
      waitMs: waitMax,
      holdMs: COMMAND_MAX,
      signal,
      isOutdated,
    };
    const settleTicket = (charged: number): Promise<unknown> => {
      const send = () => command(this.#env, rule, key, { kind: "settle", ticket, cost: charged });
      // An owner that died is back at once. A turn that is never settled is charged when its time is over.
      return send()
        .catch(send)
        .catch(() => {});
    };
    const acquiring = acquire(this.#env, rule, key, asked).catch(() => undefined);
    const said = await waitUnlessOutdated(waitUnlessAborted(acquiring, signal), isOutdated);
    const isHeld = said?.admitted === true;
    const isBefore = (other: LinePlace): boolean =>
      other.client === client && other.weight === 1 && other.until < until;
    for (let looks = 0; isHeld && looks < LOOKS_MAX && [...this.#places].some(isBefore); looks += 1)
      await sleep(LOOK);
    if (signal?.aborted || (isOutdated() && !isHeld)) {
      this.#places.delete(place);
      background.waitUntil(settleTicket(0));
      // A call that is still in flight registers the ticket again when it ends, and may even get the turn.
      if (said === undefined) background.waitUntil(acquiring.then(() => settleTicket(0)));
      return signal?.aborted ? undefined : { turn: undefined, settle: () => {} };
    }
    const hasTicket = isHeld || said?.ticket !== undefined;
    if (hasTicket) this.#places.delete(place);
    else Object.assign(place, { until: after(epochMs(Date.now()), CLOSED), weight: LINE_MAX });
    return {
      turn: isHeld
        ? { rule, limit: said.limit, remaining: said.remaining ?? 0, resetAt: epochMs(said.resetAt ?? 0) }
        : undefined,
      settle: ({ admitted }) => {
        if (hasTicket) background.waitUntil(settleTicket(admitted && isHeld ? cost : 0));
      },
    };
  }

  /** False if the client has as many places as it may have. */
  #enter(place: LinePlace, most: number): boolean {
    const now = Date.now();
    let own = 0;
    for (const other of this.#places)
      if (other.until <= now) this.#places.delete(other);
      else if (other.client === place.client) own += other.weight;
    const isFree = own < Math.min(most, LINES_MAX - this.#places.size);
    if (isFree) this.#places.add(place);
    return isFree;
  }
}

/** Resolves like `promise`, or to `undefined` as soon as the signal is aborted. */
function waitUnlessAborted<T>(promise: Promise<T>, signal?: AbortSignal): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted) resolve(undefined);
    signal?.addEventListener("abort", () => resolve(undefined));
    promise.then(resolve, reject);
  });
}

/** Resolves like `promise`, or to `undefined` soon after `isOutdated` begins to return true. */
async function waitUnlessOutdated<T>(promise: Promise<T>, isOutdated: () => boolean): Promise<T | undefined> {
  const boxed = promise.then((value) => ({ value }));
  while (!isOutdated()) {
    const result = await within(boxed, CHANGE_POLL);
    if (result !== undefined) return result.value;
  }
  return undefined;
}
