/**
 * Parses the rules in `[[vars.RULES]]`.
 *
 *     text ──extractRuleList──▶ list ──ruleSchema──▶ RuleConfig[] ──buildVariants──▶ Rule[]
 *          ──compileMatcher──▶ the rules that cover a request
 *
 * All problems are reported together, so that one deploy can fix them all. An invalid rule stays in force
 * without its invalid fields if that is safe (see rule-recovery.ts). Otherwise the rule is skipped, and all
 * other rules still apply.
 *
 * Invariant: the same text gives the same versions in every isolate and after every upgrade. A rule's version
 * is part of its owners' names, so a different version would reset the counters.
 */
import * as v from "valibot";
import type { Algorithm } from "../algorithms/table.ts";
import type { Calendar } from "../calendar.ts";
import { withLimit } from "../protocol/limit.ts";
import { quote } from "../quote.ts";
import type { DurationMs } from "../time.ts";
import { findCalendarProblems, resolveCalendarWindow } from "./calendar-window.ts";
import { rewriteConcurrentRule } from "./concurrency.ts";
import { assignDisplayNames } from "./display-names.ts";
import { canonicalizePattern, EVERY_PATH } from "./path-pattern.ts";
import type { ResponseCondition, ResponseCost } from "./response-cost.ts";
import type { RuleIds } from "./rule-ids.ts";
import {
  createProblem,
  describeExpected,
  describeFound,
  findFieldConflicts,
  findUnknownFields,
  formatFieldPath,
  type ProblemPath,
  type RuleProblem,
  STRICT_SOURCES,
} from "./rule-problem.ts";
import { removeInvalidFields } from "./rule-recovery.ts";
import {
  type ConditionsConfig,
  EXCESS_DEFAULT,
  IPV6_PREFIX_DEFAULT,
  isTable,
  LIMIT_MAX,
  LIMIT_TIMES_WINDOW_MAX,
  RESPONSE_JSON_PREFIX,
  RULES_MAX,
  type RuleConfig,
  ruleSchema,
  VARIANTS_MAX,
} from "./rule-schema.ts";
import { createVersionResolver, hashVersion, type VersionResolver } from "./rule-versions.ts";
import { extractRuleList } from "./rules-text.ts";
import { getAutoThresholdAndGrace, getDefaultGrace, getDefaultThreshold } from "./threshold.ts";
import { formatValuePattern, isPattern } from "./value-pattern.ts";

export { getCapacity } from "./capacity.ts";
export { formatProblem, type ProblemPath, type RuleProblem } from "./rule-problem.ts";

/** Conditions on a request. All given fields have to match. */
export interface Conditions {
  /** Any of these patterns; see path-pattern.ts. */
  readonly paths?: readonly string[];
  readonly methods?: readonly string[];
  /** Host names in the form of `URL.hostname`, or `*.` and a name for all its subdomains. */
  readonly hosts?: readonly string[];
  /** Maps lower-case header names to their accepted values. `*` accepts any value. */
  readonly headers?: Readonly<Record<string, readonly string[]>>;
  /** The same for query parameters. */
  readonly query?: Readonly<Record<string, readonly string[]>>;
  readonly country?: readonly string[];
  readonly asn?: readonly number[];
}

export interface Match extends Conditions {
  readonly paths: readonly string[];
  /** Requests that match this are not covered. */
  readonly not?: Conditions;
}

/** What happens to a request over the limit: it is rejected, or passed to the origin with an added header. */
export type RuleAction =
  | { readonly kind: "deny"; readonly status: number; readonly body?: string; readonly contentType?: string }
  | { readonly kind: "tag"; readonly header: string };

/**
 * A parsed rule with all defaults applied. A configured rule with plans becomes several of these variants:
 * one for each plan, and one for requests without a plan. A candidate becomes another variant.
 *
 * The variants have different limits. Without RULE_IDS they also have different versions, and therefore
 * separate counters. With RULE_IDS, plans normally share the rule's counters (see `sharesId`), and the
 * candidate has its own.
 */
