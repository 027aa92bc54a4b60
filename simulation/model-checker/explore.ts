/**
 * Explores all event orders of one script, depth first. Two optimizations shorten the search without losing an order:
 *
 * - **State caching.** The successors of a state are explored once, however many orders reach it. The checkers' memory is
 *   part of the state. `ignored-fields.ts` lists what is not.
 * - **Commuting events.** If `a` and `b` touch different parties, and no checker compares them, `b a` reaches the same
 *   state as `a b`. The last step of `b a` is therefore linked to that state instead of being run.
 *
 * The result is the complete state graph. The number of orders is the number of its paths.
 */
import type { Violation } from "../simulator/checks/checker.ts";
import type { WorldEvent } from "./events.ts";
import type { ModelWorld } from "./model-world.ts";
import type { Script } from "./scripts.ts";
import { type Snapshot, Snapshotter } from "./snapshot.ts";

/** A longer order counts as a livelock. With a correct core, an order has a few dozen events. */
const EVENTS_MAX = 400;
const ENDLESS: Violation = { checker: "progress", text: `no end after ${EVENTS_MAX} events`, atMs: 0 };

export interface ExploreResult {
  /** The number of orders that were covered. */
  readonly orders: bigint;
  /** The number of events that were run. */
  readonly steps: number;
  /** False if time ran out, or a checker found a violation. */
  readonly isComplete: boolean;
  readonly violating: readonly WorldEvent[] | undefined;
}

export interface ExploreOptions {
  /** Polled during the search. */
  readonly isTimeUp?: () => boolean;
  /** Called at the end of each order that is run. */
  readonly ended?: (world: ModelWorld) => void;
}

interface State {
  readonly edges: Edge[];
  orders: bigint;
}

interface Edge {
  readonly event: WorldEvent;
  readonly isObserved: boolean;
  readonly to: State;
}

const findEdge = (edges: readonly Edge[], { action, of }: WorldEvent): Edge | undefined =>
  edges.find(({ event }) => event.of === of && event.action === action);

export function explore(
  World: typeof ModelWorld,
  script: Script,
  options: ExploreOptions = {},
): ExploreResult {
  const world = new World(script);
  const snapshotter = new Snapshotter(world);
  const states = new Map<bigint, State>();
  const order: WorldEvent[] = [];
  let violating: readonly WorldEvent[] | undefined;
  let isComplete = true;
  let steps = 0;

  /** @param known the edges of this state that follow from commuting events */
  function visit(known: readonly Edge[]): State {
    const state: State = { edges: [], orders: 0n };
    if (world.violation !== undefined || order.length >= EVENTS_MAX) {
      violating = [...order];
    }
    if (violating !== undefined || (steps % 64 === 0 && options.isTimeUp?.() === true)) {
      isComplete = false;
    }
    if (!isComplete) {
      return state;
    }
    let snapshot = undefined as Snapshot | undefined;
    const getSnapshot = (): Snapshot => (snapshot ??= snapshotter.take(world.scheduler.now));
    const events = world.events(() => getSnapshot().times);
    if (events.length === 0) {
      options.ended?.(world);
      state.orders = 1n;
    }
    // A snapshot costs more than a few steps, and a state with a single successor is never restored.
    if (events.length > 1) {
      const equal = states.get(getSnapshot().hash);
      if (equal !== undefined) {
        return equal;
      }
    }
    const edges = events.flatMap((event) => findEdge(known, event) ?? []);
    let hasMoved = false;
    for (const event of events) {
      if (findEdge(known, event) !== undefined || !isComplete) {
        continue;
      }
      if (hasMoved) {
        getSnapshot().restore();
      }
      hasMoved = true;
      steps += 1;
      world.play(event);
      const isObserved = world.wasObserved;
      const commuting = edges.flatMap((edge) => {
        if ((edge.event.touches & event.touches) !== 0 || (edge.isObserved && isObserved)) {
          return [];
        }
        const to = findEdge(edge.to.edges, event)?.to;
        return to === undefined ? [] : { ...edge, to };
      });
      order.push(event);
      edges.push({ event, isObserved, to: visit(commuting) });
      order.pop();
    }
    for (const edge of edges) {
      state.orders += edge.to.orders;
    }
    state.edges.push(...edges);
    if (events.length > 1) {
      states.set(getSnapshot().hash, state);
    }
    return state;
  }

  const { orders } = visit([]);
  return { orders, steps, isComplete, violating };
}

/** Counts the events of an order that have a line in its transcript. */
export const countLines = (order: readonly WorldEvent[]): number =>
  order.filter(({ action }) => action !== "pass").length;

/**
 * Finds the violating order with the fewest lines, breadth first. Returns `undefined` if none has fewer than `below`.
 */
export function findShortest(
  World: typeof ModelWorld,
  script: Script,
  below: number,
  isTimeUp: () => boolean = () => false,
): readonly WorldEvent[] | undefined {
  const world = new World(script);
  const snapshotter = new Snapshotter(world);
  const start = snapshotter.take(world.scheduler.now);
  const seen = new Set<bigint>();
  let level: (readonly WorldEvent[])[] = [[]];
  for (let length = 0; length < below && level.length > 0; length += 1) {
    const next: typeof level = [];
    // A clock jump has no line, so it appends to the level that is being iterated.
    for (const order of level) {
      if (isTimeUp()) {
        return undefined;
      }
      start.restore();
      for (const event of order) {
        world.play(event);
      }
      if (world.violation !== undefined) {
        return order;
      }
      const { hash, times } = snapshotter.take(world.scheduler.now);
      if (seen.has(hash)) {
        continue;
      }
      seen.add(hash);
      for (const event of world.events(() => times)) {
        (event.action === "pass" ? level : next).push([...order, event]);
      }
    }
    level = next;
  }
  return undefined;
}

/** Runs an order in a new world. The last line describes the violation. */
export function buildTranscript(
  World: typeof ModelWorld,
  script: Script,
  order: readonly WorldEvent[],
): string[] {
  const lines: string[] = [];
  const world = new World(script, (line) => lines.push(line));
  for (const event of order) {
    world.play(event);
  }
  const violation = world.violation ?? (order.length >= EVENTS_MAX ? ENDLESS : undefined);
  return violation === undefined ? lines : [...lines, `${violation.checker}: ${violation.text}`];
}
