/** Warns about rules that match only requests which the Worker's routes never send to it. */

import type { Scope } from "../../config/worker-config.ts";
import type { RuleCheck } from "../context/check-types.ts";

/** Routes restrict a Worker only if it has some, and has no workers.dev URL. */
const isRestricted = ({ routes, hasWorkersDev }: Scope): boolean => routes.length > 0 && !hasWorkersDev;

/** Whether some request for a rule's path pattern may reach the Worker. In doubt, it returns true. */
export const isRouted = (scope: Scope, path: string): boolean =>
  !isRestricted(scope) || scope.routes.some((route) => mayShareRequests(splitRoute(route).path, path));

function splitRoute(route: string): { readonly host: string; readonly path: string } {
  const [, host = "", path = "/"] = /^(?:https?:\/\/)?([^/]*)(\/.*)?$/.exec(route.toLowerCase()) ?? [];
  return { host, path };
}

/** Compares the literal text before the first wildcard. Rules ignore case, trailing slashes and escapes. */
function mayShareRequests(routePath: string, rulePath: string): boolean {
  const toPrefix = (path: string): string =>
    path
      .toLowerCase()
      .replace(/[^\w/.~-].*/, "")
      .replace(/\/$/, "");
  const [route, rule] = [toPrefix(routePath), toPrefix(rulePath)];
  const isOpen = (path: string): boolean => /[^\w/.~-]/.test(path);
  return (
    route === rule ||
    (isOpen(routePath) && rule.startsWith(route)) ||
    (isOpen(rulePath) && route.startsWith(rule))
  );
}

function mayShareHosts(routeHost: string, ruleHost: string): boolean {
  const [route, rule] = [routeHost.replace(/^\*/, ""), ruleHost.replace(/^\*/, "")];
  return (
    route === rule ||
    (route !== routeHost && rule.endsWith(route)) ||
    (rule !== ruleHost && route.endsWith(rule))
  );
}

export const routeCheck: RuleCheck<"not-routed"> = {
  codes: {
    "not-routed": { topic: "unlimited", help: "Add a route for the rule's requests, or correct the rule." },
  },
  run({ rule: { match }, receiver }) {
    if (receiver === undefined || !isRestricted(receiver) || match.paths.length === 0) {
      return [];
    }

    const isReached = receiver.routes
      .map(splitRoute)
      .some(
        ({ host, path }) =>
          match.paths.some((other) => mayShareRequests(path, other)) &&
          (match.hosts?.some((other) => mayShareHosts(host, other)) ?? true),
      );
    const text = `none of the Worker's routes (${receiver.routes.join(", ")}) matches these requests, so only calls through a service binding can reach the rule. Add a route, or correct the rule`;
    return isReached ? [] : [{ kind: "not-routed", at: ["match"], text }];
  },
};