export interface Rule {
  /** An HTTP token, unique among the configured rules. The name of a candidate ends in `.candidate`. */
  readonly name: string;
  /**
   * The name that clients see. It is set only if an earlier rule's name differs just in case; see
   * display-names.ts.
   */
  readonly toldAs?: string;
  /**
   * 16 hex digits that identify the rule's counters. With RULE_IDS this is the rule's id; see rule-ids.ts.
   * Without it, this is a hash of almost all other fields, and identical rules get different versions; see
   * rule-versions.ts.
   */
  readonly version: string;
  /** Set with RULE_IDS: the version survives edits, and plans share it unless their entry says otherwise. */
  readonly stableId?: true;
  /** Set for a plan that shares its version, and so its counters, with the variant for clients without a plan. */
  readonly sharesId?: true;
  /** The requests that the rule covers; see match.ts. */
  readonly match: Match;
  /** The parts that identify a client, in order; see key-parts.ts. */
  readonly key: readonly string[];
  /**
   * What happens to a request that lacks a part of the key: it is counted by IP address, skipped, or
   * rejected.
   */
  readonly missing: "ip" | "skip" | "deny";
  /** The prefix length that identifies an IPv6 client. */
  readonly ipv6Prefix: number;
  /** The cost allowed per window, worldwide. A limit of 0 rejects every request. */
  readonly limit: number;
  readonly window: DurationMs;
  /** Set only for calendar windows. `window` is then the length of the longest possible day or month. */
  readonly calendar?: Calendar;
  /**
   * The cost, from 1 to `limit`, that a client must spend at one isolate within a window before that isolate
   * contacts the owner. With a threshold of 1 and no grace, every request needs a lease from the owner. For
   * an automatic threshold, this is its initial and highest value.
   */
  readonly threshold: number;
  /** Set only for an automatic threshold: the accepted overshoot, as a fraction of the limit. */
  readonly excessMax?: number;
  /**
   * How much an owner leases to an isolate in advance: at most this fraction of the remaining quota. `auto`
   * follows the isolate's demand, and 0 disables advance leases.
   */
  readonly lease: "auto" | number;
  /**
   * The cost that an isolate may allow beyond `threshold − 1` in a window while it waits for the owner's
   * reply.
   */
  readonly grace: number;
  readonly algorithm: Algorithm;
  /**
   * Set if the rule is a concurrency limit. Each request reserves its cost while it runs, for at most one
   * window, and is charged nothing when it ends.
   */
  readonly atOnce?: true;
  /** The capacity of the token bucket. For other algorithms, this equals the limit. */
  readonly burst: number;
  /**
   * The cost of each request, from 1 to `getCapacity(rule)`. With `costBy`, this is the cost of requests
   * without that header.
   */
  readonly cost: number;
  /** The request header that states the cost, and the highest value it may have. */
  readonly costBy?: { readonly header: string; readonly max: number };
  /** Where the response states the cost. Until then, `cost` is reserved. */
  readonly costAfter?: ResponseCost;
  /** The responses that are charged. If this is absent, all are charged. */
  readonly count?: ResponseCondition;
  /**
   * Set only in rules with plans: the plan that this variant is for. Its name is `undefined` in the variant
   * for requests without a plan.
   */
  readonly plan?: {
    readonly by: string;
    readonly name: string | undefined;
    /** The pattern, if the plan's name is one; see value-pattern.ts. */
    readonly like?: string;
    /** Plans that take precedence over this one. */
    readonly others: readonly string[];
  };
  /** Set for a candidate: a trial limit that is counted alongside a rule and never rejects a request. */
  readonly isCandidate?: true;
  /**
   * The length of the automatic ban that starts with a client's first rejection. If it is `undefined`, the
   * client is allowed again as soon as it has quota.
   */
  readonly blockFor: DurationMs | undefined;
  /** The lengths of the second, third and later bans, if they escalate; see `owner/auto-ban.ts`. */
  readonly blockAgain?: readonly DurationMs[];
  /**
   * The fraction of the limit at which a warning about a client is sent. It is not part of the version, so
   * adding it keeps the counters.
   */
  readonly warnAt?: number;
  /** Set only with `over = "wait"`: how long a request over the limit may wait in the queue. */
  readonly waitMax?: DurationMs;
  /** The number of owner objects that share the rule's keys, a power of two; 0 if each key has its own. */
  readonly owners: number;
  /**
   * What happens while the owner is unreachable: limit locally in each isolate, fail open, or fail closed.
   */
  readonly onFailure: "local" | "open" | "closed";
  /** How long a request waits for the owner. */
  readonly deadline: DurationMs | "auto";
  /** `key` offsets the windows for each client. `clock` starts all clients' windows at the same time. */
  readonly align: "key" | "clock";
  /**
   * The configured value of `strict`, or 0 if the rule is not strict. Every strict rule has a threshold of 1
   * and is exact for any number of isolates. The number only affects the version.
   */
  readonly strict: number;
  /** `auto` finds clients that stay below the threshold at every isolate; see spread-plan.ts. */
  readonly spread: "auto" | "off";
  /** `shadow` counts and reports, but never rejects a request. */
  readonly mode: "enforce" | "shadow";
  /**
   * Records each client's usage by the hour. It is not part of the version, so changing it keeps the
   * counters.
   */
  readonly usage?: true;
  /** Clients that the rule does not cover: IP addresses, CIDR ranges and `header:NAME=VALUE`. */
  readonly allow: readonly string[];
  /** Clients that are always rejected, in the same format. */
  readonly deny: readonly string[];
  readonly action: RuleAction;
}

