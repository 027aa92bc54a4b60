/** Plans the conversion of a project's lists, and verifies that it resets nothing. Ends the command otherwise. */
import { relative, resolve } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { quote } from "../../shared/quote.ts";
import { findImplicitRule } from "../../shared/rules/parsing/rule-table.ts";
import { extractRules } from "../../shared/rules/parsing/rules-text.ts";
import type { EpochMs } from "../../shared/time.ts";
import { findSizeProblems } from "../check/rule-sets.ts";
import { type ConfigFile, getFileRules, parseConfigFile } from "../config/config-file.ts";
import { editConfig } from "../config/edit/edit-config.ts";
import type { FileChange } from "../config/edit/files.ts";
import { listSiblingConfigs } from "../config/project-files.ts";
import { findIdsSizeProblems } from "../config/variable-size.ts";
import type { Scope } from "../config/worker-config.ts";
import {
  buildIdTable,
  explainPlans,
  listDistinctScopes,
  listIdChanges,
  planUpdate,
  refuseScope,
} from "../ids/update.ts";
import { getCodeRules } from "../project/limiter-tables.ts";
import { describeScope, type Project, readCode, readProject } from "../project/rules.ts";
import { tryReadConfigFile } from "../project/workers.ts";
import type { DeployedRules } from "../remote/deployed.ts";
import { getModules } from "../source/analysis.ts";
import type { SourceModule } from "../source/module.ts";
import type { SourceLimiter } from "../source/types.ts";
import { type Format, removeField, replaceList } from "./edit.ts";
import { type Conversion, convertList, EVERY_REQUEST, findDifference, mayApplyByMatch } from "./to-table.ts";

type List = Parameters<typeof convertList>[0];

export interface ConversionPlan {
  readonly changes: readonly FileChange[];
  readonly notes: readonly string[];
}

const asList = (rules: unknown): List | undefined =>
  Array.isArray(rules) && rules.length > 0 ? rules : undefined;

const getVariablePath = ({ at }: Scope, name: string): readonly string[] => [...at.map(String), "vars", name];

const findScope = (source: ConfigFile, { at }: Scope): Scope =>
  listDistinctScopes(source).find((scope) => isDeepStrictEqual(scope.at, at)) as Scope;

/** Returns the rules files in the list form that a deployment uses. */
const listFiles = (code: Project["code"], { vars }: Scope): readonly ConfigFile[] =>
  code.files
    .filter(({ isOption, source }) => (isOption || vars.RULES === undefined) && asList(getFileRules(source)))
    .map(({ source }) => source);

const listCreatedLimiters = ({ code }: Project): readonly SourceLimiter[] =>
  code.sourceRules.limiters?.filter(({ creator }) => creator === "createLimiter") ?? [];

const listCodeNames = (limiter: SourceLimiter): readonly string[] => [
  ...Object.keys(getCodeRules(limiter)),
  ...(limiter.unreadableNames ?? []),
];

export function planConversion(
  source: ConfigFile,
  projects: readonly Project[],
  deployed: DeployedRules | undefined,
  now: EpochMs,
): ConversionPlan {
  const planner = new Planner(source, now);
  const withLists = projects.filter(
    ({ scope, code, problems }) =>
      problems.length > 0 ||
      asList(extractRules(scope.vars.RULES)) !== undefined ||
      listFiles(code, scope).length > 0,
  );
  for (const project of withLists) {
    planner.checkNames(project);
  }
  for (const project of withLists) {
    planner.pinIds(project, deployed);
  }
  const pinned = planner.source;
  for (const project of withLists) {
    planner.convertVariable(project);
  }
  for (const project of withLists) {
    planner.convertFiles(project);
  }
  // With --url the ids are the deployed ones, which the project may have lost through an edit.
  for (const project of withLists) {
    planner.verifyIds(
      deployed === undefined
        ? project
        : readProject(pinned, findScope(pinned, project.scope), now, project.code),
    );
  }
  const inCode = projects
    .flatMap(({ code }) => code.sourceRules.lists)
    .filter((list) => asList(getFileRules(list.source)));
  const codeNotes = inCode.map(
    ({ source: { file } }) =>
      `the list in ${file} is code, which this command does not rewrite. Before you move its rules to createLimiter, run: npx --no-install onecount ids --url URL`,
  );
  return { changes: planner.listChanges(), notes: [...new Set([...planner.notes, ...codeNotes])] };
}

class Planner {
  /** The configuration with the edits so far. */
  source: ConfigFile;
  readonly notes: string[] = [];
  readonly #original: ConfigFile;
  readonly #now: EpochMs;
  /** The converted rules files, by their paths. */
  readonly #files = new Map<string, { readonly before: ConfigFile; readonly after: ConfigFile }>();

