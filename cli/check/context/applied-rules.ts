/** Works out which middlewares and calls apply each rule of a deployment, and warns where that is not what was meant. */

import { findNearestWord } from "../../../shared/nearest.ts";
import { quote } from "../../../shared/quote.ts";
import { DECIDING_OPTIONS } from "../../../shared/rules/deciding-options.ts";
import { WHOLE_SITE } from "../../../shared/rules/lists/site-bans.ts";
import type { ProblemPath } from "../../../shared/rules/parsing/rule-problem.ts";
import { findImplicitRule, getDefinition } from "../../../shared/rules/parsing/rule-table.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { listUnappliedFields } from "../../../shared/rules/unapplied-fields.ts";
import type { CodeLocation, RuleUse, SourceLimiter } from "../../source/types.ts";
import { SERVE_LIMITER } from "../../source/uses.ts";
import type { Warning } from "./findings.ts";
import { findReach, formatRoutes } from "./middleware-reach.ts";
import { groupRuleVariants } from "./rule-groups.ts";
import type { ConfiguredRuleSet } from "./rule-sets.ts";

/** A place that applies a rule. With the kind `unknown`, it may do so. With `unreachable`, it gets no route's requests. */
export interface Application extends CodeLocation {
  readonly kind: "middleware" | "call" | "unknown" | "unreachable";
  /** The function or method, such as `protect`. */
  readonly name: string;
  /** Set if the rule has no `match`, and applies only because it is the limiter's only rule. */
  readonly implicit?: true;
  /** The routes that respond before the middleware runs, such as `GET /health`. */
  readonly skippedRoutes?: readonly string[];
  /** Set if the kind is `unknown` because routes may respond before the middleware runs. */
  readonly isOrderUnknown?: true;
}

export type UsageCode =
  | "rule-unused"
  | "match-unused"
  | "implicit-rule"
  | "middleware-unreachable"
  | "match-mounted"
  | "key-overridden"
  | "decided-by-protect"
  | "cost-after-unused";

/** A warning about a place in the code, or about a rule where it is written. */
export type UsageWarning = Omit<Warning<UsageCode>, "at"> &
  ({ readonly location: CodeLocation } | { readonly ruleSet: ConfiguredRuleSet; readonly at: ProblemPath });

interface WrittenRule {
  readonly name: string;
  readonly rule: Rule;
  readonly fields: Readonly<Record<string, unknown>>;
  readonly ruleSet: ConfiguredRuleSet;
  readonly index: number;
}

const formatPlace = ({ file, line }: CodeLocation): string => (line === undefined ? file : `${file}:${line}`);

const matchesRequests = ({ rule }: WrittenRule): boolean => rule.match.paths.length > 0;

const hasOption = ({ options }: RuleUse, rule: string, option: string): boolean =>
  options !== undefined && [...options.common, ...(options.byRule.get(rule) ?? [])].includes(option);

const listWrittenRules = (ruleSet: ConfiguredRuleSet): readonly WrittenRule[] =>
  groupRuleVariants(ruleSet.rules).map(({ name, at: index, rules: [rule] }) => {
    const fields = getDefinition(ruleSet.table ?? {}, name) ?? {};
    return { name, rule, fields, ruleSet, index };
  });

export class AppliedRules {
  readonly warnings: UsageWarning[] = [];
  readonly notes: string[] = [];
  readonly #applications = new Map<string, Application[]>();
  /** The rules that a middleware applies, or may apply. */
  readonly #inMiddleware = new Set<string>();
  /** Warnings about middlewares that do not name the rule. They are dropped if another middleware applies it. */
  readonly #unreached: UsageWarning[] = [];

