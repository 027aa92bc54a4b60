/** Compares a project with its deployed Worker, and explains for each rule why a deploy would reset its state. */
import { quote } from "../../shared/quote.ts";
import type { CounterIdentity } from "../../shared/rules/counter-identity.ts";
import { type CounterShape, hashShape, type RuleIdEntry } from "../../shared/rules/rule-ids.ts";
import type { EpochMs } from "../../shared/time.ts";
import type { Source } from "../check/source.ts";
import { buildEntry, formatEntryLine, formatTime } from "./entry.ts";
import type { Project } from "./project.ts";
import { isSameContent, type StoredRule } from "./stored.ts";

export interface Finding {
  /** What was found, as a word for programs. */
  readonly kind: string;
  readonly rule?: string;
  readonly text: string;
}

export interface Findings {
  readonly warnings: readonly Finding[];
  readonly notes: readonly string[];
}

const OPT_IN = "npx --no-install onecount ids --url";

/** The fields of a rule, as users write them, that differ between the deployed and the project's shape. */
export function findShapeChanges(deployed: Partial<CounterShape>, own: CounterShape): readonly string[] {
  const describe = (shape: Partial<CounterShape>) => ({
    key: shape.key?.join(),
    ipv6_prefix: shape.ipv6Prefix,
    [own.atOnce ? "hold_max" : "window"]: shape.calendar?.unit ?? shape.window,
    time_zone: shape.calendar?.timeZone,
    algorithm: shape.atOnce ? "concurrent" : shape.algorithm,
    align: shape.align,
    owners: shape.owners,
  });
  const after: Record<string, unknown> = describe(own);
  return Object.entries(describe(deployed))
    .filter(([field, value]) => value !== undefined && after[field] !== undefined && value !== after[field])
    .map(([field]) => field);
}

export class ResetFinder {
  readonly #project: Project;
  readonly #stored: readonly StoredRule[];
  readonly #format: Source["format"];
  readonly #now: EpochMs;

  constructor(project: Project, stored: readonly StoredRule[], format: Source["format"], now: EpochMs) {
    this.#project = project;
    // A candidate denies nothing, so its counters are no loss.
    this.#stored = stored.filter(({ isCandidate }) => !isCandidate);
    this.#format = format;
    this.#now = now;
  }

  find(): Findings {
    const found = this.#stored.map((rule) => this.#compare(rule));
    return {
      warnings: found.filter((one) => typeof one === "object"),
      notes: found.filter((one) => typeof one === "string"),
    };
  }

