/** Random worlds: what may happen in one, and what it admitted. */
import fc from "fast-check";
import type { Rule } from "../../../shared/rules/rule.ts";
import { getWindowAlignment } from "../../../shared/rules/window-alignment.ts";
import { NEVER, windowAt } from "../../../shared/time.ts";
import { isAdmitted, type Request, World } from "./by-hand.ts";

export type Happening =
  | { readonly kind: "request"; readonly at: number; readonly cost: number; readonly rules: number }
  | { readonly kind: "deliver" | "repeat" | "lose"; readonly which: number }
  | { readonly kind: "pass"; readonly ms: number }
  | { readonly kind: "settle" | "die" };

const ISOLATES = 3;

/** Three isolates, up to 40 happenings. */
export const chaos: fc.Arbitrary<readonly Happening[]> = fc.array(
  fc.oneof(
    {
      weight: 8,
      arbitrary: fc.record({
        kind: fc.constant("request" as const),
        at: fc.nat(ISOLATES - 1),
        cost: fc.constantFrom(1, 1, 1, 2, 3),
        rules: fc.nat(2),
      }),
    },
    {
      weight: 10,
      arbitrary: fc.record({
        kind: fc.constantFrom("deliver" as const, "deliver" as const, "repeat" as const, "lose" as const),
        which: fc.nat(12),
      }),
    },
    {
      weight: 2,
      arbitrary: fc.record({ kind: fc.constant("pass" as const), ms: fc.constantFrom(30, 200, 210, 500) }),
    },
    { weight: 4, arbitrary: fc.constant({ kind: "settle" as const }) },
    { weight: 2, arbitrary: fc.constant({ kind: "die" as const }) },
  ),
  { maxLength: 40 },
);

export interface Admitted {
  admitted: number;
  /** Isolates that admitted anything. */
  isolates: number;
}

/** Plays a world of two rules, which a request may meet alone or together; what each admitted within one window. */
export function admittedByRule(
  happened: readonly Happening[],
  rules: readonly [Rule, Rule],
): readonly (readonly Admitted[])[] {
  const world = new World({ nodes: ISOLATES, rules, sets: 1 });
  const requests: Request[] = [];
  const under: (readonly number[])[] = [];
  for (const event of happened) {
    const met = event.kind === "request" ? ([[0], [1], [0, 1]][event.rules] ?? []) : [];
    happen(world, event, requests, met);
    if (event.kind === "request") under.push(met);
  }
  return rules.map((rule, index) =>
    inWindows(
      requests.filter((_, at) => under[at]?.includes(index)),
      rule,
    ),
  );
}

/** Plays a world in which everyone counts one client; what was admitted within each window. */
export function admittedInWindows(
  happened: readonly Happening[],
  rule: Rule,
  skews: readonly number[] = [0, 400, -900],
): readonly Admitted[] {
  const world = new World({ nodes: ISOLATES, rules: [rule], sets: 1 });
  skews.forEach((skewMs, at) => {
    world.node(at).skewMs = skewMs;
  });
  const requests: Request[] = [];
  for (const event of happened) happen(world, event, requests);
  return inWindows(requests, rule);
}

/** What was admitted in each window that ends with an admission: a fixed one began on the clock. */
function inWindows(requests: readonly Request[], rule: Rule): readonly Admitted[] {
  const grid = getWindowAlignment(rule, 0, NEVER);
  const admitted = requests.filter(isAdmitted);
  return admitted.map((last) => {
    const within = admitted.filter(({ decidedAt }) =>
      rule.algorithm === "fixed-window"
        ? windowAt(grid, decidedAt) === windowAt(grid, last.decidedAt)
        : decidedAt <= last.decidedAt && decidedAt > last.decidedAt - rule.window,
    );
    return {
      admitted: within.reduce((sum, { cost }) => sum + cost, 0),
      isolates: new Set(within.map(({ node }) => node.index)).size,
    };
  });
}

function happen(world: World, event: Happening, requests: Request[], rules: readonly number[] = [0]): void {
  switch (event.kind) {
    case "request":
      requests.push(world.request(event.at, { cost: event.cost, rules }));
      break;
    case "pass":
      world.tick(event.ms);
      break;
    case "settle":
      world.settle();
      break;
    case "die":
      for (const owner of world.owners.values()) world.kill(owner);
      break;
    default: {
      if (world.network.length === 0) break;
      const at = event.which % world.network.length;
      const message = world.network[at];
      if (event.kind !== "repeat") world.network.splice(at, 1);
      if (event.kind !== "lose" && message !== undefined) world.deliver(message);
    }
  }
}