  /**
   * @param ruleSets all rules of one deployment
   * @param limiters `undefined` if the code that uses the rules was not found
   */
  constructor(ruleSets: readonly ConfiguredRuleSet[], limiters: readonly SourceLimiter[] | undefined) {
    if (
      limiters === undefined ||
      ruleSets.some(({ problems, variables }) => problems.length + variables.length > 0)
    ) {
      return;
    }
    const all = ruleSets.flatMap(listWrittenRules);
    for (const { name } of all) {
      this.#applications.set(name, []);
    }
    const uses = limiters.flatMap((limiter) => {
      const rules = all.filter(({ ruleSet }) => ruleSet.limiters.includes(limiter));
      return limiter.uses.map((use) => ({ limiter, rules, use }));
    });
    for (const { limiter, rules, use } of uses) {
      this.#addUse(limiter, rules, use);
    }
    for (const { rules, use } of uses) {
      for (const written of rules) {
        this.#checkCall(use, written);
        this.#checkBehindProtect(use, written);
      }
    }
    const isUnreached = ({ rule }: UsageWarning): boolean =>
      !this.find(rule)?.some(({ kind }) => kind === "middleware" || kind === "unknown");
    this.warnings.push(...this.#unreached.filter(isUnreached));
    for (const written of all) {
      this.#checkApplied(written);
    }
  }

  /** Returns `undefined` if the code was not examined. */
  find(name: string): readonly Application[] | undefined {
    return this.#applications.get(name);
  }

  #addUse(limiter: SourceLimiter, rules: readonly WrittenRule[], use: RuleUse): void {
    const { kind, name, location } = use;
    this.#checkNames(limiter, rules, use);
    if (kind === "operation") {
      return;
    }
    const implicit = use.appliesMatching === true ? findOnlyRule(limiter, rules) : undefined;
    const isNamed = (written: WrittenRule): boolean => use.rules?.includes(written.name) === true;
    const applied = rules.filter(
      (written) => isNamed(written) || (use.appliesMatching === true && matchesRequests(written)),
    );
    const add = (written: WrittenRule, application: Application): void => {
      this.#applications
        .get(written.name)
        ?.push(application.kind === "middleware" ? this.#checkReach(use, written, application) : application);
      if (kind !== "call") {
        this.#inMiddleware.add(written.name);
      }
    };
    for (const written of rules) {
      if (applied.includes(written)) {
        add(written, { kind, name, ...location });
      } else if (use.rules === undefined) {
        add(written, { kind: "unknown", name, ...location });
      } else if (written === implicit) {
        add(written, { kind, name, ...location, implicit: true });
        const text = `it has no match, but is the limiter's only rule, so this middleware applies it to every request. That stops when you add a second rule. To limit every request, give it match = { path = "/**" }, or name it in the middleware. If only calls use it, give it match = false`;
        this.#warn("implicit-rule", written.name, location, text);
      }
    }
    if (implicit !== undefined && !applied.includes(implicit)) {
      applied.push(implicit);
    }
    for (const written of applied) {
      this.#checkCallbacks(use, written, applied.length > 1);
      this.#checkMount(use, written);
    }
  }

  #checkReach(
    { placements = [], rules, location }: RuleUse,
    { name, rule }: WrittenRule,
    application: Application,
  ): Application {
    const reach = findReach(placements, rule.match);
    if (reach.kind === "unknown") {
      return { ...application, kind: "unknown", isOrderUnknown: true };
    }
    if (reach.kind === "reached") {
      return reach.skippedRoutes.length === 0
        ? application
        : { ...application, skippedRoutes: reach.skippedRoutes };
    }
    const warnings = rules?.includes(name) === true ? this.warnings : this.#unreached;
    warnings.push({ kind: "middleware-unreachable", rule: name, field: "", text: reach.text, location });
    return { ...application, kind: "unreachable" };
  }

