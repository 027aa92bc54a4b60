/** Looks at a project, and says what has to change for its Worker to have limits. */
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { quote } from "../../shared/quote.ts";
import { parseRules } from "../../shared/rules/rule.ts";
import { blocksOf } from "../check/additions.ts";
import { servedFiles, unseenWarnings } from "../check/assets.ts";
import { bindingProblems } from "../check/bindings.ts";
import { readCode } from "../check/bundled.ts";
import { readSource, type Source } from "../check/source.ts";
import { type Config, scopesIn } from "../check/worker-config.ts";
import { fail } from "../cli/cli.ts";
import { wranglerVersion } from "../cli/wrangler-place.ts";
import type { Table } from "../replay/rules.ts";
import { changedConfig } from "./config-change.ts";
import { configChanges, type IsFile } from "./config-plan.ts";
import { type Dev, devOf, PORT } from "./dev.ts";
import { editConfig } from "./edit-config.ts";
import { type ByHand, type Entries, entriesOf, NONE } from "./entries.ts";
import { type FileChange, textOf } from "./files.ts";
import { firstPath, firstRule, type Sample, sampleOf } from "./first-rule.ts";
import { frontOf, isBuilt } from "./front.ts";
import { secretPlan } from "./key-secret.ts";
import { newProject } from "./new-project.ts";
import { entryOfProgram, leftInProgram } from "./program.ts";
import { isFile } from "./static-files.ts";

export interface Plan {
  /** The place of the rules, in words. */
  readonly rulesIn: string;
  readonly changes: readonly FileChange[];
  readonly byHand: readonly ByHand[];
  readonly notes: readonly string[];
  /** Options that tell Wrangler which configuration is meant; empty for the one that it finds by itself. */
  readonly options: string;
  /** How to start the Worker here. */
  readonly dev: Dev;
  /** A path to ask for until it is denied; `undefined` where no rule is made for trying out. */
  readonly sample: Sample | undefined;
}

/**
 * Ends the command with one line for a project that cannot have a limiter of its own.
 * @param path what the first rule limits, if somebody says so
 * @param proposed rules for the project's logs, in place of a first rule
 */
export function planFor(file: string, path: string | undefined, proposed?: readonly Table[]): Plan {
  const source = readSource(file);
  refuse(source);
  if (isBuilt(source)) return planForFront(source, path, proposed);
  return planOf(source, textOf(file), entriesOf(source), path, proposed);
}

/** A Worker of its own in front of one that nobody should change by hand. */
function planForFront(source: Source, path: string | undefined, proposed?: readonly Table[]): Plan {
  const rule = firstRule(path ?? "/");
  const { config, changes } = frontOf(source, rule, proposed);
  const secret = secretPlan(dirname(config), dirname(source.file));
  return {
    rulesIn: config,
    changes: [...changes, ...secret.changes],
    byHand: [],
    notes: [
      ...(secret.note === undefined ? [] : [secret.note]),
      `it stands in front of the Worker of ${source.file}: deploy both, and move the routes to ${config}`,
      `set workers_dev to false in ${source.file}: at its workers.dev address clients would reach the site unlimited`,
    ],
    options: ` -c ${config}`,
    dev: { command: `npx wrangler dev -c ${config} -c ${source.file}`, port: PORT },
    sample: sampleOf(undefined, rule, () => true),
  };
}

/** For a configuration that is a program. */
export function planForProgram(file: string, path: string | undefined, proposed?: readonly Table[]): Plan {
  const folder = dirname(file);
  const entries = entryOfProgram(file);
  const rule = firstRule(path ?? firstPath(entries.routes, undefined, folder));
  const { changes, note } = secretPlan(folder);
  return {
    rulesIn: file,
    changes: [...entries.changes, ...changes],
    byHand: [...leftInProgram(file, proposed ?? [rule]), ...entries.byHand],
    notes: [note ?? []].flat(),
    options: " --name NAME",
    dev: { command: "npx wrangler dev --experimental-new-config", port: PORT },
    sample: sampleOf(undefined, rule, () => true),
  };
}

