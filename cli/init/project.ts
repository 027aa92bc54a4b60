/** Inspects a project and plans the changes that add rate limiting to its Worker. */
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { quote } from "../../shared/quote.ts";
import { parseRules } from "../../shared/rules/rule.ts";
import { buildSnippets } from "../check/additions.ts";
import { findAssetWarnings, readServedAssets } from "../check/assets.ts";
import { findBindingProblems } from "../check/bindings.ts";
import { analyzeCode } from "../check/bundled.ts";
import { readSource, type Source } from "../check/source.ts";
import { type Config, readScopes } from "../check/worker-config.ts";
import type { RuleTable } from "../replay/rule-table.ts";
import { fail } from "../terminal/run.ts";
import { readWranglerVersion } from "../terminal/wrangler-files.ts";
import { applyConfigChange } from "./config-change.ts";
import { type AssetPredicate, planConfigChanges } from "./config-plan.ts";
import { type DevServer, detectDevServer, WRANGLER_DEV_PORT } from "./dev.ts";
import { editConfig } from "./edit-config.ts";
import { EMPTY_ENTRY_PLAN, type EntryPlan, type ManualStep, planEntries } from "./entries.ts";
import { type FileChange, readTextIfExists } from "./files.ts";
import { planKeySecret } from "./key-secret.ts";
import { scaffoldProject } from "./new-project.ts";
import { getProgramManualSteps, planProgramEntry } from "./program.ts";
import { needsProxyWorker, planProxyWorker } from "./proxy-worker.ts";
import {
  buildStarterRule,
  chooseSampleRequests,
  chooseStarterPath,
  type SampleRequests,
} from "./starter-rule.ts";
import { matchesAsset } from "./static-files.ts";

export interface InitPlan {
  /** Where the rules are, for display: a file name or "its code". */
  readonly rulesIn: string;
  readonly changes: readonly FileChange[];
  readonly byHand: readonly ManualStep[];
  readonly notes: readonly string[];
  /** Wrangler flags that select the configuration. Empty if Wrangler finds it by default. */
  readonly options: string;
  /** How to start the Worker locally. */
  readonly dev: DevServer;
  /** Requests that demonstrate a 429, or `undefined` if no rule is suitable for that. */
  readonly sample: SampleRequests | undefined;
}

/**
 * Plans the changes for a project with a Wrangler configuration file. Exits with a one-line error if the
 * project cannot host a limiter.
 * @param path the path that the starter rule limits, if the user chose one
 * @param proposed rules proposed from the project's logs, which replace the starter rule
 */
export function planForConfig(
  file: string,
  path: string | undefined,
  proposed?: readonly RuleTable[],
): InitPlan {
  const source = readSource(file);
  rejectUnsupported(source);
  if (needsProxyWorker(source)) return planForProxy(source, path, proposed);
  return buildPlan(source, readTextIfExists(file), planEntries(source), path, proposed);
}

/** Plans a separate proxy Worker in front of a Worker whose main module must not be edited. */
function planForProxy(source: Source, path: string | undefined, proposed?: readonly RuleTable[]): InitPlan {
  const rule = buildStarterRule(path ?? "/");
  const { config, changes } = planProxyWorker(source, rule, proposed);
  const secret = planKeySecret(dirname(config), dirname(source.file));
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
    dev: { command: `npx wrangler dev -c ${config} -c ${source.file}`, port: WRANGLER_DEV_PORT },
    sample: chooseSampleRequests(undefined, rule, () => true),
  };
}

/** Plans the changes for a project whose configuration is a program. */
export function planForProgram(
  file: string,
  path: string | undefined,
  proposed?: readonly RuleTable[],
): InitPlan {
  const folder = dirname(file);
  const entries = planProgramEntry(file);
  const rule = buildStarterRule(path ?? chooseStarterPath(entries.routes, undefined, folder));
  const { changes, note } = planKeySecret(folder);
  return {
    rulesIn: file,
    changes: [...entries.changes, ...changes],
    byHand: [...getProgramManualSteps(file, proposed ?? [rule]), ...entries.byHand],
    notes: [note ?? []].flat(),
    options: " --name NAME",
    dev: { command: "npx wrangler dev --experimental-new-config", port: WRANGLER_DEV_PORT },
    sample: chooseSampleRequests(undefined, rule, () => true),
  };
}

