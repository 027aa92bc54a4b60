/**
 * Reads the rules in `[[vars.RULES]]`.
 *
 *    text ──rulesOf──▶ list ──ruleSchema──▶ written rules ──variantsOf──▶ `Rule`s ──compileMatcher──▶ rules of a request
 *
 * If a rule is wrong, all problems are reported together, so that nobody has to deploy again for each. The
 * rule stays in force without its wrong fields if that is safe (see rule-usable.ts). Otherwise it is left
 * out, and all others apply.
 *
 * Invariant: the same text gives the same versions in every isolate and after every upgrade. A rule's version
 * names its owners, so a different one would lose the counts.
 */
import * as v from "valibot";
import type { Calendar } from "../calendar.ts";
import { withLimit } from "../protocol/limit.ts";
import { quote } from "../quote.ts";
import type { DurationMs } from "../time.ts";
import type { AnswerCost, AnswerTest } from "./answers.ts";
import { asWindowed } from "./at-once.ts";
import { calendarProblems, onCalendar } from "./calendar-window.ts";
import type { Algorithm } from "./capacity.ts";
import { EVERY_PATH, patternMeaning } from "./path-pattern.ts";
import type { RuleIds } from "./rule-ids.ts";
import {
  allowedFor,
  bad,
  fieldOf,
  foundIn,
  type ProblemPath,
  type RuleProblem,
  STRICT_SOURCES,
  sizeProblems,
  unknownFields,
} from "./rule-problem.ts";
import {
  EXCESS_DEFAULT,
  IPV6_PREFIX_DEFAULT,
  isTable,
  LIMIT_MAX,
  LIMIT_TIMES_WINDOW_MAX,
  RESPONSE_JSON,
  RULES_MAX,
  ruleSchema,
  VARIANTS_MAX,
  type WrittenConditions,
  type WrittenRule,
} from "./rule-schema.ts";
import { withoutBad } from "./rule-usable.ts";
import { type Versions, versionHash, versionsApart } from "./rule-versions.ts";
import { rulesOf } from "./rules-text.ts";
import { automaticSilence, graceAuto, thresholdDefault } from "./threshold.ts";
import { toldApart } from "./told-names.ts";
import { isPattern, patternText } from "./value-pattern.ts";

export { capacity } from "./capacity.ts";
export { formatProblem, type ProblemPath, type RuleProblem } from "./rule-problem.ts";

