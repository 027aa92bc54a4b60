/**
 * Chooses the observers of a decision. Limiters that handlers create with equal options share one configuration, which has
 * the observers of the first. Those may use the variables of the first request, so each call brings its limiter's own.
 */
import type { Observer } from "./plugin.ts";

type Observers = readonly Observer[];

/** The observers of a call's limiter, and those of the configuration that it shares. */
export interface CallObservers {
  readonly own: Observers;
  readonly shared: Observers;
}

/** The shared lists for which another limiter had other observers. They belong to one request. */
const perRequest = new WeakSet<Observers>();

/** Returns `undefined` if the limiter has no observers. */
export function pairObservers(own: Observers | undefined, shared: Observers): CallObservers | undefined {
  if (!own?.length) {
    return undefined;
  }
  if (own.some((observer, index) => observer !== shared[index])) {
    perRequest.add(shared);
  }
  return { own, shared };
}

/** The service binding and another limiter's HTTP API bring no observers for these rules. */
export function selectObservers(shared: Observers, observers: CallObservers | undefined): Observers {
  if (observers?.shared === shared) {
    return observers.own;
  }
  return perRequest.has(shared) ? [] : shared;
}
