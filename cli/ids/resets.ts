/** Compares a project with its deployed Worker, and explains for each rule why a deploy would reset its state. */

import { toConfiguredAlgorithm } from "../../shared/algorithms/table.ts";
import { quote } from "../../shared/quote.ts";
import type { CounterIdentity } from "../../shared/rules/ids/counter-identity.ts";
import {
  type CounterShape,
  hashShape,
  type RuleIdEntry,
  variesPerRequest,
} from "../../shared/rules/ids/rule-ids.ts";
import { IPV4_PREFIX_MAX } from "../../shared/rules/parsing/rule-schema.ts";
import type { EpochMs } from "../../shared/time.ts";
import type { ConfigFile } from "../config/config-file.ts";
import type { Project } from "../project/rules.ts";
import type { WarningCode } from "../project/warning-codes.ts";
import { buildEntry, formatEntryLine, formatTime } from "./entry.ts";
import { isSameContent, type StoredRule } from "./stored.ts";

export interface ResetFinding {
  /** A machine-readable code for the finding. */
  readonly kind: WarningCode;
  readonly rule?: string;
  readonly text: string;
}

export interface ResetFindings {
  readonly warnings: readonly ResetFinding[];
  readonly notes: readonly string[];
}

const OPT_IN_COMMAND = "npx --no-install onecount ids --url";

/**
 * Lists the rule fields, by their configuration names, in which the deployed shape differs from the
 * project's.
 */
export function findShapeChanges(
  deployed: Partial<CounterShape>,
  projectShape: CounterShape,
): readonly string[] {
  const describe = (shape: Partial<CounterShape>) => ({
    key: shape.key?.join(),
    // A release that reports no such field counts whole addresses.
    ipv4_prefix: shape.ipv4Prefix ?? IPV4_PREFIX_MAX,
    ipv6_prefix: shape.ipv6Prefix,
    [projectShape.atOnce ? "hold_max" : "window"]: shape.calendar?.unit ?? shape.window,
    time_zone: shape.calendar?.timeZone,
    algorithm: toConfiguredAlgorithm(shape.algorithm, shape.atOnce),
    align: shape.align,
    owners: shape.owners,
  });
  const after: Record<string, unknown> = describe(projectShape);
  return Object.entries(describe(deployed))
    .filter(([field, value]) => value !== undefined && after[field] !== undefined && value !== after[field])
    .map(([field]) => field);
}

export class ResetFinder {
  readonly #project: Project;
  readonly #stored: readonly StoredRule[];
  readonly #format: ConfigFile["format"];
  readonly #now: EpochMs;

  constructor(project: Project, stored: readonly StoredRule[], format: ConfigFile["format"], now: EpochMs) {
    this.#project = project;
    // A candidate never rejects a request, so resetting its counters does no harm.
    this.#stored = stored.filter(({ isCandidate }) => !isCandidate);
    this.#format = format;
    this.#now = now;
  }

  find(): ResetFindings {
    const found = this.#stored.map((rule) => this.#compare(rule));
    return {
      warnings: found.filter((result) => typeof result === "object"),
      notes: found.filter((result) => typeof result === "string"),
    };
  }