/**
 * True if a rule rejects requests and reports its quota to clients. Shadow rules and rules with
 * `action.kind = "tag"` do neither.
 */
export const isEnforced = ({ mode, action }: Pick<Rule, "mode" | "action">): boolean =>
  mode === "enforce" && action.kind === "deny";

export type ParsedRules =
  | { readonly ok: true; readonly rules: readonly Rule[] }
  | {
      readonly ok: false;
      readonly problems: readonly RuleProblem[];
      /** The rules that are valid, or still usable without their invalid fields. */
      readonly rules: readonly Rule[];
      /** The skipped rules, by the names used in `problems`. `RULES` stands for the whole list. */
      readonly leftOut: readonly string[];
    };

const EXPECTED_LIST = `a list of 1 to ${RULES_MAX} rules, each a [[vars.RULES]] table`;

/**
 * Parses the rules of a deployment, in any form that `extractRuleList` accepts. Never throws on data from
 * JSON or TOML.
 * @param versions gives identical rules different versions. Pass one resolver for all lists if there are
 *   several.
 * @param ids the variable RULE_IDS, as `parseRuleIds` returns it
 */
export function parseRules(
  input: unknown,
  versions: VersionResolver = createVersionResolver(),
  ids?: RuleIds,
): ParsedRules {
  const list = extractRuleList(input);
  const problems: RuleProblem[] = [];
  if (!Array.isArray(list) || list.length === 0 || list.length > RULES_MAX)
    problems.push(createProblem("RULES", "", quote(list), EXPECTED_LIST));
  if (!Array.isArray(list) || list.length === 0)
    return { ok: false, problems, rules: [], leftOut: ["RULES"] };
  const rules: Rule[] = [];
  const leftOut: string[] = [];
  const names = new Map<string, number>();
  let variantCount = 0;
  // Limits the work for an oversized list.
  list.slice(0, RULES_MAX).forEach((raw: unknown, index) => {
    const positionLabel = `#${index + 1}`;
    const earlierIndex = registerName(names, raw, index);
    const label = earlierIndex === undefined ? getRuleLabel(raw, positionLabel) : positionLabel;
    if (earlierIndex !== undefined) {
      const found = `${quote(getRuleLabel(raw, positionLabel))}, which rule #${earlierIndex + 1} has too`;
      problems.push(createProblem(positionLabel, "name", found, "a name of its own", [index, "name"]));
    }
    const parsed = parseRule(raw, label, ids !== undefined);
    problems.push(...parsed.problems.map((problem) => ({ ...problem, at: [index, ...problem.at] })));
    const ruleVariants =
      earlierIndex === undefined && parsed.rules !== undefined
        ? parsed.rules
        : recoverRule(raw, label, parsed.problems, ids !== undefined);
    variantCount += ruleVariants.length;
    if (ruleVariants.length === 0 || variantCount > VARIANTS_MAX) leftOut.push(label);
    else {
      const versioned = ruleVariants.map((rule) => ({ ...rule, version: versions(rule.version, rule.name) }));
      const assigned = ids && assignIds(versioned, ids);
      rules.push(...(assigned?.rules ?? versioned));
      if (assigned?.takenBy !== undefined)
        problems.push(createTakenIdProblem(label, assigned.takenBy, index));
    }
  });
  if (list.length > RULES_MAX) leftOut.push(`#${RULES_MAX + 1} and all after it`);
  for (const { name, isCandidate } of rules) {
    const index = isCandidate ? names.get(name) : undefined;
    if (index === undefined) continue;
    const found = `${quote(name)}, the name of another rule's candidate`;
    problems.push(createProblem(`#${index + 1}`, "name", found, "a name of its own", [index, "name"]));
  }
  if (variantCount > VARIANTS_MAX)
    problems.push(
      createProblem(
        "RULES",
        "",
        `${variantCount} rules, plans and candidates`,
        `at most ${VARIANTS_MAX} in all`,
      ),
    );
  const finalRules = assignDisplayNames(rules);
  return problems.length > 0
    ? { ok: false, problems, rules: finalRules, leftOut }
    : { ok: true, rules: finalRules };
}

