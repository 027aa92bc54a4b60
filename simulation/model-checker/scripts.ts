/**
 * A world has one client, and expands to many scripts: one for each set of rules and each distribution of its requests
 * over the isolates.
 */

export type FaultKind = "loss" | "copy" | "late" | "death";

interface Setting {
  /** The maximum number of each fault. */
  readonly faults: Readonly<Partial<Record<FaultKind, number>>>;
  /** The maximum number of pauses between requests. Any other request arrives at the same time as the previous one. */
  readonly pauses: number;
  /** Whether the client is too slow for leases, so that an exact rule decides each request in one call. Otherwise it always asks for one. */
  readonly slow?: boolean;
  /** Whether announcements arrive before all other messages. Otherwise messages arrive in any order. */
  readonly announcementsFirst?: boolean;
  /** Whether the clock also stops 1 ms before each relevant time. */
  readonly edges?: boolean;
  /**
   * Whether the clock also stops half a window after each decision. After a locally allowed request, it has no other
   * stop within the window.
   */
  readonly midway?: boolean;
  /** Whether the client returns after each order, for the checkers of `Retry-After` and of manual bans. */
  readonly clientReturns?: boolean;
  /** Whether the client is banned in a new isolate after each order, once its owner has forgotten it. */
  readonly banElsewhere?: boolean;
}

/** One set of rules, and one sequence of requests. */
export interface Script extends Setting {
  /** As written in a configuration. */
  readonly rules: readonly object[];
  readonly requests: readonly {
    readonly isolate: number;
    readonly cost: number;
    readonly rules: readonly number[];
  }[];
}

export interface WorldSpec extends Setting {
  readonly name: string;
  /** A description of its rules, for the manual. */
  readonly about: string;
  readonly isolates: number;
  readonly requests: number;
  /** Each set of rules is checked separately. */
  readonly rules: readonly (readonly object[])[];
  /** The possible costs of a request. The default is 1. */
  readonly costs?: readonly number[];
  /** The sets of rules that a request may match. By default it matches all rules. */
  readonly under?: readonly (readonly number[])[];
}

/**
 * Isolates are interchangeable, so they are numbered in the order of their first requests: A B A also covers B A B and
 * C A C.
 * @param isSymmetric false to list all numberings
 */
export function listScripts(world: WorldSpec, isSymmetric = true): readonly Script[] {
  const {
    name: _,
    about: __,
    isolates,
    requests: count,
    rules: sets,
    costs = [1],
    under,
    ...setting
  } = world;
  return sets.flatMap((rules) => {
    const kinds = costs.flatMap((cost) => (under ?? [[...rules.keys()]]).map((rules) => ({ cost, rules })));
    let all: Script["requests"][] = [[]];
    for (let request = 0; request < count; request += 1) {
      all = all.flatMap((before) => {
        const used = new Set(before.map(({ isolate }) => isolate)).size;
        const places = Array.from(
          { length: isSymmetric ? Math.min(isolates, used + 1) : isolates },
          (_, at) => at,
        );
        return places.flatMap((isolate) => kinds.map((kind) => [...before, { isolate, ...kind }]));
      });
    }
    return all.map((requests) => ({ ...setting, rules, requests }));
  });
}
