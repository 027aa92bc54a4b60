/** `npx --no-install onecount ids`: gives the rules of an existing project stable ids, and keeps their counters. */
import { resolve } from "node:path";
import { escapeUnsafe, quote } from "../../shared/quote.ts";
import type { RuleIdEntry } from "../../shared/rules/rule-ids.ts";
import { type EpochMs, epochMs } from "../../shared/time.ts";
import { readSource, type Source } from "../check/source.ts";
import { findIdsSizeProblems } from "../check/variable-size.ts";
import { readScopes, type Scope } from "../check/worker-config.ts";
import type { ConfigChange } from "../init/config-change.ts";
import { editConfig } from "../init/edit-config.ts";
import { writeChanges } from "../init/files.ts";
import { formatDiff } from "../init/messages.ts";
import { fail, parseOptions } from "../terminal/run.ts";
import { findGeneratedConfig, getDefaultConfigFile } from "../terminal/wrangler-files.ts";
import { type DeployedRules, fetchDeployed } from "./deployed.ts";
import { formatEntry, formatEntryLine, formatTime } from "./entry.ts";
import { planFromDeployed, planFromFiles } from "./plan.ts";
import { chooseProject, describeScope, type Project, readProject } from "./project.ts";

const buildHelp = (usage: string): string => `Usage: ${usage} [FILE] [--env NAME] [--url URL] [--dry-run]

Adds the variable RULE_IDS to a Worker's configuration. With it, a rule keeps its counters, bans and overrides when you edit
it, unless you change its name or how it counts. The variable records the ids that the rules have now, so nothing is reset.
A second run changes nothing.

Without --url, the rules in the project must be the ones that are deployed. Run this before you edit them.

FILE is a wrangler.json, wrangler.jsonc or wrangler.toml (by default the one that Wrangler reads in this folder).

Options:
  --env NAME  change only the environment NAME. By default, all environments that have rules are changed
  --url URL   take the ids from the deployed Worker whose API is at URL. This also works for rules in code, and repairs an
              existing RULE_IDS. It changes one environment, and needs a token in the variable ONECOUNT_TOKEN
  --dry-run   show the changes, and write nothing
  --help      this text

Exit code: 0 if the rules have stable ids. Otherwise 1, and the file is unchanged.`;

/** The changes to one environment. */
interface Update {
  readonly project: Project;
  /** The entries to add or replace. */
  readonly entries: ReadonlyMap<string, RuleIdEntry>;
}

/** Runs the command and returns the exit code. Call it only inside `runCli`. */
export async function addRuleIds(args: string[], usage: string): Promise<number> {
  const spec = { env: { type: "string" }, url: { type: "string" }, "dry-run": { type: "boolean" } } as const;
  const { values, positionals } = parseOptions(spec, buildHelp(usage), 1, args);
  const [file = getDefaultConfigFile()] = positionals;
  if (resolve(file) === findGeneratedConfig("."))
    fail(`${file} is written by a build. Name the configuration that it is built from`);
  const source = readSource(file);
  if (source.rulesIn !== undefined)
    fail(`${file} has only rules. Name the Worker's configuration, where variables are set`);
  const now = epochMs(Date.now());
  const deployed = values.url === undefined ? undefined : await fetchDeployed(values.url);
  const projects =
    deployed === undefined ? readProjects(source, values.env, now) : [chooseProject(source, values.env, now)];
  if (projects.length === 0)
    fail(`${file} has no rules. For a new project, run: npx --no-install onecount init`);
  const updates = projects.flatMap((project) => planUpdate(source, project, deployed, now) ?? []);
  if (updates.length === 0) {
    console.log(
      `${file}: nothing to change. RULE_IDS is set${deployed ? " and matches the deployed Worker" : ""}.`,
    );
    return 0;
  }
  const change = { file, before: source.text, after: editSource(source, updates) };
  console.log(formatDiff(change));
  for (const note of new Set(updates.flatMap(explainUpdate))) console.log(`note: ${escapeUnsafe(note)}`);
  if (values["dry-run"]) return 0;
  writeChanges([change]);
  console.log(
    `${file}: stable ids are set for ${updates.map(({ project }) => describeScope(project.scope)).join(", ")}.`,
  );
  if (deployed === undefined)
    console.log(
      "Before you deploy, confirm that nothing is reset: npx --no-install onecount check --url URL",
    );
  return 0;
}