  constructor(source: ConfigFile, now: EpochMs) {
    this.source = source;
    this.#original = source;
    this.#now = now;
  }

  listChanges(): readonly FileChange[] {
    return [{ before: this.#original, after: this.source }, ...this.#files.values()]
      .filter(({ before, after }) => before.text !== after.text)
      .map(({ before, after }) => ({ file: before.file, before: before.text, after: after.text ?? "" }));
  }

  #refuse({ scope }: Project, reason: string): never {
    return refuseScope(this.#original, scope, reason);
  }

  #edit(
    project: Project,
    source: ConfigFile,
    edit: (text: string, format: Format) => string | undefined,
  ): ConfigFile {
    const text = source.format === "cf" ? undefined : edit(source.text ?? "", source.format);
    return text === undefined
      ? this.#refuse(
          project,
          `${source.file} cannot be edited safely. Run onecount ids, and then rewrite the list yourself`,
        )
      : parseConfigFile(source.file, text);
  }

  /** Refuses the names of RULES that would mean something else in one table with the rules in code. */
  checkNames(project: Project): void {
    const names = asList(extractRules(project.scope.vars.RULES))?.map((rule) => String(rule?.name)) ?? [];
    for (const limiter of listCreatedLimiters(project)) {
      const own = listCodeNames(limiter);
      const shared = own.find((name) => names.includes(name));
      if (shared !== undefined) {
        this.#refuse(
          project,
          `the rule ${quote(shared)} is both in RULES and in ${limiter.location.file}. The rule in code applies now, but a table would change it. Delete it from RULES, and run this again`,
        );
      }
      if (project.problems.length === 0) {
        this.#requireOrder(project, [...own, ...names]);
      }
    }
  }

  /** Adds the entries of RULE_IDS that give the rules their current ids. */
  pinIds(project: Project, deployed: DeployedRules | undefined): void {
    const update = planUpdate(this.#original, project, deployed, this.#now);
    if (update === undefined) {
      return;
    }
    const [tooLarge] = findIdsSizeProblems(buildIdTable(update));
    if (tooLarge !== undefined) {
      this.#refuse(
        project,
        `RULE_IDS would have ${tooLarge.found}, and a variable holds 5 KB. Run onecount ids, which lists the entries`,
      );
    }
    this.source = this.#edit(project, this.source, (text, format) =>
      editConfig(text, format, listIdChanges(update)),
    );
    this.notes.push(...explainPlans(update));
    if (project.ids === undefined) {
      this.notes.push(
        "RULE_IDS has the ids that the rules were deployed with. If you delete an entry, its rule is reset",
      );
    }
  }

  convertVariable(project: Project): void {
    const { scope, code, ids, unreadable } = project;
    const list = asList(extractRules(scope.vars.RULES));
    if (list === undefined) {
      return;
    }
    const conversion = this.#keepImplicitRules(
      project,
      this.#convert(project, list, code.sourceRules.limiters),
    );
    const path = getVariablePath(scope, "RULES");
    this.source = this.#edit(project, this.source, (text, format) =>
      replaceList(text, format, path, conversion),
    );
    const { vars } = findScope(this.source, scope);
    const [tooLarge] = findSizeProblems(vars.RULES);
    if (tooLarge !== undefined) {
      this.#refuse(
        project,
        `RULES would have ${tooLarge.found}, and a variable holds 5 KB. Run onecount ids, and move some rules to createLimiter`,
      );
    }
    // A list elsewhere has stable ids only while the variable exists. A build may generate a rules file as a list again.
    const mayHaveList =
      unreadable !== undefined || code.files.some(({ source }) => asList(getFileRules(source)));
    if (ids !== undefined && isEmpty(vars.RULE_IDS) && !mayHaveList) {
      this.#removeIds(project);
    }
    const reader = code.usesPackage === true ? getModules(code).find(readsVariable)?.path : undefined;
    if (reader !== undefined) {
      this.notes.push(
        `${relative("", reader)} seems to read RULES itself. Make sure that it does not expect an array`,
      );
    }
  }

  #removeIds(project: Project): void {
    const path = getVariablePath(project.scope, "RULE_IDS");
    const before = this.source.text;
    this.source = this.#edit(project, this.source, (text, format) => removeField(text, format, path));
    if (this.source.text === before) {
      this.notes.push("the empty variable RULE_IDS is no longer needed. You can delete it");
    }
  }

  #convert(project: Project, list: List, limiters: readonly SourceLimiter[] | undefined): Conversion {
    const conversion = convertList(list, limiters);
    this.#requireOrder(
      project,
      list.map(({ name }) => String(name)),
    );
    const difference = findDifference(list, conversion.table, project.ids !== undefined);
    if (difference !== undefined) {
      this.#refuse(project, difference);
    }
    this.notes.push(...conversion.notes);
    return conversion;
  }

  /** The order decides which rule responds if several reject a request. */
  #requireOrder(project: Project, names: readonly string[]): void {
    const keys = Object.keys(Object.fromEntries(names.map((name) => [name, true])));
    const moved = keys.find((name, index) => name !== names[index]);
    if (moved !== undefined) {
      this.#refuse(
        project,
        `the rule ${quote(moved)} would come before other rules, because a table starts with the names that are numbers. Rename it, or move it to the start. onecount check --url shows how to keep its counters`,
      );
    }
  }

  /** The only rule in code applies without `match` beside a list, but not beside the rules of a table. */
  #keepImplicitRules(project: Project, conversion: Conversion): Conversion {
    const { limiters } = project.code.sourceRules;
    if (limiters === undefined) {
      this.notes.push(
        'the code that creates the limiter was not found. If it has a single rule without match, give that rule match = { path = "/**" }. Otherwise it stops applying',
      );
    }
    let result = conversion;
    for (const limiter of listCreatedLimiters(project)) {
      const { unreadableNames, location } = limiter;
      const rules = getCodeRules(limiter);
      if (!mayApplyByMatch(limiter) || listCodeNames(limiter).length > 1) {
        continue;
      }
      if (unreadableNames?.length !== 0) {
        this.#refuse(
          project,
          `the rules in ${location.file} are not constants. A single rule without match would stop applying. Make them constants, and run this again`,
        );
      }
      const implicit = findImplicitRule(rules);
      if (implicit === undefined) {
        continue;
      }
      const value = { match: EVERY_REQUEST };
      result = {
        ...result,
        changes: [...result.changes, { at: [implicit], value }],
        table: { ...result.table, [implicit]: value },
      };
      this.notes.push(
        `the rule ${quote(implicit)} in ${location.file} has no match, and applied to every request as the only rule in code. Its entry in RULES keeps it so. You can move that match into the code`,
      );
    }
    return result;
  }

  convertFiles(project: Project): void {
    for (const file of listFiles(project.code, project.scope)) {
      if (this.#files.has(resolve(file.file))) {
        continue;
      }
      // Such code may use the file as an array.
      if (project.unreadable !== undefined) {
        this.notes.push(`${file.file} stays a list, because ${project.unreadable}`);
        continue;
      }
      const unpinned = this.#findUnpinnedUser(file);
      if (unpinned !== undefined) {
        this.notes.push(
          `${file.file} stays a list, because ${unpinned} uses it too. Run this command for that as well`,
        );
        continue;
      }
      // Another deployment may use the file with other code, so each rule keeps covering every request.
      const conversion = this.#convert(project, getFileRules(file) as List, undefined);
      const after = this.#edit(project, file, (text, format) => replaceList(text, format, [], conversion));
      this.#files.set(resolve(file.file), { before: file, after });
    }
  }

  /** Finds a deployment whose rules in this file would be reset, because it lacks RULE_IDS. */
  #findUnpinnedUser({ file }: ConfigFile): string | undefined {
    const siblings = listSiblingConfigs(this.source.file).flatMap((other) => tryReadConfigFile(other) ?? []);
    for (const config of [this.source, ...siblings]) {
      for (const scope of listDistinctScopes(config)) {
        if (
          scope.vars.RULE_IDS === undefined &&
          listFiles(readCode(config, scope), scope).some((other) => resolve(other.file) === resolve(file))
        ) {
          return `${describeScope(scope)} of ${config.file}`;
        }
      }
    }
    return undefined;
  }

  /** Reads the edited project, and compares the id of every rule and plan. */
  verifyIds(before: Project): void {
    const files = before.code.files.map((file) => ({
      ...file,
      source: this.#files.get(resolve(file.source.file))?.after ?? file.source,
    }));
    const after = readProject(this.source, findScope(this.source, before.scope), this.#now, {
      ...before.code,
      files,
    });
    if (after.problems.length > 0) {
      this.#refuse(before, `the table would be invalid: ${after.problems[0]}`);
    }
    const reset = before.rules.find(
      ({ name, version, plans }) =>
        !after.rules.some(
          (rule) => rule.name === name && rule.version === version && isDeepStrictEqual(rule.plans, plans),
        ),
    );
    if (reset !== undefined) {
      this.#refuse(before, `the rule ${quote(reset.name)} would be reset`);
    }
  }
}

const readsVariable = ({ text }: SourceModule): boolean => /\.RULES\b/.test(text);

const isEmpty = (ids: unknown): boolean =>
  Object.keys(typeof ids === "string" ? JSON.parse(ids) : Object(ids)).length === 0;