  #checkMount({ mountPrefix, location }: RuleUse, { name, rule }: WrittenRule): void {
    if (mountPrefix === undefined) {
      return;
    }
    const path = rule.match.paths.find((each) => `${each}/`.startsWith(`${mountPrefix}/`));
    if (path === undefined) {
      return;
    }
    const text = `Hono's mount removes ${quote(mountPrefix)} from the path before this middleware runs, so ${quote(path)} does not match. Write ${quote(path.slice(mountPrefix.length) || "/")}, or put the middleware on the outer application`;
    this.#warn("match-mounted", name, location, text);
  }

  #warn(kind: UsageWarning["kind"], rule: string, location: CodeLocation, text: string): void {
    this.warnings.push({ kind, rule, field: "", text, location });
  }

  #checkNames({ unreadableNames }: SourceLimiter, rules: readonly WrittenRule[], use: RuleUse): void {
    if (unreadableNames === undefined) {
      return;
    }
    const names = [...new Set([...rules.map(({ name }) => name), ...unreadableNames])];
    const candidates = rules.flatMap(({ ruleSet }) => ruleSet.rules.map(({ name }) => name));
    for (const name of use.rules ?? []) {
      if (names.includes(name) || candidates.includes(name)) {
        continue;
      }
      if (name === WHOLE_SITE && ["block", "unban", "listBlocks"].includes(use.name)) {
        continue;
      }
      const nearest = findNearestWord(name, names);
      const effect =
        use.kind === "middleware" ? "cannot apply it, and can stop the Worker at startup" : "fails";
      const advice =
        nearest === undefined
          ? `The limiter has ${names.map(quote).join(", ") || "no rules"}`
          : `Did you mean ${quote(nearest)}?`;
      this.#warn(
        "unknown-rule",
        name,
        use.location,
        `there is no such rule, so ${use.name} ${effect}. ${advice}`,
      );
    }
  }

  #checkCallbacks({ callbacks }: RuleUse, { name, rule, fields }: WrittenRule, hasOthers: boolean): void {
    const own = callbacks?.byRule.get(name);
    if (hasOthers && callbacks?.key !== undefined && own?.key === undefined && fields.key !== undefined) {
      const text = `this function replaces the rule's own key (${rule.key.join(", ")}), because it applies to all rules of the middleware. Pass it only for the rules that need it: rules: { NAME: { key } }`;
      this.#warn("key-overridden", name, callbacks.key, text);
    }
    const costAfter = own?.costAfter ?? callbacks?.costAfter;
    if (costAfter === undefined || (rule.atOnce !== true && rule.costAfter === undefined)) {
      return;
    }
    const reason = rule.atOnce ? "is a concurrency limit" : "has its own cost from the response";
    const advice =
      hasOthers && own?.costAfter === undefined
        ? "Pass it only for the rules that need it: rules: { NAME: { costAfter } }"
        : "Remove it";
    this.#warn(
      "cost-after-unused",
      name,
      costAfter,
      `costAfter has no effect, because the rule ${reason}. ${advice}`,
    );
  }

  /** Reports an option of `rateLimit` that comes too late, because `protect` applies the rule by its `match`. */
  #checkBehindProtect(use: RuleUse, written: WrittenRule): void {
    const { name, ruleSet } = written;
    const isApplied = use.appliesMatching === true || use.rules?.includes(name) === true;
    if (use.name !== "rateLimit" || !isApplied || !matchesRequests(written)) {
      return;
    }

    for (const outer of ruleSet.limiters.flatMap(({ uses }) => uses)) {
      const appliesByMatch = outer.appliesMatching === true && outer.rules?.includes(name) === false;
      const isInFront =
        outer.name === "protect" &&
        outer.mountPrefix === undefined &&
        findReach(outer.placements ?? [], written.rule.match).kind === "reached";
      const option = DECIDING_OPTIONS.find(
        (each) => hasOption(use, name, each) && !hasOption(outer, name, each),
      );
      if (appliesByMatch && isInFront && outer.options !== undefined && option !== undefined) {
        const text = `protect (${formatPlace(outer.location)}) decides it first, without this middleware's option ${option}. Give the rule match = false and name it in rateLimit on the same paths, or pass the option to protect`;
        this.#warn("decided-by-protect", name, use.location, text);
      }
    }
  }

  /** Reports the fields that cannot apply to a call. Such a field may be meant for a middleware that has the rule too. */
  #checkCall({ shapes, location }: RuleUse, { name, rule }: WrittenRule): void {
    const shape = shapes?.get(name);
    if (shape === undefined) {
      return;
    }
    for (const { field, problem } of listUnappliedFields(rule, shape)) {
      if (field === "key" || !this.#inMiddleware.has(name)) {
        this.#warn("unapplied-field", name, location, problem);
      } else {
        this.notes.push(`${formatPlace(location)}: rule ${quote(name)}: ${problem}`);
      }
    }
  }

  #checkApplied({ name, fields, ruleSet, index }: WrittenRule): void {
    if (fields.match === false || this.#inMiddleware.has(name)) {
      return;
    }
    const warn = (kind: UsageWarning["kind"], field: string, text: string): void => {
      this.warnings.push({
        kind,
        rule: name,
        field,
        text,
        ruleSet,
        at: field === "" ? [index] : [index, field],
      });
    };
    const isCalled = this.#applications.get(name)?.length !== 0;
    if (fields.match !== undefined) {
      const text = `no middleware applies this rule, so the requests that it matches are not limited. Name it in a middleware, or use one without names, such as limiter.protect(app). If only calls, the HTTP API or the service binding use it, write match = false`;
      warn("match-unused", "match", text);
    } else if (!isCalled) {
      const text = `it has no match, and no middleware or call counts requests under it, so it limits nothing. To limit every request, give it match = { path = "/**" }. If only the HTTP API or the service binding uses it, write match = false`;
      warn("rule-unused", "", text);
    }
  }
}

/** Returns the rule that a middleware without names applies although it has no `match`. */
function findOnlyRule(
  { creator, unreadableNames }: SourceLimiter,
  rules: readonly WrittenRule[],
): WrittenRule | undefined {
  const [first] = rules;
  if (creator !== "createLimiter" || unreadableNames?.length !== 0) {
    return undefined;
  }
  return findImplicitRule(first?.ruleSet.table ?? {}) === undefined ? undefined : first;
}

/** For example: `applied by protect (src/index.ts:9), limit (src/login.ts:4)`. */
export function formatApplications(applications: readonly Application[]): string {
  const known = applications.filter(({ kind }) => kind === "middleware" || kind === "call");
  const unknown = applications.find(({ kind }) => kind === "unknown");
  const places = known.map(
    (place) =>
      `${place.name} (${formatPlace(place)})${place.implicit ? " to every request" : ""}${place.skippedRoutes ? ` except on the routes above it (${formatRoutes(place.skippedRoutes)})` : ""}`,
  );
  const [first] = applications;
  if (first === undefined) {
    return "HTTP API or service binding only";
  }
  if (unknown === undefined) {
    return known.length === 0
      ? `not applied: its requests do not reach ${first.name} (${formatPlace(first)})`
      : `applied by ${places.join(", ")}`;
  }
  const reason = `${explainUnknown(unknown)} (${formatPlace(unknown)})`;
  return known.length === 0
    ? `unknown where it applies: ${reason}`
    : `applied by ${places.join(", ")}, and possibly elsewhere: ${reason}`;
}

function explainUnknown({ name, isOrderUnknown }: Application): string {
  if (isOrderUnknown) {
    return `routes may respond before ${name} runs`;
  }
  if (name === SERVE_LIMITER) {
    return "the code that calls connectLimiter was not read";
  }
  return name === "" ? "a limiter's use cannot be followed" : "a rule name is not a constant";
}