function readProjects(source: Source, env: string | undefined, now: EpochMs): readonly Project[] {
  if (env !== undefined) return [chooseProject(source, env, now)];
  // Environments inherit the top level's preview settings. Those appear only once in the file, so remove the
  // duplicates.
  const scopes = new Map(
    readScopes(source.config)
      .map((scope) => [scope.at.join("\n"), scope] as const)
      .reverse(),
  );
  return [...scopes.values()]
    .reverse()
    .map((scope) => readProject(source, scope, now))
    .filter(({ hasRules }) => hasRules);
}

/** Returns `undefined` if nothing has to change. Ends the command if state could be lost. */
function planUpdate(
  { file }: Source,
  project: Project,
  deployed: DeployedRules | undefined,
  now: EpochMs,
): Update | undefined {
  const refuse = (reason: string): never =>
    fail(escapeUnsafe(`${file} is unchanged. In ${describeScope(project.scope)}, ${reason}`));
  const [problem] = project.problems;
  if (problem !== undefined) refuse(`fix this first: ${problem}`);
  if (project.ids !== undefined && deployed === undefined) return undefined;
  const plan =
    deployed === undefined ? planFromFiles(project, now) : planFromDeployed(project, deployed, now);
  if ("refusal" in plan) return refuse(plan.refusal);
  if (project.ids === undefined) return { project, entries: plan.entries };
  const entries = new Map(
    [...plan.entries].filter(([name, entry]) => !isInEffect(project, name, entry, now)),
  );
  return entries.size === 0 ? undefined : { project, entries };
}

/** True if the project's RULE_IDS already resolves to the same counters as this entry. */
function isInEffect({ ids }: Project, name: string, expected: RuleIdEntry, now: EpochMs): boolean {
  const current = ids?.entries.get(name);
  if (current === undefined)
    return expected.plans.size === 0 && ids?.deriveId(name, expected.shape) === expected.version;
  const isMerged = current.mergeAt !== undefined && current.mergeAt <= now;
  const keepsPlans = [...expected.plans].every(
    ([plan, version]) => !isMerged && current.plans.get(plan) === version,
  );
  return current.version === expected.version && current.shape === expected.shape && keepsPlans;
}

function editSource({ file, text = "", format }: Source, updates: readonly Update[]): string {
  const changes = updates.flatMap((update) => {
    const { scope, ids } = update.project;
    const all = [...(ids?.entries ?? []), ...update.entries];
    const table = Object.fromEntries(all.map(([name, entry]) => [name, entry && formatEntry(entry)]));
    const [tooLarge] = findIdsSizeProblems(table);
    if (tooLarge !== undefined) {
      printEntries(update, format);
      fail(
        `${file} is unchanged, because RULE_IDS would have ${tooLarge.found}, and a variable holds 5 KB. Add it yourself with those entries above whose state you need. The other rules are reset once, and then have stable ids too`,
      );
    }
    return listChanges(scope, table, [...update.entries.keys()]);
  });
  const edited = editConfig(text, format, changes);
  if (edited !== undefined) return edited;
  for (const update of updates) printEntries(update, format);
  return fail(
    `${file} is unchanged, because it cannot be edited safely. Add the entries above to the variable RULE_IDS`,
  );
}

function listChanges(
  { at, vars }: Scope,
  table: Record<string, unknown>,
  names: readonly string[],
): readonly ConfigChange[] {
  const path = [...at.map(String), "vars", "RULE_IDS"];
  if (vars.RULE_IDS === undefined) return [{ at: path, value: table }];
  if (typeof vars.RULE_IDS === "string") return [{ at: path, value: JSON.stringify(table) }];
  return names.map((name) => ({ at: [...path, name], value: table[name] }));
}

function printEntries({ project, entries }: Update, format: Source["format"]): void {
  console.error(`RULE_IDS for ${describeScope(project.scope)}:`);
  for (const [name, entry] of entries)
    console.error(`  ${escapeUnsafe(formatEntryLine(name, entry, format))}`);
}

function explainUpdate({ project, entries }: Update): readonly string[] {
  const plans = [...entries]
    .filter(([, { plans }]) => plans.size > 0)
    .map(([name, { mergeAt }]) =>
      mergeAt === undefined
        ? `the plans of the rule ${quote(name)} keep their separate counters for as long as its entry lists them`
        : `the plans of the rule ${quote(name)} share one counter from ${formatTime(mergeAt)} on, when a new window starts. Deploy before then`,
    );
  return [...plans, ...(project.ids === undefined ? project.rescaledPlans : [])];
}