/** For a folder that has no Worker yet. */
export function planForNew(folder: string, path: string | undefined, proposed?: readonly Table[]): Plan {
  const { file, config, entry } = newProject(folder);
  const source: Source = { file, format: "json", config, rulesIn: undefined, placeOf: () => undefined };
  return planOf(source, undefined, { ...NONE, changes: [entry] }, path, proposed);
}

function planOf(
  source: Source,
  before: string | undefined,
  entries: Entries,
  path: string | undefined,
  proposed: readonly Table[] | undefined,
): Plan {
  const { file, config, format } = source;
  const folder = dirname(file);
  const [scope] = scopesIn(config);
  const rule = firstRule(
    path ?? firstPath(entries.routes, entries.haveFiles ? undefined : scope?.assets, folder),
  );
  const isAnswered: IsFile = (at, assets) => !entries.haveFiles && isFile(at, assets, folder);
  const { files, ownRules } = readCode(source);
  const hasRules = files.length > 0 || ownRules !== undefined;
  const surroundings = { isFile: isAnswered, hasRules, proposed, wrangler: wranglerVersion(folder) };
  const all = [...entries.config, ...configChanges(config, rule, surroundings)];
  const after = editConfig(before ?? `${JSON.stringify(config, undefined, 2)}\n`, format, all);
  const left: ByHand = {
    file,
    problem: "it is written in a way that this command cannot add to",
    lines: blocksOf(
      source,
      all.map((one) => ({ into: [], ...one })),
    )
      .map(({ text }) => `${text}\n`)
      .join("\n"),
  };
  const secret = secretPlan(folder);
  return {
    rulesIn: hasRules ? "its code" : file,
    changes: [
      ...(after === undefined || after === before ? [] : [{ file, before, after }]),
      ...entries.changes,
      ...secret.changes,
    ],
    byHand: [...(after === undefined ? [left] : []), ...entries.byHand],
    notes: [
      secret.note ?? [],
      ...new Set(leftNotes(all.reduce(changedConfig, config), folder)),
      after === before ? [] : typesNote(folder, entries),
    ].flat(),
    options: "",
    dev: devOf(folder),
    sample: hasRules
      ? undefined
      : sampleOf(scope?.vars.RULES, rule, (at) => !scope?.assets || !isAnswered(at, scope.assets)),
  };
}

const TYPES = "worker-configuration.d.ts";

/** When the types of Workers have to be made, which the package's own types need. */
function typesNote(folder: string, { changes }: Entries): string | readonly string[] {
  // Some builds refuse types that are older than the configuration.
  if (existsSync(join(folder, TYPES))) return `${TYPES} is made anew by: npx wrangler types`;
  const isFirst = changes.some(({ file, before }) => before === undefined && file.endsWith(".ts"));
  const hasOthers = textOf(join(folder, "package.json"))?.includes('"@cloudflare/workers-types"');
  return isFirst && !hasOthers ? "before you run tsc, make the types of Workers: npx wrangler types" : [];
}

/** Problems that only a person can put right, in the words of the check. */
const leftNotes = (config: Config, folder: string): readonly string[] =>
  scopesIn(config).flatMap((scope) => {
    const served = servedFiles(scope.assets, folder);
    const problems = bindingProblems(scope, { wrangler: wranglerVersion(folder) });
    const unseen = parseRules(scope.vars.RULES).rules.flatMap((rule) =>
      // Files answer first where only a person knows whether the code can.
      unseenWarnings(rule, served).map(({ text }) => `the rule ${quote(rule.name)}: ${text}`),
    );
    return [...problems.map(({ message }) => message), ...unseen];
  });

/** Ends the command for configurations that Wrangler refuses, and for those without a place for the class. */
function refuse({ file, config }: Source): void {
  if (config.pages_build_output_dir !== undefined)
    fail(`${file}: a Pages project cannot have the objects that count; limit it by a Worker in front of it`);
  if (scopesIn(config).some(({ declared }) => declared.by.length > 1))
    fail(`${file}: wrangler refuses migrations beside exports; take out the migrations first`);
}