/** Conditions on a request. All given fields have to match. */
export interface Conditions {
  /** Any of these patterns; see path-pattern.ts. */
  readonly paths?: readonly string[];
  readonly methods?: readonly string[];
  /** Host names in the form of `URL.hostname`, or `*.` and a name for all its subdomains. */
  readonly hosts?: readonly string[];
  /** By lower-case header name: any of these values, or `*` for all. */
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

/** The effect of exceeding the limit: the request is denied, or passed to the origin with a header. */
export type RuleAction =
  | { readonly kind: "deny"; readonly status: number; readonly body?: string; readonly contentType?: string }
  | { readonly kind: "tag"; readonly header: string };

/**
 * A complete rule with all defaults. A written rule with plans becomes several of these: one for each plan,
 * and one for requests without a plan. A candidate becomes another one. They have different limits. Without
 * RULE_IDS they also have different versions, and separate counters. With it, only the candidate has.
 */
export interface Rule {
  /** A token, unique among the written rules. The name of a candidate ends in `.candidate`. */
  readonly name: string;
  /** The name shown to clients, if another rule's name differs only in case; see told-names.ts. */
  readonly toldAs?: string;
  /**
   * 16 hex digits that name the rule's counters. With RULE_IDS this is the rule's id; see rule-ids.ts. Without it, this is a
   * hash of all other fields, and equal rules get different versions; see rule-versions.ts.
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
  /** For requests that lack a part of the key: count by address, do not cover, or deny. */
  readonly missing: "ip" | "skip" | "deny";
  /** The prefix length that identifies an IPv6 client. */
  readonly ipv6Prefix: number;
  /** The cost admitted per window, worldwide; 0 admits nothing. */
  readonly limit: number;
  readonly window: DurationMs;
  /** Only for calendar windows, of which `window` is the longest. */
  readonly calendar?: Calendar;
  /**
   * An isolate asks the client's owner once the client has spent this there within a window, from 1 to `limit`.
   * With 1, nothing is admitted without credit from the owner. For an automatic threshold, this is its initial and highest value.
   */
  readonly threshold: number;
  /** Only for an automatic threshold: the share of the limit that may be admitted beyond it. */
  readonly excessMax?: number;
  /**
   * Credit that an owner lends in advance: at most this share of what is left, `auto` for a useful amount, 0
   * for none.
   */
  readonly lease: "auto" | number;
  /** Cost that an isolate may admit beyond `threshold − 1` in a window while the owner has not answered. */
  readonly grace: number;
  readonly algorithm: Algorithm;
  /**
   * Set if the rule limits concurrent requests. Each holds its cost while it runs, at most for a window, and
   * is then charged nothing.
   */
  readonly atOnce?: true;
  /** The content of a full token bucket; for other algorithms, the limit. */
  readonly burst: number;
  /**
   * The cost of each request, from 1 to `capacity`. With `costBy`, the cost of requests without that header.
   */
  readonly cost: number;
  /** The request header that states the cost, and the highest value it may have. */
  readonly costBy?: { readonly header: string; readonly max: number };
  /** Where the response states the cost. Until then, `cost` is reserved. */
  readonly costAfter?: AnswerCost;
  /** The responses that are charged; missing if all are. */
  readonly count?: AnswerTest;
  /**
   * Only in rules with plans: the plan that this rule is for. Its name is `undefined` for requests without a
   * plan.
   */
  readonly plan?: {
    readonly by: string;
    readonly name: string | undefined;
    /** The pattern, if the plan's name is one; see value-pattern.ts. */
    readonly like?: string;
    /** Plans that take precedence over this one. */
    readonly others: readonly string[];
  };
  /** Set for candidates, which are counted beside a rule to test another limit. */
  readonly isCandidate?: true;
  /**
   * How long a client stays barred after its first denial; `undefined` to admit it as soon as there is room.
   */
  readonly blockFor: DurationMs | undefined;
  /** The same for the second time, the third, and so on, if these differ; see owner/penalty.ts. */
  readonly blockAgain?: readonly DurationMs[];
  /** The share of the limit at which a client is warned. Not part of the version, so adding it keeps the counts. */
  readonly warnAt?: number;
  /** Only with `over = "wait"`: how long a request beyond the limit may wait for its turn. */
  readonly waitMax?: DurationMs;
  /** The number of owner objects that share the rule's keys, a power of two; 0 if each key has its own. */
  readonly owners: number;
  /** Decides requests while the owner cannot be reached in time. */
  readonly onFailure: "local" | "open" | "closed";
  /** How long a request waits for the owner. */
  readonly deadline: DurationMs | "auto";
  /** `key` shifts windows for each client, `clock` begins them all at the same time. */
  readonly align: "key" | "clock";
  /**
   * As written in the rule, 0 if not strict. All strict rules have a threshold of 1 and are exact for any
   * number of isolates; the number is only part of the version.
   */
  readonly strict: number;
  /** `auto` finds clients that stay below the threshold at every isolate; see spread-plan.ts. */
  readonly spread: "auto" | "off";
  /** `shadow` counts and reports, but denies nothing. */
  readonly mode: "enforce" | "shadow";
  /** Records each client's usage by the hour. Not part of the version, so switching it keeps the counts. */
  readonly usage?: true;
  /** Clients that the rule does not cover: addresses, ranges and `header:NAME=VALUE`. */
  readonly allow: readonly string[];
  /** Clients that are always refused, in the same form. */
  readonly deny: readonly string[];
  readonly action: RuleAction;
}

/**
 * True if a rule denies requests and reports its quota to clients. Shadow rules and rules with `action.kind =
 * "tag"` do neither.
 */
export const denies = ({ mode, action }: Pick<Rule, "mode" | "action">): boolean =>
  mode === "enforce" && action.kind === "deny";

export type ParsedRules =
  | { readonly ok: true; readonly rules: readonly Rule[] }
  | {
      readonly ok: false;
      readonly problems: readonly RuleProblem[];
      /** The rules that are valid, or still useful without the wrong fields. */
      readonly rules: readonly Rule[];
      /** The other rules, by the names used in `problems`; `RULES` for the whole list. */
      readonly leftOut: readonly string[];
    };

const AS_LIST = `a list of 1 to ${RULES_MAX} rules, each a [[vars.RULES]] table`;

/**
 * Reads the rules of a deployment, in any form that `rulesOf` accepts. Never throws on data from JSON or
 * TOML.
 * @param versions gives equal rules different versions; needed if there are several lists
 * @param ids the variable RULE_IDS, as `parseRuleIds` returns it
 */
export function parseRules(input: unknown, versions: Versions = versionsApart(), ids?: RuleIds): ParsedRules {
  const list = rulesOf(input);
  const problems: RuleProblem[] = [];
  if (!Array.isArray(list) || list.length === 0 || list.length > RULES_MAX)
    problems.push(bad("RULES", "", quote(list), AS_LIST));
  if (!Array.isArray(list) || list.length === 0)
    return { ok: false, problems, rules: [], leftOut: ["RULES"] };
  const rules: Rule[] = [];
  const leftOut: string[] = [];
  const names = new Map<string, number>();
  let variants = 0;
  // Limits the work for an oversized list.
  list.slice(0, RULES_MAX).forEach((written: unknown, at) => {
    const number = `#${at + 1}`;
    const before = nameTakenBy(names, written, at);
    const label = before === undefined ? labelOf(written, number) : number;
    if (before !== undefined) {
      const found = `${quote(labelOf(written, number))}, which rule #${before + 1} has too`;
      problems.push(bad(number, "name", found, "a name of its own", [at, "name"]));
    }
    const parsed = parseRule(written, label, ids !== undefined);
    problems.push(...parsed.problems.map((problem) => ({ ...problem, at: [at, ...problem.at] })));
    const own =
      before === undefined && parsed.rules !== undefined
        ? parsed.rules
        : usableRules(written, label, parsed.problems, ids !== undefined);
    variants += own.length;
    if (own.length === 0 || variants > VARIANTS_MAX) leftOut.push(label);
    else {
      const versioned = own.map((rule) => ({ ...rule, version: versions(rule.version, rule.name) }));
      const assigned = ids && assignIds(versioned, ids);
      rules.push(...(assigned?.rules ?? versioned));
      if (assigned?.takenBy !== undefined) problems.push(reportTakenId(label, assigned.takenBy, at));
    }
  });
  if (list.length > RULES_MAX) leftOut.push(`#${RULES_MAX + 1} and all after it`);
  for (const { name, isCandidate } of rules) {
    const at = isCandidate ? names.get(name) : undefined;
    if (at === undefined) continue;
    const found = `${quote(name)}, the name of another rule's candidate`;
    problems.push(bad(`#${at + 1}`, "name", found, "a name of its own", [at, "name"]));
  }
  if (variants > VARIANTS_MAX)
    problems.push(
      bad("RULES", "", `${variants} rules, plans and candidates`, `at most ${VARIANTS_MAX} in all`),
    );
  const told = toldApart(rules);
  return problems.length > 0 ? { ok: false, problems, rules: told, leftOut } : { ok: true, rules: told };
}

/** Gives one id to a rule with all its plans, and another one to its candidate. */
function assignIds(variants: readonly Rule[], ids: RuleIds): ReturnType<RuleIds["assign"]> {
  const [first, ...plans] = variants.filter(({ isCandidate }) => !isCandidate);
  const assigned = first === undefined ? { rules: [] } : ids.assign([first, ...plans]);
  const candidates = variants.flatMap((rule) => (rule.isCandidate ? ids.assign([rule]).rules : []));
  return { ...assigned, rules: [...assigned.rules, ...candidates] };
}

function reportTakenId(name: string, takenBy: string, at: number): RuleProblem {
  const [found, allowed] =
    takenBy === name
      ? [`${quote(name)}, which a different rule of another limiter has too`, "a unique name"]
      : [
          `${quote(name)}, whose entry in RULE_IDS has the id of the rule ${quote(takenBy)}`,
          "one rule per id",
        ];
  return bad(name, "name", found, `${allowed}. Until then, every edit of this rule resets its counters`, [
    at,
    "name",
  ]);
}

/**
 * A wrong rule without its wrong fields, if it is still useful. Each turn removes the problems found by the
 * previous one.
 */
function usableRules(
  written: unknown,
  label: string,
  problems: readonly RuleProblem[],
  hasIds: boolean,
  turns = 3,
): readonly Rule[] {
  const rest = turns > 0 && isTable(written) ? withoutBad(written, problems) : undefined;
  if (rest === undefined) return [];
  const parsed = parseRule({ ...rest, name: label }, label, hasIds);
  return parsed.rules ?? usableRules(rest, label, parsed.problems, hasIds, turns - 1);
}

/** The rule's name in problems: its own if that is valid, otherwise its number. */
function labelOf(written: unknown, number: string): string {
  const name = isTable(written) ? written.name : undefined;
  return v.is(ruleSchema.entries.name, name) ? name : number;
}

/** Registers the name of rule `at`. Returns the earlier rule with the same name, if there is one. */
function nameTakenBy(names: Map<string, number>, written: unknown, at: number): number | undefined {
  const name = labelOf(written, "");
  const before = names.get(name);
  if (name !== "" && before === undefined) names.set(name, at);
  return before;
}

/** Reads one rule. Places in its problems are relative to the rule. */
function parseRule(
  written: unknown,
  label: string,
  hasIds: boolean,
): { rules?: readonly Rule[]; problems: readonly RuleProblem[] } {
  if (!isTable(written)) {
    return { problems: [bad(label, "", quote(written), `a table with name, limit and window at least`)] };
  }
  // Credit that isolates spend without asking would go past the requests that wait.
  const inOrder = written.over === "wait" && written.hold_max === undefined && { threshold: 1, lease: 0 };
  const reread = asWindowed({ ...inOrder, ...written }, label);
  const sizes = sizeProblems(reread.written, label).map((problem) => moved(problem, reread.placeOf));
  const problems = [
    ...unknownFields(written, label),
    ...reread.problems,
    ...calendarProblems(written, label),
    ...sizes,
  ];
  // `match = false` means no requests. Internally this is an empty list of paths, which cannot be written
  // directly.
  const isByName = written.match === false;
  const parsed = v.safeParse(ruleSchema, isByName ? { ...reread.written, match: {} } : reread.written);
  if (parsed.success) {
    const rule = isByName ? { ...parsed.output, match: { path: [] } } : parsed.output;
    return problems.length > 0
      ? { problems }
      : { rules: hasIds ? buildSharedVariants(rule) : variantsOf(rule), problems };
  }
  // One problem for each place: a limit of -1.5 is wrong in two ways, but one message is enough.
  const found = new Map<string, RuleProblem>();
  for (const issue of parsed.issues) {
    const path = pathOf(issue);
    const at = reread.placeOf(
      path.map(({ key }) => key).filter((key) => typeof key === "string" || typeof key === "number"),
    );
    const place = JSON.stringify(at);
    const field = fieldOf(at);
    const last = path.at(-1);
    // For a wrong name, show the name; a missing one has no value.
    const isName = last?.origin === "key" && last.value !== undefined;
    const value = foundIn(field, isName ? last.key : last?.value);
    if (!found.has(place)) found.set(place, bad(label, field, value, allowedFor(field), at));
  }
  return { problems: [...problems, ...found.values()] };
}

const moved = (problem: RuleProblem, placeOf: (at: ProblemPath) => ProblemPath): RuleProblem => {
  const at = placeOf(problem.at);
  return { ...problem, at, field: fieldOf(at) };
};

/**
 * The path to the wrong value. Where a list or a single item is allowed, it leads to the item in the list.
 */
function pathOf({ path, issues }: v.BaseIssue<unknown>): readonly v.IssuePathItem[] {
  const within = issues?.find((issue) => issue.path !== undefined);
  return [...(path ?? []), ...(within === undefined ? [] : pathOf(within))];
}

/** The end of a candidate's name. */
const CANDIDATE = ".candidate";

/** Splits a written rule into one without a plan, one for each plan, and the candidate. */
function variantsOf(written: WrittenRule, build = complete): readonly Rule[] {
  const { limits, candidate } = written;
  const rules: Rule[] = [];
  if (limits === undefined) rules.push(build(written));
  else {
    const { by, plans } = limits;
    const names = Object.keys(plans);
    rules.push(build(written, { plan: { by, name: undefined, others: names } }));
    names.forEach((plan, at) => {
      const own = isPattern(plan) ? { like: plan, others: names.slice(0, at) } : { others: [] };
      const named = { by, name: patternText(plan), ...own };
      rules.push(build({ ...written, limit: plans[plan] as number }, { plan: named }));
    });
  }
  if (candidate !== undefined) {
    const { limit, window } = candidate;
    const name = written.name + CANDIDATE;
    rules.push(
      complete({ ...written, name, limit, window, mode: "shadow", deny: [] }, { isCandidate: true }),
    );
  }
  return rules;
}

/**
 * The variants of a rule with a stable id. All limits of a token bucket then work on the same row, so the bucket stays a bucket
 * with a limit of 0, and a plan's burst follows its limit. Each variant still has the version that it has without ids.
 */
function buildSharedVariants(written: WrittenRule): readonly Rule[] {
  return variantsOf(written, (variant, own) => {
    const rule = complete(variant, own);
    if (written.algorithm !== "token-bucket") return rule;
    if (rule.limit === 0) return { ...rule, algorithm: "token-bucket" };
    if (written.burst === undefined || written.limit === 0) return rule;
    const scaled = withLimit({ limit: written.limit, burst: written.burst }, rule.limit).burst;
    const burst = Math.min(scaled, LIMIT_MAX, Math.floor(LIMIT_TIMES_WINDOW_MAX / rule.window));
    return { ...complete({ ...variant, burst }, own), version: rule.version };
  });
}

/**
 * The owner's algorithm. Concurrent requests are counted in a window that is as long as a request may take.
 */
const windowedAs = (algorithm: WrittenRule["algorithm"]): Algorithm =>
  algorithm === "concurrent" ? "sliding-window" : algorithm;

/** With a limit of 0, no bucket can fill, and no isolate may admit anything silently. */
const withoutAny = (written: WrittenRule): WrittenRule => ({
  ...written,
  algorithm: written.algorithm === "token-bucket" ? "sliding-window" : written.algorithm,
  burst: 0,
  threshold: 1,
  lease: 0,
});

function complete(said: WrittenRule, own: Pick<Rule, "plan" | "isCandidate"> = {}): Rule {
  const written = onCalendar(said.limit > 0 ? said : withoutAny(said));
  const { name, limit, window, calendar, algorithm, deadline, align, spread, mode, missing, allow, deny } =
    written;
  const burst = written.burst ?? limit;
  const { not, ...match } = written.match;
  const [blockFor, ...blockAgain] = [written.block_for].flat();
  const rule = {
    match: {
      ...conditionsOf(match),
      paths: written.match.path ?? [EVERY_PATH],
      ...(not !== undefined && { not: conditionsOf(not) }),
    },
    key: written.key,
    missing,
    ipv6Prefix: written.ipv6_prefix,
    limit,
    window,
    ...(calendar !== undefined && { calendar }),
    ...(written.strict === false ? silenceOf(written) : { threshold: 1, grace: 0 }),
    ...(written.threshold === "auto" && { excessMax: written.excess_max ?? EXCESS_DEFAULT }),
    lease: algorithm === "token-bucket" ? 0 : written.lease,
    algorithm: windowedAs(algorithm),
    ...(algorithm === "concurrent" && { atOnce: true as const }),
    burst,
    ...costOf(written.cost),
    ...(written.count !== undefined && { count: present(written.count) }),
    ...own,
    blockFor,
    ...(blockAgain.length > 0 && { blockAgain: blockAgain as DurationMs[] }),
    ...(written.warn_at !== undefined && { warnAt: written.warn_at }),
    ...(written.over === "wait" && { waitMax: written.wait_max }),
    owners: written.owners ?? 0,
    onFailure: written.on_failure,
    deadline,
    align,
    strict: written.strict === true ? STRICT_SOURCES : Number(written.strict),
    spread,
    mode,
    allow,
    deny,
    action: actionOf(written.action),
    ...(written.usage && { usage: true as const }),
  };
  // Strict rules have always been hashed with their written threshold. Changing that would change the version
  // and lose the counts.
  const version = versionOf(written.strict === false ? rule : { ...rule, ...silenceOf(written) });
  return { name, version, ...rule };
}

// The limit of a plan or candidate may be below the written threshold, so it is capped here. By default, an
// isolate should also not admit more at once than a full bucket holds.
function silenceOf(written: Omit<WrittenRule, "window">): Pick<Rule, "threshold" | "grace"> {
  const { algorithm, limit, burst = limit, excess_max: excessMax = EXCESS_DEFAULT } = written;
  const { grace = written.strict === false ? "auto" : 0 } = written;
  const most = Math.min(limit, burst);
  if (written.threshold === "auto")
    return automaticSilence({ algorithm: windowedAs(algorithm), limit, excessMax }, most, grace);
  const threshold = Math.max(1, Math.min(written.threshold ?? thresholdDefault(most), limit));
  // The guarantee requires that an isolate never admits more by itself than an owner could grant.
  const left = Math.max(0, most - (threshold - 1));
  return { threshold, grace: Math.min(left, grace === "auto" ? graceAuto(threshold) : grace) };
}

/** Removes missing fields and keeps the order, because the version is a hash of the fields. */
const present = <T extends object>(fields: T): { [Field in keyof T]?: Exclude<T[Field], undefined> } =>
  Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as T;

const conditionsOf = ({ path: paths, ...others }: WrittenConditions): Conditions =>
  present({ paths, ...others });

function costOf(cost: WrittenRule["cost"]): Pick<Rule, "cost" | "costBy" | "costAfter"> {
  if (typeof cost === "number") return { cost };
  const { by, max, hold = 1 } = cost;
  if (by.startsWith(RESPONSE_JSON))
    return { cost: hold, costAfter: { field: by.slice(RESPONSE_JSON.length), max } };
  const said = { header: by.slice(by.indexOf(":") + 1), max };
  return by.startsWith("header:") ? { cost: 1, costBy: said } : { cost: hold, costAfter: said };
}

function actionOf(action: WrittenRule["action"]): RuleAction {
  if (action.kind === "tag") return action;
  const { status, body, content_type: contentType } = action;
  return { kind: "deny", status, ...present({ body, contentType }) };
}

/**
 * Different spellings of the same rule get the same version: methods in any order, a path with a trailing
 * slash.
 */
function versionOf(rule: Omit<Rule, "name" | "version">): string {
  const { paths, methods } = rule.match;
  const [path = EVERY_PATH] = paths;
  const match = [patternMeaning(path), methods === undefined ? null : [...methods].sort()];
  const { key, limit, window, threshold, algorithm, onFailure, deadline, align, mode } = rule;
  const meaning = [match, key, limit, window, threshold, algorithm, onFailure, deadline, align, mode];
  return versionHash(JSON.stringify([...meaning, ...laterMeaning(rule)]));
}

/**
 * Fields added by later releases are included only if a rule uses them. Otherwise an upgrade would change the
 * version of existing rules and lose their counts.
 */
function laterMeaning(rule: Omit<Rule, "name" | "version">): unknown[] {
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
    ...(paths.length > 1 && { paths: paths.slice(1).map(patternMeaning) }),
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
