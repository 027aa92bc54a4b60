/** What the rules check finds in a file that was read already, as data. */
import { explainBound } from "../../shared/rules/bound.ts";
import { formatNotes } from "../../shared/rules/check/formats.ts";
import { explainSwitches } from "../../shared/rules/check/switches.ts";
import { writtenRules } from "../../shared/rules/check/written.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import type { ProblemPath, RuleProblem } from "../../shared/rules/rule-problem.ts";
import { epochMs } from "../../shared/time.ts";
import { findRuleOptions } from "../ids/rule-options.ts";
import { type Block, blocksOf } from "./additions.ts";
import { filesNote } from "./assets.ts";
import { type BindingProblem, findsOwner } from "./bindings.ts";
import { findCacheWarnings } from "./cache.ts";
import { type CostReport, costReport, MIX_DEFAULT, type Mix } from "./cost.ts";
import { freePlanNotes, notesOf, warningNotes } from "./notes.ts";
import { contentsOf, type Part, type PartOptions } from "./parts.ts";
import type { Position } from "./places.ts";
import { proxyWarnings } from "./proxies.ts";
import { findSignalWarnings } from "./request-signal.ts";
import { checkEntries, findIdWarnings } from "./rule-ids.ts";
import type { Source } from "./source.ts";
import { codeWarnings, domainWarnings, filesAloneWarnings, unlimitedWarnings } from "./unlimited.ts";
import { type Warning, warningsOf } from "./warnings.ts";
import type { Scope } from "./worker-config.ts";

/** What tells where something was found: in another file than the one checked, and in an environment, if in one. */
interface Whereabouts extends Partial<Position> {
  readonly file?: string;
  readonly env?: string;
  /** Only of previews: those of the environment, or of the top level. */
  readonly previews?: true;
}

/** A finding, its path turned into a line and a column where it has a place. */
export type Found<T extends { readonly at: ProblemPath }> = Omit<T, "at"> & Whereabouts;

export type CheckedRule = Rule & {
  readonly guarantee: string;
  /** What the guarantee does not say of the switches that are on, a sentence each. */
  readonly switches: readonly string[];
  /** Only where the variable ENFORCE is off, and nothing is denied. */
  readonly enforced?: false;
} & Pick<Whereabouts, "env" | "previews">;

/** Of a binding or a class. */
export type FoundBinding = Found<Omit<BindingProblem, "additions">> & {
  /** The lines that put it right; empty where something has to be changed instead. */
  readonly snippet: string;
};

export interface CheckReport {
  readonly ok: boolean;
  /** As the Worker holds them: a rule with plans is several, a candidate one more. None of a list with problems. */
  readonly rules: readonly CheckedRule[];
  readonly problems: readonly Found<RuleProblem>[];
  readonly bindings: readonly FoundBinding[];
  /** All that has to be added to the file, ready to be pasted. */
  readonly add: readonly Found<Block & { readonly at: ProblemPath }>[];
  /** Nothing wrong, but perhaps not what was meant. */
  readonly warnings: readonly Found<Warning>[];
  /** Worth knowing before a deploy. */
  readonly notes: readonly string[];
  readonly cost: CostReport;
}

export interface CheckOptions extends PartOptions {
  /** The traffic that costs are told for. */
  readonly mix?: Mix;
}

/** A list of rules as it stands there. */
export interface RuleList {
  readonly env: string | undefined;
  /** One for each written rule. */
  readonly tables: readonly unknown[];
  /** Of the Worker that has it; none in a file of rules alone. */
  readonly vars: Scope["vars"];
  /** The file that it is in. */
  readonly source: Source;
  readonly served: Part["served"];
}

export function ruleLists(source: Source, options: CheckOptions): readonly RuleList[] {
  const { scopes, parts } = contentsOf(source, options);
  const varsOf = (env: string | undefined) => scopes?.checked.find((scope) => scope.env === env)?.vars ?? {};
  return parts.map(({ env, tables, source, served }) => ({ env, tables, source, served, vars: varsOf(env) }));
}

