/** The starter rule for a new project. It is easy to trigger manually and safe to deploy. */
import { parseRules } from "../../shared/rules/rule.ts";
import { isTable } from "../../shared/rules/rule-schema.ts";
import type { Assets } from "../check/worker-config.ts";
import type { Routes } from "./routes.ts";
import { matchesAsset } from "./static-files.ts";

export interface StarterRule {
  readonly name: string;
  readonly match: { readonly path: string };
  readonly limit: number;
  readonly window: string;
  readonly threshold: number;
}

/** Low enough to reach with manual requests. */
const STARTER_LIMIT = 5;

/** The paths that the Worker typically handles in a project whose pages are static assets. */
const DEFAULT_API_PATH = "/api/*";

export const buildStarterRule = (path: string): StarterRule => ({
  name: toRuleName(path),
  match: { path },
  limit: STARTER_LIMIT,
  window: "1m",
  // A threshold of 1 makes the limit exact across all locations.
  threshold: 1,
});

/** Derives a rule name that is a valid header token: `/api/orders/:id` gives `api-orders`. */
function toRuleName(path: string): string {
  const segments = path.split("/").filter((part) => /^[\w.-]+$/.test(part));
  return segments.join("-").slice(0, 64) || "home";
}

/** Whether a path is valid in a rule's `match.path`. */
export const isRulePath = (path: string): boolean => parseRules([buildStarterRule(path)]).ok;

/**
 * Chooses a path that the Worker handles, for the starter rule. The first argument holds the routes found in
 * the Worker's code.
 * @param assets the project's static assets, or `undefined` if the Worker's code serves them
 * @param folder the directory of the configuration file
 */
export function chooseStarterPath(
  { routed, compared }: Routes,
  assets: Assets | undefined,
  folder: string,
): string {
  const usable = routed.filter(isRulePath);
  const [first = "/"] = usable;
  if (assets === undefined || !matchesAsset("/", assets, folder)) return usable.includes("/") ? "/" : first;
  const workerFirstPaths = Array.isArray(assets.workerFirst) ? assets.workerFirst : [];
  const candidates = [...usable, ...compared, ...workerFirstPaths].filter(
    (path) => path !== "/" && path.startsWith("/"),
  );
  return candidates.find(isRulePath) ?? DEFAULT_API_PATH;
}

export interface SampleRequests {
  readonly path: string;
  readonly times: number;
}

/**
 * Chooses a path and a number of requests that demonstrate a 429. Uses an existing rule, or the starter rule
 * if the project has no rules.
 * @param reachesWorker whether requests for a path reach the Worker's code, and therefore the limiter
 */
export function chooseSampleRequests(
  existingRules: unknown,
  rule: StarterRule,
  reachesWorker: (path: string) => boolean,
): SampleRequests | undefined {
  const rules: readonly unknown[] = Array.isArray(existingRules) ? existingRules : [rule];
  for (const rawRule of rules) {
    if (!isTable(rawRule)) continue;
    const { match = {}, limit } = rawRule;
    const path = isTable(match) ? [match.path ?? "/"].flat()[0] : undefined;
    if (
      typeof path === "string" &&
      typeof limit === "number" &&
      limit <= SAMPLE_LIMIT_MAX &&
      reachesWorker(path)
    )
      return { path: toExamplePath(path), times: limit + 2 };
  }
  return undefined;
}

/** The highest limit that is worth demonstrating. More requests would be a load test. */
const SAMPLE_LIMIT_MAX = 50;

/** Returns a concrete path that matches a pattern: `/api/*` gives `/api/1`. */
const toExamplePath = (path: string): string =>
  path
    .replace(/\{[^}]*\}\?/g, "")
    .replace(/:\w+|\*/g, "1")
    .replace(/[{}]/g, "");