/** Gives one id to a rule with all its plans, and another one to its candidate. */
function assignIds(variants: readonly Rule[], ids: RuleIds): ReturnType<RuleIds["assign"]> {
  const [first, ...plans] = variants.filter(({ isCandidate }) => !isCandidate);
  const assigned = first === undefined ? { rules: [] } : ids.assign([first, ...plans]);
  const candidates = variants.flatMap((rule) => (rule.isCandidate ? ids.assign([rule]).rules : []));
  return { ...assigned, rules: [...assigned.rules, ...candidates] };
}

function createTakenIdProblem(name: string, takenBy: string, index: number): RuleProblem {
  const [found, expected] =
    takenBy === name
      ? [`${quote(name)}, which a different rule of another limiter has too`, "a unique name"]
      : [
          `${quote(name)}, whose entry in RULE_IDS has the id of the rule ${quote(takenBy)}`,
          "one rule per id",
        ];
  return createProblem(
    name,
    "name",
    found,
    `${expected}. Until then, every edit of this rule resets its counters`,
    [index, "name"],
  );
}

/**
 * Parses an invalid rule again without its invalid fields. Each attempt removes the fields that the previous
 * attempt reported. Returns an empty list if the rule cannot be recovered.
 */
function recoverRule(
  raw: unknown,
  label: string,
  problems: readonly RuleProblem[],
  hasIds: boolean,
  attemptsLeft = 3,
): readonly Rule[] {
  const rest = attemptsLeft > 0 && isTable(raw) ? removeInvalidFields(raw, problems) : undefined;
  if (rest === undefined) return [];
  const parsed = parseRule({ ...rest, name: label }, label, hasIds);
  return parsed.rules ?? recoverRule(rest, label, parsed.problems, hasIds, attemptsLeft - 1);
}

/** Returns the label for a rule in problems: its name if that is valid, otherwise its position. */
function getRuleLabel(raw: unknown, positionLabel: string): string {
  const name = isTable(raw) ? raw.name : undefined;
  return v.is(ruleSchema.entries.name, name) ? name : positionLabel;
}

/**
 * Registers the name of the rule at `index`. Returns the index of an earlier rule with the same name, if
 * there is one.
 */
function registerName(names: Map<string, number>, raw: unknown, index: number): number | undefined {
  const name = getRuleLabel(raw, "");
  const earlierIndex = names.get(name);
  if (name !== "" && earlierIndex === undefined) names.set(name, index);
  return earlierIndex;
}

