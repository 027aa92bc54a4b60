/** What belongs together in a file: a list of rules, the deployment that it is for, and what is wrong with both. */
import { dirname } from "node:path";
import { parseRules, type Rule } from "../../shared/rules/rule.ts";
import { parseRuleIds, type RuleIds } from "../../shared/rules/rule-ids.ts";
import type { ProblemPath, RuleProblem } from "../../shared/rules/rule-problem.ts";
import { isTable } from "../../shared/rules/rule-schema.ts";
import { rulesOf } from "../../shared/rules/rules-text.ts";
import { readSwitch } from "../../shared/rules/variables.ts";
import { epochMs } from "../../shared/time.ts";
import type { Addition } from "./additions.ts";
import { type Served, servedFiles } from "./assets.ts";
import { type BindingProblem, bindingProblems } from "./bindings.ts";
import type { Code } from "./bundled.ts";
import { withHint } from "./hints.ts";
import { VARIABLE_BYTES_MAX } from "./rule-ids.ts";
import { type Choice, type Scopes, scopesOf } from "./scopes.ts";
import type { Source } from "./source.ts";
import { variableProblems } from "./variables.ts";
import type { Scope } from "./worker-config.ts";

export interface PartOptions extends Choice {
  /** What the Worker's code says. */
  readonly code?: Code | undefined;
  /** One that only lies beside the configuration. */
  readonly unread?: string | undefined;
  /** The version of Wrangler that deploys it, if that is known. */
  readonly wrangler?: string | undefined;
}

/** What belongs together in a file, list by list. */
export function contentsOf(
  source: Source,
  { code = { files: [] }, unread, wrangler, ...choice }: PartOptions,
): { readonly scopes: Scopes | undefined; readonly parts: readonly Part[] } {
  // An option that is an empty list is one all the same; what the Worker of this repository falls back on may be empty.
  const filled = code.files.filter((bundled) => bundled.isOption || listIn(bundled.source).length > 0);
  const scopes =
    source.rulesIn === undefined ? scopesOf(source.config, choice, filled.length > 0) : undefined;
  const parts = scopes?.checked.flatMap((scope) =>
    scopeParts(scope, source, { ...code, files: filled }, { unread, wrangler }),
  ) ?? [filePart(source, undefined)];
  return { scopes, parts };
}

/** One list of rules, and what belongs to it. */
export interface Part {
  readonly env: string | undefined;
  readonly isPreview?: boolean;
  /** The file that the list is in, and where. */
  readonly source: Source;
  readonly at: ProblemPath;
  readonly rules: readonly Rule[];
  /** What stands there. */
  readonly tables: readonly unknown[];
  readonly problems: readonly RuleProblem[];
  /** Their places, and those of bindings, begin at the file that is checked. */
  readonly variables: readonly RuleProblem[];
  readonly bindings: readonly BindingProblem[];
  /** What it needs beside what those say. */
  readonly additions: readonly Addition[];
  readonly served?: Served | undefined;
  /** Whether the variable ENFORCE is off. */
  readonly isOff?: boolean;
  /** The deployment that has these rules; missing for a file of rules alone. */
  readonly scope?: Scope;
}

const listIn = ({ config, rulesIn = "rules" }: Source): readonly unknown[] => {
  const list = config[rulesIn];
  return Array.isArray(list) ? list : [];
};

/** The rules of a file of rules alone. */
const filePart = (source: Source, env: string | undefined, ids?: RuleIds): Part => {
  const { config, rulesIn = "rules" } = source;
  const none = { variables: [], bindings: [], additions: [] };
  return { env, source, at: [rulesIn], ...checkList(config[rulesIn], ids), ...none };
};

/** The rules of a Worker: its variable's, or those of the bundled files. */
function scopeParts(
  scope: Scope,
  source: Source,
  code: Code,
  { unread, wrangler }: Pick<PartOptions, "unread" | "wrangler">,
): readonly Part[] {
  const { env, isPreview, vars, assets } = scope;
  const own = {
    variables: variableProblems(scope, code),
    // Previews that limit nobody are no reason to deploy nothing.
    bindings: isPreview ? [] : bindingProblems(scope, { ...code, wrangler }),
  };
  const served = scope.hasCode ? servedFiles(assets, dirname(source.file)) : undefined;
  const shared = { scope, isPreview, served, isOff: readSwitch(vars.ENFORCE) === false };
  const written = vars.RULES;
  const { ids } = parseRuleIds(vars.RULE_IDS, epochMs(Date.now()));
  const read = code.files.filter(({ isOption }) => written === undefined || isOption);
  if (read.length > 0)
    return read.map((bundled, at) => ({
      ...filePart(bundled.source, env, ids),
      ...shared,
      ...(at === 0 && own),
    }));
  const at = [...scope.at, "vars", "RULES", ...holderIn(written)];
  const { problems, ...list } =
    written === undefined
      ? { rules: [], tables: [], problems: [noRules(code.ownRules, unread)] }
      : checkList(rulesOf(written), ids);
  const additions =
    written === undefined && code.ownRules === undefined && unread === undefined
      ? [{ into: scope.at, at: ["vars", "RULES"], value: [RULE] }]
      : [];
  return [
    {
      env,
      source,
      at,
      ...list,
      problems: [...problems, ...sizeProblem(written)],
      ...own,
      ...shared,
      additions,
    },
  ];
}

/** The first rule of a project, to be changed. */
const RULE = { name: "all", limit: 100, window: "1m" };

function noRules(ownRules: string | undefined, unread: string | undefined): RuleProblem {
  const why =
    ownRules !== undefined
      ? ` (those in the code of ${ownRules} cannot be checked)`
      : unread !== undefined
        ? ` (the Worker's code does not import ${unread})`
        : "";
  const found = `nothing${why}`;
  const allowed =
    'a list of rules as the variable RULES, or a rules.json that the code imports for the option "rules"';
  return { rule: "RULES", field: "", found, allowed, at: [] };
}

/** Under what a variable holds its list, where that is no list itself. */
const holderIn = (written: unknown): ProblemPath =>
  isTable(written) ? [(written.rules ?? written.RULES) === written.rules ? "rules" : "RULES"] : [];

function checkList(list: unknown, ids: RuleIds | undefined): Pick<Part, "rules" | "tables" | "problems"> {
  const parsed = parseRules(list, undefined, ids);
  const tables = Array.isArray(list) ? list : [];
  return parsed.ok
    ? { rules: parsed.rules, tables, problems: [] }
    : { rules: [], tables, problems: parsed.problems.map(withHint) };
}

function sizeProblem(rules: unknown): RuleProblem[] {
  const text = typeof rules === "string" ? rules : (JSON.stringify(rules) ?? "");
  const bytes = new TextEncoder().encode(text).length;
  if (bytes <= VARIABLE_BYTES_MAX) return [];
  const allowed = `${VARIABLE_BYTES_MAX} bytes, for one variable of a Worker holds no more; put the rules into a rules.json that the code imports`;
  return [{ rule: "RULES", field: "", found: `${bytes} bytes as JSON`, allowed, at: [] }];
}