  #isKept(own: string, deployed: string, name: string): boolean {
    const { ids, uncertain } = this.#project;
    return (
      own === deployed || (ids === undefined && uncertain !== undefined && isSameContent(own, deployed, name))
    );
  }

  /** Returns a warning, a note, or nothing. */
  #compare(stored: StoredRule): Finding | string | undefined {
    const { name, version } = stored;
    const keeping = this.#project.rules.filter((own) => this.#isKept(own.version, version, name));
    const named = this.#project.rules.find((own) => own.name === name);
    // Without ids, equal rules get their versions by position. The counters would then go to the wrong rule.
    const heir = keeping.find((own) => own.name === name) ?? keeping.find((own) => this.#isNew(own));
    if (heir !== undefined) return this.#comparePlans(stored, heir) ?? this.#compareNames(stored, heir);
    return named === undefined ? this.#explainMissing(stored) : reset(name, this.#explainEdit(stored, named));
  }

  #isNew({ name, isCandidate }: CounterIdentity): boolean {
    return !isCandidate && !this.#stored.some((other) => other.name === name);
  }

  #compareNames({ name, hasUsage }: StoredRule, heir: CounterIdentity): Finding | string | undefined {
    if (heir.name === name) return undefined;
    const text = `it is renamed to ${quote(heir.name)} and keeps its counters`;
    if (!hasUsage) return `rule ${quote(name)}: ${text}`;
    return { kind: "reset", rule: name, text: `${text}, but its usage records stay under the old name` };
  }

  #comparePlans(stored: StoredRule, own: CounterIdentity): Finding | undefined {
    const lost = Object.entries(stored.plans).flatMap(([plan, version]) => {
      const next = Object.hasOwn(own.plans, plan) ? own.plans[plan] : undefined;
      return this.#isKept(next ?? own.version, version, stored.name) ? [] : [plan];
    });
    if (lost.length === 0) return undefined;
    const plans = `${lost.length === 1 ? "plan" : "plans"} ${lost.map(quote).join(", ")}`;
    const text = `a deploy would reset the counters and automatic bans of the ${plans}, because ${this.#explainPlans(stored, own, lost)}`;
    return { kind: "reset", rule: stored.name, text };
  }

  #explainPlans(stored: StoredRule, own: CounterIdentity, lost: readonly string[]): string {
    if (lost.every((plan) => !Object.hasOwn(own.plans, plan))) return "the project no longer lists them";
    if (this.#project.ids === undefined) return this.#explainNoIds(stored);
    const { mergeAt } = this.#project.ids.entries.get(own.name) ?? {};
    const why =
      mergeAt !== undefined && mergeAt <= this.#now
        ? `merge_at (${formatTime(mergeAt)}) passed before its entry was deployed`
        : "its entry in RULE_IDS does not have their deployed versions";
    return `${why}. ${this.#adviseEntry(stored, own)}`;
  }

  #explainEdit(stored: StoredRule, own: CounterIdentity): string {
    if (stored.isEmptyBucket && own.stableId)
      return "it is a token bucket with a limit of 0, which is counted as a sliding window until it has a stable id";
    const changes = findShapeChanges(stored.reported, own.shape);
    if (changes.length > 0) return `it counts differently (${changes.join(", ")})`;
    if (this.#project.ids === undefined) return this.#explainNoIds(stored);
    return `RULE_IDS does not give it its deployed id. ${this.#adviseEntry(stored, own)}`;
  }

  #explainNoIds({ stableId }: StoredRule): string {
    return stableId
      ? `the deployed Worker has the variable RULE_IDS and the project does not. Restore it, or run: ${OPT_IN} URL`
      : `it was edited and has no stable id. To keep its state, first run: ${OPT_IN} URL`;
  }

  #explainMissing(stored: StoredRule): Finding | string {
    const { name, reported } = stored;
    const { rules, unreadable, ids } = this.#project;
    if (unreadable !== undefined)
      return (
        this.#compareUnreadable(stored) ??
        `edits of the rule ${quote(name)} were not checked, because ${unreadable}`
      );
    const added = rules.filter((own) => this.#isNew(own));
    if (added.length === 0) return `rule ${quote(name)} is not in the project, so a deploy removes it`;
    const alike = added.filter(({ shape }) => findShapeChanges(reported, shape).length === 0);
    const advice = alike.map((own) => {
      const how = ids === undefined ? `Run ${OPT_IN} URL first. ` : "";
      return `. Was it renamed to ${quote(own.name)}? ${how}${this.#adviseEntry(stored, own)}`;
    });
    return reset(name, `the project has no rule of this name${advice.join("")}`);
  }

  /** The code of a rule cannot be read, but RULE_IDS shows whether the rule would be reset even without an edit. */
  #compareUnreadable(stored: StoredRule): Finding | undefined {
    const { name, version, shape, stableId } = stored;
    const { ids } = this.#project;
    if (ids === undefined) return stableId ? reset(name, this.#explainNoIds(stored)) : undefined;
    const written = ids.entries.get(name);
    const entry = shape === undefined || written?.shape === hashShape(shape) ? written : undefined;
    const id = entry?.version ?? (shape && ids.deriveId(name, hashShape(shape)));
    const isMerged = entry?.mergeAt !== undefined && entry.mergeAt <= this.#now;
    const keepsPlans = Object.entries(stored.plans).every(
      ([plan, own]) => own === ((isMerged ? undefined : entry?.plans.get(plan)) ?? id),
    );
    if (id === version && keepsPlans) return undefined;
    return reset(name, `RULE_IDS does not give it, or its plans, the deployed id. Run: ${OPT_IN} URL`);
  }

  #adviseEntry(stored: StoredRule, own: CounterIdentity): string {
    const entry: RuleIdEntry = buildEntry({ ...stored, shape: own.shape }, this.#now);
    const condition =
      stored.shape === undefined ? ", provided that key, ipv6_prefix, align and owners are unchanged" : "";
    return `This entry in RULE_IDS keeps its state${condition}: ${formatEntryLine(own.name, entry, this.#format)}`;
  }
}

const reset = (rule: string, why: string): Finding => ({
  kind: "reset",
  rule,
  text: `a deploy would reset its counters, bans and overrides, because ${why}`,
});