/** Parses one rule. The paths in its problems are relative to the rule. */
function parseRule(
  raw: unknown,
  label: string,
  hasIds: boolean,
): { rules?: readonly Rule[]; problems: readonly RuleProblem[] } {
  if (!isTable(raw)) {
    return {
      problems: [createProblem(label, "", quote(raw), `a table with name, limit and window at least`)],
    };
  }
  // A queueing rule has no local allowance and no advance leases by default. Otherwise new requests would
  // overtake queued ones.
  const queueDefaults = raw.over === "wait" && raw.hold_max === undefined && { threshold: 1, lease: 0 };
  const rewritten = rewriteConcurrentRule({ ...queueDefaults, ...raw }, label);
  const conflicts = findFieldConflicts(rewritten.written, label).map((problem) =>
    relocateProblem(problem, rewritten.toOriginalPath),
  );
  const problems = [
    ...findUnknownFields(raw, label),
    ...rewritten.problems,
    ...findCalendarProblems(raw, label),
    ...conflicts,
  ];
  // `match = false` covers no requests, so only API calls count. Internally this is an empty list of paths,
  // which users cannot configure directly.
  const isApiOnly = raw.match === false;
  const parsed = v.safeParse(ruleSchema, isApiOnly ? { ...rewritten.written, match: {} } : rewritten.written);
  if (parsed.success) {
    const rule = isApiOnly ? { ...parsed.output, match: { path: [] } } : parsed.output;
    return problems.length > 0
      ? { problems }
      : { rules: hasIds ? buildSharedVariants(rule) : buildVariants(rule), problems };
  }
  // Report one problem for each path. A limit of -1.5 is invalid in two ways, but one message is enough.
  const problemsByPath = new Map<string, RuleProblem>();
  for (const issue of parsed.issues) {
    const path = getIssuePath(issue);
    const at = rewritten.toOriginalPath(
      path.map(({ key }) => key).filter((key) => typeof key === "string" || typeof key === "number"),
    );
    const pathKey = JSON.stringify(at);
    const field = formatFieldPath(at);
    const last = path.at(-1);
    // If a table's key is invalid, display the key. A missing field also has the origin "key", but it has no
    // value.
    const isName = last?.origin === "key" && last.value !== undefined;
    const value = describeFound(field, isName ? last.key : last?.value);
    if (!problemsByPath.has(pathKey))
      problemsByPath.set(pathKey, createProblem(label, field, value, describeExpected(field), at));
  }
  return { problems: [...problems, ...problemsByPath.values()] };
}

const relocateProblem = (problem: RuleProblem, mapPath: (at: ProblemPath) => ProblemPath): RuleProblem => {
  const at = mapPath(problem.at);
  return { ...problem, at, field: formatFieldPath(at) };
};

/**
 * Returns the path to the invalid value. Where a list or a single item is allowed, the path leads to the item
 * in the list.
 */
function getIssuePath({ path, issues }: v.BaseIssue<unknown>): readonly v.IssuePathItem[] {
  const nested = issues?.find((issue) => issue.path !== undefined);
  return [...(path ?? []), ...(nested === undefined ? [] : getIssuePath(nested))];
}

/** The suffix of a candidate's name. */
const CANDIDATE_SUFFIX = ".candidate";

/** Splits a configured rule into its variants: one without a plan, one for each plan, and the candidate. */
function buildVariants(config: RuleConfig, build = buildRule): readonly Rule[] {
  const { limits, candidate } = config;
  const rules: Rule[] = [];
  if (limits === undefined) rules.push(build(config));
  else {
    const { by, plans } = limits;
    const names = Object.keys(plans);
    rules.push(build(config, { plan: { by, name: undefined, others: names } }));
    names.forEach((plan, index) => {
      const matching = isPattern(plan) ? { like: plan, others: names.slice(0, index) } : { others: [] };
      const planInfo = { by, name: formatValuePattern(plan), ...matching };
      rules.push(build({ ...config, limit: plans[plan] as number }, { plan: planInfo }));
    });
  }
  if (candidate !== undefined) {
    const { limit, window } = candidate;
    const name = config.name + CANDIDATE_SUFFIX;
    rules.push(
      buildRule({ ...config, name, limit, window, mode: "shadow", deny: [] }, { isCandidate: true }),
    );
  }
  return rules;
}

/**
 * Builds the variants of a rule with a stable id. All limits of a token bucket then share one row. A bucket
 * with a limit of 0 therefore stays a bucket, and a plan's burst scales with its limit. Each variant still
 * has the version that it has without ids.
 */
function buildSharedVariants(config: RuleConfig): readonly Rule[] {
  return buildVariants(config, (variant, variantFields) => {
    const rule = buildRule(variant, variantFields);
    if (config.algorithm !== "token-bucket") return rule;
    if (rule.limit === 0) return { ...rule, algorithm: "token-bucket" };
    if (config.burst === undefined || config.limit === 0) return rule;
    const scaled = withLimit({ limit: config.limit, burst: config.burst }, rule.limit).burst;
    const burst = Math.min(scaled, LIMIT_MAX, Math.floor(LIMIT_TIMES_WINDOW_MAX / rule.window));
    return { ...buildRule({ ...variant, burst }, variantFields), version: rule.version };
  });
}

