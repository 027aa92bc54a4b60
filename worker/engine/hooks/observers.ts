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

/** The plug-ins that belong to no request: those of startup, and those that two limiters with equal options have had. */
export const reusablePlugins: WeakSet<object> = new WeakSet();

/** For each shared list, that of the first limiter. */
const firstObservers = new WeakMap<Observers, Observers>();

/** Returns `undefined` if the limiter has no observers. */
export function pairObservers(own: Observers | undefined, shared: Observers): CallObservers | undefined {
  if (!own?.length) {
    return undefined;
  }

  const first = firstObservers.get(shared) ?? own;
  firstObservers.set(shared, first);
  if (own !== first) {
    for (const observer of shared) {
      if (own.includes(observer)) {
        reusablePlugins.add(observer);
      } else {
        reusablePlugins.delete(observer);
      }
    }
  }
  return { own, shared };
}

/** The service binding and another limiter's HTTP API bring no observers for these rules. */
export const selectObservers = (shared: Observers, observers: CallObservers | undefined): Observers =>
  observers?.shared === shared ? observers.own : shared.filter((observer) => reusablePlugins.has(observer));
