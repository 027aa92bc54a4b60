/** Decides whether the requests of a rule reach a middleware, given its place among the routes. */
import { quote } from "../../../shared/quote.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import type { Placement, Route } from "../../source/types.ts";

export type Reach =
  | { readonly kind: "reached"; readonly skippedRoutes: readonly string[] }
  | { readonly kind: "unknown" }
  | { readonly kind: "unreachable"; readonly text: string };

const REACHED: Reach = { kind: "reached", skippedRoutes: [] };
const unreachable = (text: string): Reach => ({ kind: "unreachable", text });

/** A middleware that is used in several places needs to be reached in only one. */
export function findReach(placements: readonly Placement[], match: Rule["match"]): Reach {
  const all = placements.map((placement) => checkPlacement(placement, match));
  return (
    all.find(({ kind }) => kind === "reached") ??
    all.find(({ kind }) => kind === "unknown") ??
    all[0] ??
    REACHED
  );
}

function checkPlacement(placement: Placement, { paths, methods }: Rule["match"]): Reach {
  if (placement.kind === "direct") {
    return REACHED;
  }
  if (placement.kind === "unknown") {
    return { kind: "unknown" };
  }
  if (placement.kind === "discarded") {
    return unreachable(
      "the result of this call is not used, so it limits nothing. Export the result, or add it to your router",
    );
  }
  const { scope, mayHavePrefix } = placement;
  const isMatched = ({ method, path }: Route): boolean =>
    (methods?.some((other) => mayShareMethod(method, other)) ?? true) &&
    (mayHavePrefix || paths.length === 0 || paths.some((other) => maySharePath(path, other)));
  if (!scope.some(isMatched)) {
    return unreachable(
      `this middleware runs only for ${formatRoutes(scope.map(formatRoute))}, which the rule does not match. Correct the route or the rule's match`,
    );
  }
  const isCovered = (route: Route): boolean =>
    isMatched(route) &&
    scope.some(({ method, path }) => mayShareMethod(method, route.method) && maySharePath(path, route.path));
  const before = placement.before.filter(isCovered);
  const skippedRoutes = before.filter(({ responds }) => responds).map(formatRoute);
  // A route above the middleware is a common way to exempt it, so one route below is enough.
  if (placement.after.some(isCovered)) {
    return { kind: "reached", skippedRoutes };
  }
  if (placement.unordered.some(isCovered)) {
    return { kind: "unknown" };
  }
  if (skippedRoutes.length > 0) {
    return unreachable(
      `this middleware limits no route, because it is added after the handlers that respond (${formatRoutes(skippedRoutes)}). Move it before them`,
    );
  }
  if (before.length > 0) {
    return { kind: "unknown" };
  }
  const parent = scope.find(({ path }) =>
    [...placement.before, ...placement.after].some((route) =>
      route.path.startsWith(path.replace(/\/?$/, "/")),
    ),
  );
  if (parent === undefined || parent.path.includes("*")) {
    return REACHED;
  }
  return unreachable(
    `this middleware runs only for the path ${quote(parent.path)}, not for the routes below it. Add "/*" to its path`,
  );
}

/** Hono responds to HEAD with the route for GET. */
const mayShareMethod = (first: string, second: string): boolean =>
  first === "ALL" || second === "ALL" || first.replace("HEAD", "GET") === second.replace("HEAD", "GET");

/** Compares two patterns up to the first segment that may stand for several or none. In doubt, it returns true. */
function maySharePath(first: string, second: string): boolean {
  const split = (path: string): readonly string[] => path.toLowerCase().split("/").filter(Boolean);
  const [left, right] = [split(first), split(second)];
  for (let index = 0; index < Math.max(left.length, right.length); index++) {
    const [a = "", b = ""] = [left[index], right[index]];
    if (/[*?+{\\%]/.test(a + b)) {
      return true;
    }
    if (a === "" || b === "" || (a !== b && !(a + b).includes(":"))) {
      return false;
    }
  }
  return true;
}

const formatRoute = ({ method, path }: Route): string => (method === "ALL" ? path : `${method} ${path}`);

const DISPLAYED_ROUTES_MAX = 3;

export function formatRoutes(routes: readonly string[]): string {
  const more = routes.length - DISPLAYED_ROUTES_MAX;
  return routes.slice(0, DISPLAYED_ROUTES_MAX).join(", ") + (more > 0 ? ` and ${more} more` : "");
}