/** Plans a new Worker in a directory that has none. */
export function planForNewProject(
  folder: string,
  path: string | undefined,
  proposed?: readonly RuleTable[],
): InitPlan {
  const { file, config, entry } = scaffoldProject(folder);
  const source: Source = { file, format: "json", config, rulesIn: undefined, findPosition: () => undefined };
  return buildPlan(source, undefined, { ...EMPTY_ENTRY_PLAN, changes: [entry] }, path, proposed);
}

function buildPlan(
  source: Source,
  before: string | undefined,
  entries: EntryPlan,
  path: string | undefined,
  proposed: readonly RuleTable[] | undefined,
): InitPlan {
  const { file, config, format } = source;
  const folder = dirname(file);
  const [scope] = readScopes(config);
  const rule = buildStarterRule(
    path ?? chooseStarterPath(entries.routes, entries.haveFiles ? undefined : scope?.assets, folder),
  );
  const isServedByAsset: AssetPredicate = (at, assets) =>
    !entries.haveFiles && matchesAsset(at, assets, folder);
  const { files, ownRules } = analyzeCode(source);
  const hasRules = files.length > 0 || ownRules !== undefined;
  const context = { isFile: isServedByAsset, hasRules, proposed, wrangler: readWranglerVersion(folder) };
  const changes = [...entries.config, ...planConfigChanges(config, rule, context)];
  const after = editConfig(before ?? `${JSON.stringify(config, undefined, 2)}\n`, format, changes);
  const manualStep: ManualStep = {
    file,
    problem: "it is written in a way that this command cannot add to",
    lines: buildSnippets(
      source,
      changes.map((change) => ({ into: [], ...change })),
    )
      .map(({ text }) => `${text}\n`)
      .join("\n"),
  };
  const secret = planKeySecret(folder);
  return {
    rulesIn: hasRules ? "its code" : file,
    changes: [
      ...(after === undefined || after === before ? [] : [{ file, before, after }]),
      ...entries.changes,
      ...secret.changes,
    ],
    byHand: [...(after === undefined ? [manualStep] : []), ...entries.byHand],
    notes: [
      secret.note ?? [],
      ...new Set(getRemainingProblems(changes.reduce(applyConfigChange, config), folder)),
      after === before ? [] : getTypesNote(folder, entries),
    ].flat(),
    options: "",
    dev: detectDevServer(folder),
    sample: hasRules
      ? undefined
      : chooseSampleRequests(
          scope?.vars.RULES,
          rule,
          (at) => !scope?.assets || !isServedByAsset(at, scope.assets),
        ),
  };
}

const TYPES_FILE = "worker-configuration.d.ts";

/** Returns a reminder to generate the Workers types, if necessary. The package's own types depend on them. */
function getTypesNote(folder: string, { changes }: EntryPlan): string | readonly string[] {
  // Some builds fail if the generated types are older than the configuration.
  if (existsSync(join(folder, TYPES_FILE))) return `${TYPES_FILE} is made anew by: npx wrangler types`;
  const createsTypeScriptFile = changes.some(
    ({ file, before }) => before === undefined && file.endsWith(".ts"),
  );
  const hasWorkersTypes = readTextIfExists(join(folder, "package.json"))?.includes(
    '"@cloudflare/workers-types"',
  );
  return createsTypeScriptFile && !hasWorkersTypes
    ? "before you run tsc, make the types of Workers: npx wrangler types"
    : [];
}

/** Returns the problems that the user must fix manually, worded as `onecount check` reports them. */
const getRemainingProblems = (config: Config, folder: string): readonly string[] =>
  readScopes(config).flatMap((scope) => {
    const served = readServedAssets(scope.assets, folder);
    const problems = findBindingProblems(scope, { wrangler: readWranglerVersion(folder) });
    const shadowedRules = parseRules(scope.vars.RULES).rules.flatMap((rule) =>
      // Static assets still take precedence on paths where only the user knows whether the Worker has a
      // handler.
      findAssetWarnings(rule, served).map(({ text }) => `the rule ${quote(rule.name)}: ${text}`),
    );
    return [...problems.map(({ message }) => message), ...shadowedRules];
  });

/**
 * Exits for Pages projects, which cannot define Durable Objects, and for configurations that Wrangler
 * rejects.
 */
function rejectUnsupported({ file, config }: Source): void {
  if (config.pages_build_output_dir !== undefined)
    fail(`${file}: a Pages project cannot have the objects that count; limit it by a Worker in front of it`);
  if (readScopes(config).some(({ declared }) => declared.by.length > 1))
    fail(`${file}: wrangler refuses migrations beside exports; take out the migrations first`);
}