/** Checks what stands in a file. */
export function checkSource(source: Source, options: CheckOptions = {}): CheckReport {
  const { mix = MIX_DEFAULT, code = { files: [] } } = options;
  const { scopes, parts } = contentsOf(source, options);
  /** Puts a line and a column to a finding, whose path begins at the file or at a list of rules in it. */
  const found = <T extends { readonly at: ProblemPath }>(
    part: Pick<Part, "env" | "isPreview">,
    from: Source,
    { at, ...rest }: T,
  ): Found<T> => ({
    ...rest,
    ...(from !== source && { file: from.file }),
    ...from.placeOf(at),
    ...whereOf(part),
  });
  const inList = <T extends { readonly at: ProblemPath }>(part: Part, finding: T): Found<T> =>
    found(part, part.source, { ...finding, at: [...part.at, ...finding.at] });
  const problems = parts.flatMap((part) => [
    ...part.problems.map((problem) => inList(part, problem)),
    ...part.variables.map((problem) => found(part, source, problem)),
  ]);
  const missing = parts.flatMap((part) => part.bindings.map((problem) => ({ part, problem })));
  // What environments inherit is told of once.
  const distinct = new Map(
    missing.map((one) => [JSON.stringify([one.problem.at, one.problem.message]), one]),
  );
  const bindings = Array.from(distinct.values(), ({ part, problem: { additions, ...problem } }) => ({
    ...found(part, source, problem),
    snippet: textOf(blocksOf(source, additions)),
  }));
  const additions = parts.flatMap((part) => [
    ...part.bindings.flatMap((one) => one.additions),
    ...part.additions,
  ]);
  const rules = parts.flatMap((part) =>
    part.rules.map((rule) => ({
      ...rule,
      guarantee: explainBound(rule),
      switches: explainSwitches(rule),
      ...(part.isOff === true && { enforced: false as const }),
      ...whereOf(part),
    })),
  );
  const idle = scopes?.checked.filter((scope) => scope.isPreview && !findsOwner(scope)) ?? [];
  const entries = (scopes?.checked ?? [])
    .filter(({ vars }) => vars.RULE_IDS !== undefined)
    .map((scope) => {
      const own = parts.filter((part) => part.scope === scope);
      // The variable RULES is not among the parts if the code imports a file of rules.
      const isHidden = scope.vars.RULES !== undefined && own.some((part) => part.source !== source);
      const isComplete = !isHidden && findRuleOptions(code).every(({ isFile }) => isFile);
      return {
        scope,
        ...checkEntries(scope, own, { isComplete, format: source.format, now: epochMs(Date.now()) }),
      };
    });
  return {
    ok: problems.length === 0 && bindings.length === 0,
    rules,
    problems,
    bindings,
    add: blocksOf(source, additions).map((block) =>
      found({ env: undefined }, source, { ...block, at: block.into }),
    ),
    warnings: [
      ...parts.flatMap((part) => {
        const written = writtenRules(part.rules);
        return [
          ...warningsOf(written, part.tables, part.served, code.customers),
          ...findSignalWarnings(written, part.scope?.compatibilityFlags),
          ...findIdWarnings(part),
        ].map((warning) => inList(part, warning));
      }),
      ...[
        ...unlimitedWarnings([...(scopes?.withoutRules ?? []), ...idle]),
        ...filesAloneWarnings(scopes?.checked ?? []),
        ...proxyWarnings(scopes?.checked ?? []),
        ...domainWarnings(code, scopes?.checked ?? []),
        ...findCacheWarnings(scopes?.checked ?? [], code),
      ].map((warning) => found({ env: undefined }, source, warning)),
      ...entries.flatMap(({ scope, warnings }) => warnings.map((warning) => found(scope, source, warning))),
      ...(scopes === undefined ? [] : codeWarnings(code)),
    ],
    notes: [
      ...(scopes === undefined ? [] : notesOf(scopes, code)),
      ...new Set(parts.flatMap(({ served }) => filesNote(served))),
      ...(scopes === undefined ? [] : warningNotes(rules, scopes)),
      ...new Set(entries.flatMap(({ notes }) => notes)),
      ...freePlanNotes(rules),
      ...formatNotes(rules),
    ],
    cost: costReport(rules, mix),
  };
}

const textOf = (blocks: readonly Block[]): string => blocks.map(({ text }) => text).join("\n\n");

const whereOf = ({
  env,
  isPreview,
}: Pick<Part, "env" | "isPreview">): Pick<Whereabouts, "env" | "previews"> => ({
  ...(env !== undefined && { env }),
  ...(isPreview === true && { previews: true }),
});