/**
 * Returns the algorithm that the owner uses. A concurrency limit uses a sliding window that is as long as a
 * request may take.
 */
const toOwnerAlgorithm = (algorithm: RuleConfig["algorithm"]): Algorithm =>
  algorithm === "concurrent" ? "sliding-window" : algorithm;

/** With a limit of 0, a token bucket cannot refill, and isolates must have no local allowance. */
const applyZeroLimit = (config: RuleConfig): RuleConfig => ({
  ...config,
  algorithm: config.algorithm === "token-bucket" ? "sliding-window" : config.algorithm,
  burst: 0,
  threshold: 1,
  lease: 0,
});

function buildRule(input: RuleConfig, variantFields: Pick<Rule, "plan" | "isCandidate"> = {}): Rule {
  const config = resolveCalendarWindow(input.limit > 0 ? input : applyZeroLimit(input));
  const { name, limit, window, calendar, algorithm, deadline, align, spread, mode, missing, allow, deny } =
    config;
  const burst = config.burst ?? limit;
  const { not, ...match } = config.match;
  const [blockFor, ...blockAgain] = [config.block_for].flat();
  const rule = {
    match: {
      ...toConditions(match),
      paths: config.match.path ?? [EVERY_PATH],
      ...(not !== undefined && { not: toConditions(not) }),
    },
    key: config.key,
    missing,
    ipv6Prefix: config.ipv6_prefix,
    limit,
    window,
    ...(calendar !== undefined && { calendar }),
    ...(config.strict === false ? resolveThresholdAndGrace(config) : { threshold: 1, grace: 0 }),
    ...(config.threshold === "auto" && { excessMax: config.excess_max ?? EXCESS_DEFAULT }),
    lease: algorithm === "token-bucket" ? 0 : config.lease,
    algorithm: toOwnerAlgorithm(algorithm),
    ...(algorithm === "concurrent" && { atOnce: true as const }),
    burst,
    ...toCostFields(config.cost),
    ...(config.count !== undefined && { count: omitUndefined(config.count) }),
    ...variantFields,
    blockFor,
    ...(blockAgain.length > 0 && { blockAgain: blockAgain as DurationMs[] }),
    ...(config.warn_at !== undefined && { warnAt: config.warn_at }),
    ...(config.over === "wait" && { waitMax: config.wait_max }),
    owners: config.owners ?? 0,
    onFailure: config.on_failure,
    deadline,
    align,
    strict: config.strict === true ? STRICT_SOURCES : Number(config.strict),
    spread,
    mode,
    allow,
    deny,
    action: toAction(config.action),
    ...(config.usage && { usage: true as const }),
  };
  // A strict rule is hashed with its configured threshold, not with 1. Changing that would change the
  // versions of existing rules and reset their counters.
  const version = computeVersion(
    config.strict === false ? rule : { ...rule, ...resolveThresholdAndGrace(config) },
  );
  return { name, version, ...rule };
}

// The limit of a plan or candidate may be below the configured threshold, so the threshold is capped here.
// The default threshold is also capped at the burst, so that an isolate allows no more at once than a full
// bucket holds.
function resolveThresholdAndGrace(config: Omit<RuleConfig, "window">): Pick<Rule, "threshold" | "grace"> {
  const { algorithm, limit, burst = limit, excess_max: excessMax = EXCESS_DEFAULT } = config;
  const { grace = config.strict === false ? "auto" : 0 } = config;
  const maxCost = Math.min(limit, burst);
  if (config.threshold === "auto")
    return getAutoThresholdAndGrace(
      { algorithm: toOwnerAlgorithm(algorithm), limit, excessMax },
      maxCost,
      grace,
    );
  const threshold = Math.max(1, Math.min(config.threshold ?? getDefaultThreshold(maxCost), limit));
  // The guarantee requires that an isolate's local allowance never exceeds what an owner could grant.
  const graceHeadroom = Math.max(0, maxCost - (threshold - 1));
  return { threshold, grace: Math.min(graceHeadroom, grace === "auto" ? getDefaultGrace(threshold) : grace) };
}