  #keepsCounters(projectVersion: string, deployed: string, name: string): boolean {
    const { ids, uncertain } = this.#project;
    return (
      projectVersion === deployed ||
      (ids === undefined && uncertain !== undefined && isSameContent(projectVersion, deployed, name))
    );
  }

  /** Returns a warning, a note, or nothing. */
  #compare(stored: StoredRule): ResetFinding | string | undefined {
    const { name, version } = stored;
    const sameCounters = this.#project.rules.filter((projectRule) =>
      this.#keepsCounters(projectRule.version, version, name),
    );
    const sameName = this.#project.rules.find((projectRule) => projectRule.name === name);
    // Without RULE_IDS, identical rules get their versions by position, so the counters could go to the wrong
    // rule. Only a rule with the same name, or a new rule, counts as the successor.
    const successor =
      sameCounters.find((projectRule) => projectRule.name === name) ??
      sameCounters.find((projectRule) => this.#isNew(projectRule));
    if (successor !== undefined) {
      return (
        this.#comparePlans(stored, successor) ??
        findSplitPlans(stored, successor) ??
        this.#compareNames(stored, successor)
      );
    }
    return sameName === undefined
      ? this.#explainMissing(stored)
      : buildResetFinding(name, this.#explainEdit(stored, sameName));
  }

  #isNew({ name, isCandidate }: CounterIdentity): boolean {
    return !isCandidate && !this.#stored.some((other) => other.name === name);
  }

  #compareNames(
    { name, hasUsage }: StoredRule,
    successor: CounterIdentity,
  ): ResetFinding | string | undefined {
    if (successor.name === name) {
      return undefined;
    }
    const text = `it is renamed to ${quote(successor.name)} and keeps its counters`;
    if (!hasUsage) {
      return `rule ${quote(name)}: ${text}`;
    }
    return { kind: "reset", rule: name, text: `${text}, but its usage records stay under the old name` };
  }

  #comparePlans(stored: StoredRule, projectRule: CounterIdentity): ResetFinding | undefined {
    const lost = Object.entries(stored.plans).flatMap(([plan, version]) => {
      const next = Object.hasOwn(projectRule.plans, plan) ? projectRule.plans[plan] : undefined;
      return this.#keepsCounters(next ?? projectRule.version, version, stored.name) ? [] : [plan];
    });
    if (lost.length === 0) {
      return undefined;
    }
    const plans = `${lost.length === 1 ? "plan" : "plans"} ${lost.map(quote).join(", ")}`;
    const text = `a deploy would reset the counters and automatic bans of the ${plans}, because ${this.#explainPlans(stored, projectRule, lost)}`;
    return { kind: "reset", rule: stored.name, text };
  }

  #explainPlans(stored: StoredRule, projectRule: CounterIdentity, lost: readonly string[]): string {
    if (lost.every((plan) => !Object.hasOwn(projectRule.plans, plan))) {
      return "the project no longer lists them";
    }
    if (this.#lacksIds()) {
      return this.#explainNoIds(stored);
    }
    const { mergeAt } = this.#project.ids?.entries.get(projectRule.name) ?? {};
    const reason =
      mergeAt !== undefined && mergeAt <= this.#now
        ? `merge_at (${formatTime(mergeAt)}) passed before its entry was deployed`
        : "its entry in RULE_IDS does not have their deployed versions";
    return `${reason}. ${this.#adviseEntry(stored, projectRule)}`;
  }

  #explainEdit(stored: StoredRule, projectRule: CounterIdentity): string {
    if (stored.isEmptyBucket && projectRule.stableId) {
      return "it is a token bucket with a limit of 0, which is counted as a sliding window until it has a stable id";
    }
    const changes = findShapeChanges(stored.reported, projectRule.shape);
    if (changes.length > 0) {
      return `it counts differently (${changes.join(", ")})`;
    }
    if (this.#lacksIds()) {
      return this.#explainNoIds(stored);
    }
    return `RULE_IDS does not give it its deployed id. ${this.#adviseEntry(stored, projectRule)}`;
  }

  /** True if an entry cannot simply be added, because a new variable RULE_IDS would reset the rules of a list. */
  #lacksIds(): boolean {
    return this.#project.ids === undefined && this.#project.hasLists;
  }

  #explainNoIds({ stableId }: StoredRule): string {
    return stableId
      ? `the deployed Worker has the variable RULE_IDS and the project does not. Restore it, or run: ${OPT_IN_COMMAND} URL`
      : `it was edited and has no stable id. To keep its state, first run: ${OPT_IN_COMMAND} URL`;
  }

  #explainMissing(stored: StoredRule): ResetFinding | string {
    const { name, reported } = stored;
    const { rules, unreadable } = this.#project;
    if (unreadable !== undefined) {
      return (
        this.#compareUnreadable(stored) ??
        `edits of the rule ${quote(name)} were not checked, because ${unreadable}`
      );
    }
    const added = rules.filter((projectRule) => this.#isNew(projectRule));
    if (added.length === 0) {
      return `rule ${quote(name)} is not in the project, so a deploy removes it`;
    }
    const sameShape = added.filter(({ shape }) => findShapeChanges(reported, shape).length === 0);
    const advice = sameShape.map((projectRule) => {
      const firstStep = this.#lacksIds() ? `Run ${OPT_IN_COMMAND} URL first. ` : "";
      return `. Was it renamed to ${quote(projectRule.name)}? ${firstStep}${this.#adviseEntry(stored, projectRule)}`;
    });
    return buildResetFinding(name, `the project has no rule of this name${advice.join("")}`);
  }

  /**
   * Handles a rule that is defined in code and cannot be read. RULE_IDS still shows whether a deploy would
   * reset the rule even without an edit.
   */
  #compareUnreadable(stored: StoredRule): ResetFinding | undefined {
    const { name, version, shape, stableId } = stored;
    const { limiterIds, ids = stableId ? limiterIds : undefined } = this.#project;
    if (ids === undefined) {
      return stableId ? buildResetFinding(name, this.#explainNoIds(stored)) : undefined;
    }
    const configured = ids.entries.get(name);
    const entry = shape === undefined || configured?.shape === hashShape(shape) ? configured : undefined;
    const id = entry?.version ?? (shape && ids.deriveId(name, hashShape(shape)));
    const isMerged = entry?.mergeAt !== undefined && entry.mergeAt <= this.#now;
    const keepsPlans = Object.entries(stored.plans).every(
      ([plan, planVersion]) => planVersion === ((isMerged ? undefined : entry?.plans.get(plan)) ?? id),
    );
    if (id === version && keepsPlans) {
      return undefined;
    }
    return buildResetFinding(
      name,
      `RULE_IDS does not give it, or its plans, the deployed id. Run: ${OPT_IN_COMMAND} URL`,
    );
  }

  #adviseEntry(stored: StoredRule, projectRule: CounterIdentity): string {
    const entry: RuleIdEntry = buildEntry({ ...stored, shape: projectRule.shape }, this.#now);
    const condition =
      stored.shape === undefined
        ? ", provided that key, ipv4_prefix, ipv6_prefix, align and owners are unchanged"
        : "";
    return `This entry in RULE_IDS keeps its state${condition}: ${formatEntryLine(projectRule.name, entry, this.#format)}`;
  }
}

/** A new plan by method, path or host gets an empty counter for each client, without the state of the rule's own counter. */
function findSplitPlans(stored: StoredRule, { plans, plansBy }: CounterIdentity): ResetFinding | undefined {
  const added = Object.keys(plans).filter((plan) => !Object.hasOwn(stored.plans, plan));
  if (added.length === 0 || !variesPerRequest(plansBy)) {
    return undefined;
  }
  const text = `a deploy would give requests with the ${plansBy} ${added.map(quote).join(" or ")} their own counters. Existing bans, overrides, top-ups and credits would not apply to those requests. Set the bans, overrides and top-ups again after the deploy, or put the new limit into a rule of its own`;
  return { kind: "reset", rule: stored.name, text };
}

const buildResetFinding = (rule: string, reason: string): ResetFinding => ({
  kind: "reset",
  rule,
  text: `a deploy would reset its counters, bans and overrides, because ${reason}`,
});
