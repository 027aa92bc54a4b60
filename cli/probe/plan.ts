/** Chooses what the probe sends for a deployed rule, and refuses the rules that it cannot judge. */
import { randomBytes } from "node:crypto";
import type { LiveRule } from "../../plugins/api/logic/dashboard-stream.ts";
import { DEADLINE_FIRST_CONTACT } from "../../shared/isolate/leases/latency.ts";
import { escapeUnsafe, quote } from "../../shared/quote.ts";
import type { DeployedRules } from "../remote/deployed.ts";
import { fail } from "../terminal/run.ts";

/** With these maximums, a probe makes fewer than 300 calls. */
export const URLS_MAX = 10;
const STEADY_REQUESTS_MAX = 40;
const BURST_LIMIT_MAX = 100;
const REQUESTS_OVER_LIMIT = 40;
const BANNED_REQUESTS = 10;

/** One key, and the requests that it sends. */
export interface PlannedClient {
  readonly key: string;
  readonly requests: number;
  readonly limit: number;
}

export interface Plan {
  readonly rule: LiveRule;
  /** True if the rule has `block_for`. */
  readonly hasBans: boolean;
  readonly hasPlans: boolean;
  /** How long a request waits for the first reply of an owner. */
  readonly deadlineMs: number;
  /** The start of all keys. */
  readonly prefix: string;
  /** Sends one request. Its cost exceeds the local allowance, so that it waits for a new owner. */
  readonly first: PlannedClient & { readonly cost: number };
  /** Stays within the rule's own limit, and sends one request at a time. */
  readonly steady: PlannedClient;
  /** Exceeds its limit with parallel requests. If that limit is not the rule's own, it is an override. */
  readonly burst: PlannedClient;
  /** Is banned before its first request. */
  readonly banned: PlannedClient;
}

/** Ends the command if the rule cannot be probed. */
export function createPlan(name: string, { rules, changes, details }: DeployedRules): Plan {
  const refuse: (reason: string) => never = (reason) =>
    fail(escapeUnsafe(`--probe ${quote(name)}: ${reason}`));
  const variants = rules.filter((rule) => rule.name === name);
  const rule = variants.find(({ plan }) => plan === undefined);
  const identities = details.limiters.flatMap(({ rules }) => rules).filter((rule) => rule.name === name);
  const [identity] = identities;
  if (rule === undefined || identity === undefined) {
    refuse(`unknown rule; the rules are ${[...new Set(rules.map(({ name }) => name))].join(", ")}`);
  }
  const { limit, algorithm } = rule;
  if (algorithm !== "sliding-window" && algorithm !== "fixed-window") {
    refuse(
      `the probe tests sliding, fixed and calendar windows, and this rule's algorithm is "${algorithm}"`,
    );
  }
  if (rule.mode === "shadow") {
    refuse("the rule is in shadow mode, so it rejects nothing. Choose an enforced rule");
  }
  if (limit === 0) {
    refuse("the rule's limit is 0, so it allows nothing. Choose another rule");
  }
  if (changes?.some(({ ruleVersion }) => ruleVersion === (rule.variantId ?? rule.version))) {
    refuse("the rule has a temporary change. Wait until it ends, or choose another rule");
  }
  const prefix = `onecount-probe-${randomBytes(8).toString("hex")}`;
  const burstLimit = Math.min(limit, BURST_LIMIT_MAX);
  const { deadline } = identity;
  return {
    rule,
    hasBans: identities.some(({ hasBans }) => hasBans),
    hasPlans: variants.length > 1,
    deadlineMs: deadline === "auto" ? DEADLINE_FIRST_CONTACT : deadline,
    prefix,
    first: {
      key: `${prefix}-first`,
      requests: 1,
      limit,
      cost: Math.min(limit, rule.threshold + (rule.grace ?? 0)),
    },
    steady: { key: `${prefix}-steady`, requests: Math.min(limit, STEADY_REQUESTS_MAX), limit },
    burst: { key: `${prefix}-burst`, requests: burstLimit + REQUESTS_OVER_LIMIT, limit: burstLimit },
    banned: { key: `${prefix}-banned`, requests: BANNED_REQUESTS, limit },
  };
}

export const listClients = ({ first, steady, burst, banned }: Plan): readonly PlannedClient[] => [
  first,
  steady,
  burst,
  banned,
];

export const needsOverride = ({ rule, burst }: Plan): boolean => burst.limit !== rule.limit;

export const countRequests = (plan: Plan): number =>
  listClients(plan).reduce((sum, { requests }) => sum + requests, 0);