/**
 * Removes `undefined` fields and keeps the order of the others, because the version is a hash of the fields.
 */
const omitUndefined = <T extends object>(fields: T): { [Field in keyof T]?: Exclude<T[Field], undefined> } =>
  Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as T;

const toConditions = ({ path: paths, ...others }: ConditionsConfig): Conditions =>
  omitUndefined({ paths, ...others });

function toCostFields(cost: RuleConfig["cost"]): Pick<Rule, "cost" | "costBy" | "costAfter"> {
  if (typeof cost === "number") return { cost };
  const { by, max, hold = 1 } = cost;
  if (by.startsWith(RESPONSE_JSON_PREFIX))
    return { cost: hold, costAfter: { field: by.slice(RESPONSE_JSON_PREFIX.length), max } };
  const headerCost = { header: by.slice(by.indexOf(":") + 1), max };
  return by.startsWith("header:") ? { cost: 1, costBy: headerCost } : { cost: hold, costAfter: headerCost };
}

function toAction(action: RuleConfig["action"]): RuleAction {
  if (action.kind === "tag") return action;
  const { status, body, content_type: contentType } = action;
  return { kind: "deny", status, ...omitUndefined({ body, contentType }) };
}

/**
 * Hashes a rule into its version. Equivalent spellings get the same version, such as methods in another
 * order, or a path with a trailing slash.
 */
function computeVersion(rule: Omit<Rule, "name" | "version">): string {
  const { paths, methods } = rule.match;
  const [path = EVERY_PATH] = paths;
  const match = [canonicalizePattern(path), methods === undefined ? null : [...methods].sort()];
  const { key, limit, window, threshold, algorithm, onFailure, deadline, align, mode } = rule;
  const baseFields = [match, key, limit, window, threshold, algorithm, onFailure, deadline, align, mode];
  return hashVersion(JSON.stringify([...baseFields, ...getOptionalHashFields(rule)]));
}

/**
 * Returns the fields that are hashed only if a rule uses them. Every newly added field belongs here.
 * Otherwise an upgrade would change the versions of existing rules and reset their counters.
 */
function getOptionalHashFields(rule: Omit<Rule, "name" | "version">): unknown[] {
  const { limit, burst, lease, grace, cost, costBy, blockFor, owners, missing, ipv6Prefix, plan } = rule;
  const { isCandidate, action } = rule;
  const { paths, methods: _, ...conditions } = rule.match;
  const used = {
    ...(rule.excessMax !== undefined && { excessMax: rule.excessMax }),
    ...(burst !== limit && { burst }),
    ...(lease !== 0 && { lease }),
    ...(grace !== 0 && { grace }),
    ...(cost !== 1 && { cost }),
    ...(blockFor !== undefined && { blockFor }),
    ...(rule.blockAgain !== undefined && { blockAgain: rule.blockAgain }),
    ...(rule.waitMax !== undefined && { waitMax: rule.waitMax }),
    ...(owners !== 0 && { owners }),
    ...(rule.strict !== 0 && { strict: rule.strict }),
    ...(rule.spread !== "off" && { spread: rule.spread }),
    ...(paths.length === 0 && { byName: true }),
    ...(paths.length > 1 && { paths: paths.slice(1).map(canonicalizePattern) }),
    ...(Object.keys(conditions).length > 0 && { conditions }),
    ...(missing !== "ip" && { missing }),
    ...(ipv6Prefix !== IPV6_PREFIX_DEFAULT && { ipv6Prefix }),
    ...(costBy !== undefined && { costBy }),
    ...(rule.costAfter !== undefined && { costAfter: rule.costAfter }),
    ...(rule.count !== undefined && { count: rule.count }),
    ...(rule.atOnce === true && { atOnce: true }),
    ...(rule.calendar !== undefined && { calendar: rule.calendar }),
    ...(plan !== undefined && { plan: [plan.by, plan.like ?? plan.name ?? null] }),
    ...(isCandidate === true && { isCandidate }),
    ...(rule.allow.length > 0 && { allow: rule.allow }),
    ...(rule.deny.length > 0 && { deny: rule.deny }),
    ...((action.kind !== "deny" || Object.keys(action).length > 2 || action.status !== 429) && { action }),
  };
  return Object.keys(used).length === 0 ? [] : [used];
}
