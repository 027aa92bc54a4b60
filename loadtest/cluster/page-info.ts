/** Builds the description of the cluster that the dashboard loads. */

import type {
  ClusterInfo,
  DemoRule,
  ExampleRequest,
} from "../../plugins/dashboard/page/demo/cluster-info.ts";
import { getClaimFraction } from "../../shared/owner/claims/claim.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import type { Pop } from "./types.ts";

/** The demo sends its requests sequentially, within one window. */
const DEMO_LIMIT_MAX = 50;
const DEMO_THRESHOLD_MAX = 4;
const DEMO_WINDOW_MIN_MS = 60_000;

export const buildPageInfo = (pops: readonly Pop[], rules: readonly Rule[], token: string): ClusterInfo => ({
  token,
  pops: pops.map(({ name, city }) => ({ name, city: city.name })),
  targets: rules.flatMap((rule) => findExampleRequest(rule) ?? []),
  demo: findDemoRule(pops, rules),
  usage: rules.filter(suitsCollectorStep).flatMap((rule) => findExampleRequest(rule) ?? [])[0],
});

/** Returns a request that the rule matches, or `undefined` if that takes more than a path and a method. */
function findExampleRequest({ name, match, key, plan, isCandidate }: Rule): ExampleRequest | undefined {
  const { paths, methods, ...conditions } = match;
  if (Object.keys(conditions).length > 0 || isCandidate || plan?.name !== undefined) {
    return undefined;
  }
  const path = paths.map(findExamplePath).find((found) => found !== undefined);
  if (path === undefined) {
    return undefined;
  }
  const isByAddress = key.length === 1 && key[0] === "ip";
  return { rule: name, method: methods?.[0] ?? "GET", path, isByAddress };
}

/** Returns a path that matches the pattern, if the pattern has no wildcard except at its end. */
function findExamplePath(pattern: string): string | undefined {
  const path = pattern.replace(/\/\*{1,2}$/, "/");
  return /^\/[\w\-.~%/]*$/.test(path) ? path : undefined;
}

function findDemoRule(pops: readonly Pop[], rules: readonly Rule[]): DemoRule | string {
  if (pops.length < 2) {
    return "The demo needs at least two POPs. Restart the cluster with more, such as --pops LHR,CDG.";
  }
  // The lower the limit, the sooner it is reached.
  for (const rule of rules.toSorted((a, b) => a.limit - b.limit)) {
    const target = findExampleRequest(rule);
    if (target?.isByAddress === true && suitsDemo(rule)) {
      return { ...target, limit: rule.limit, threshold: rule.threshold, windowMs: rule.window };
    }
  }
  return (
    'The demo needs a rule for a plain path with key ["ip"], a fixed or sliding window of at least a minute, ' +
    `a threshold from 2 to ${DEMO_THRESHOLD_MAX}, and a limit of two to four times the threshold. Add such a rule, or restart the cluster without --rules.`
  );
}

/** Whether the rule shows the demo's three steps: local counting, the claim, and requests forwarded to the owner. */
const suitsDemo = (rule: Rule): boolean =>
  rule.algorithm !== "token-bucket" &&
  rule.window >= DEMO_WINDOW_MIN_MS &&
  rule.align === "key" &&
  rule.mode === "enforce" &&
  rule.action.kind === "deny" &&
  rule.plan === undefined &&
  rule.cost === 1 &&
  rule.costBy === undefined &&
  rule.count === undefined &&
  rule.costAfter === undefined &&
  rule.allow.length + rule.deny.length === 0 &&
  rule.excessMax === undefined &&
  rule.threshold >= 2 &&
  rule.threshold <= DEMO_THRESHOLD_MAX &&
  rule.limit >= 2 * rule.threshold &&
  // The request that reaches the threshold has to cause the claim.
  (rule.lease === 0 && rule.claimsLate !== true
    ? rule.limit <= DEMO_LIMIT_MAX
    : rule.limit * getClaimFraction(rule) <= rule.threshold);

/** Whether isolates record the usage of a client's first request themselves, as one unit. */
const suitsCollectorStep = (rule: Rule): boolean =>
  rule.usage === true &&
  rule.threshold > DEMO_THRESHOLD_MAX &&
  rule.cost === 1 &&
  rule.costBy === undefined &&
  rule.costAfter === undefined &&
  rule.count === undefined;
