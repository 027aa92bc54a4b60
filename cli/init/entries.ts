/**
 * Plans how to add the limiter to each main module of a configuration, and creates a main module if there is
 * none.
 */
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { isTable } from "../../shared/rules/rule-schema.ts";
import { analyzeCode as readModules } from "../check/bundled.ts";
import type { Source } from "../check/source.ts";
import { readScopes } from "../check/worker-config.ts";
import { fail } from "../terminal/run.ts";
import { getExportNames, parseModule, type SyntaxTree } from "./code.ts";
import type { ConfigChange } from "./config-change.ts";
import { editEntry } from "./entry-edit.ts";
import { type FileChange, readTextIfExists } from "./files.ts";
import { generateEntry } from "./new-entry.ts";
import { findRoutes, type Routes } from "./routes.ts";

/**
 * An edit that the user must make: `file` is left unchanged because of `problem`, and `lines` is the code to
 * add.
 */
export interface ManualStep {
  readonly file: string;
  readonly problem: string;
  readonly lines: string;
}

export interface EntryPlan {
  readonly changes: readonly FileChange[];
  readonly byHand: readonly ManualStep[];
  /** Configuration changes that newly created main modules require. */
  readonly config: readonly ConfigChange[];
  /** The paths that the main modules handle. */
  readonly routes: Routes;
  /** Whether a main module serves the static assets itself when the platform runs the Worker first. */
  readonly haveFiles: boolean;
}

const MANUAL_SNIPPET = [
  'import { withRateLimit } from "onecount";',
  'export { KeyOwner } from "onecount";',
  "",
  "export default withRateLimit(/* what it exports now */);",
  "",
].join("\n");

/** A plan with no changes and no known routes. */
export const EMPTY_ENTRY_PLAN: EntryPlan = {
  changes: [],
  byHand: [],
  config: [],
  routes: { routed: [], compared: [] },
  haveFiles: false,
};

export function planEntries(source: Source): EntryPlan {
  const mains = listMainModules(source.config);
  if (mains.length === 0) return planAssetsOnlyEntry(source);
  const plans = mains.map((main) => planEntry(source, main));
  return {
    changes: plans.flatMap(({ changes }) => changes),
    byHand: plans.flatMap(({ byHand }) => byHand),
    config: plans.flatMap(({ config }) => config),
    routes: {
      routed: plans.flatMap(({ routes }) => routes.routed),
      compared: plans.flatMap(({ routes }) => routes.compared),
    },
    haveFiles: plans.some(({ haveFiles }) => haveFiles),
  };
}

interface MainModule {
  readonly main: string;
  readonly at: readonly string[];
}

/** Returns the distinct main modules of the top level and of all environments. */
export function listMainModules(config: Source["config"]): readonly MainModule[] {
  const environments = Object.entries(isTable(config.env) ? config.env : {});
  const tables = [
    { table: config, at: ["main"] },
    ...environments.map(([name, table]) => ({ table, at: ["env", name, "main"] })),
  ];
  const mains = tables.flatMap(({ table, at }) =>
    isTable(table) && typeof table.main === "string" ? [{ main: table.main, at }] : [],
  );
  return mains.filter(({ main }, index) => mains.findIndex((other) => other.main === main) === index);
}

function planEntry(source: Source, { main, at }: MainModule): EntryPlan {
  const folder = dirname(source.file);
  const file = join(folder, main);
  if (existsSync(file))
    return isTestedInNode(folder, file)
      ? planWrapperModule(source, { main, at })
      : planInPlaceEdit(source, file);
  if (!isPackageModule(folder, main))
    return fail(`${source.file}: its main file ${main} is not there; build the project first`);
  const generated = generateEntry(folder, { from: main });
  const change = { file: join(folder, generated.main), before: undefined, after: generated.text };
  return { ...EMPTY_ENTRY_PLAN, changes: [change], config: [{ at, value: generated.main }] };
}

/**
 * Whether the project's tests are likely to import its main module in Node, as tests of routers do. The
 * package's Durable Object classes are unavailable in Node, so a separate module must export them.
 */
function isTestedInNode(folder: string, file: string): boolean {
  const manifest = readTextIfExists(join(folder, "package.json")) ?? "";
  const usesNodeRunner =
    /"(?:vitest|jest|mocha|node --test)/.test(manifest) && !/"@cloudflare\/vitest-p/.test(manifest);
  return usesNodeRunner && !/["'](?:cloudflare:|onecount)/.test(readTextIfExists(file) ?? "");
}

/** Leaves the main module unchanged, and creates a new main module that wraps it. */
function planWrapperModule(source: Source, { main, at }: MainModule): EntryPlan {
  const folder = dirname(source.file);
  const inPlacePlan = planInPlaceEdit(source, join(folder, main));
  if (inPlacePlan.byHand.length > 0) return inPlacePlan;
  const generated = generateEntry(folder, { beside: main });
  const changes = [{ file: join(folder, generated.main), before: undefined, after: generated.text }];
  return { ...inPlacePlan, changes, config: [{ at, value: generated.main }] };
}

function planInPlaceEdit(source: Source, file: string): EntryPlan {
  const before = readTextIfExists(file) ?? "";
  const edited = editEntry(file, before, getRequiredClasses(source), isAlreadyLimited(source, file, before));
  if ("problem" in edited)
    return { ...EMPTY_ENTRY_PLAN, byHand: [{ file, problem: edited.problem, lines: MANUAL_SNIPPET }] };
  const changes = edited.text === before ? [] : [{ file, before, after: edited.text }];
  const binding = isTable(source.config.assets) ? source.config.assets.binding : undefined;
  const haveFiles = typeof binding === "string" && before.includes(`.${binding}`);
  return { ...EMPTY_ENTRY_PLAN, changes, routes: findRoutes(parseModule(file, before)), haveFiles };
}

/** Whether `main` names a module of a package, such as `@tanstack/react-start/server-entry`. */
function isPackageModule(folder: string, main: string): boolean {
  const [name] = /^(?:@[\w.-]+\/)?[\w-][\w.-]*/.exec(main) ?? [];
  const manifest = readTextIfExists(join(folder, "package.json")) ?? "";
  return (
    name !== undefined && (manifest.includes(`"${name}"`) || existsSync(join(folder, "node_modules", name)))
  );
}

/** For a project that has only static assets, creates a Worker that serves them. */
function planAssetsOnlyEntry({ file, config }: Source): EntryPlan {
  const { assets } = config;
  if (!isTable(assets))
    return fail(`${file}: it has neither a main file nor assets, so there is nothing to limit`);
  const folder = dirname(file);
  const binding = typeof assets.binding === "string" ? assets.binding : "ASSETS";
  const { main, text } = generateEntry(folder, { assets: binding });
  return {
    ...EMPTY_ENTRY_PLAN,
    changes: [{ file: join(folder, main), before: undefined, after: text }],
    config: [
      { at: ["main"], value: main },
      ...(assets.binding === undefined ? [{ at: ["assets", "binding"], value: binding }] : []),
    ],
    haveFiles: true,
  };
}

/** Returns the package's classes that the main module must export for a deploy to succeed. */
function getRequiredClasses({ config }: Source): readonly string[] {
  const scopes = readScopes(config);
  const isDeclared = (name: string): boolean => scopes.some(({ declared }) => declared.classes.has(name));
  return ["KeyOwner", ...(isDeclared("RegionHub") ? ["RegionHub"] : [])];
}

/** Whether the main module exports `KeyOwner` and some module of the Worker calls a limiter. */
function isAlreadyLimited(source: Source, entry: string, text: string): boolean {
  let tree: SyntaxTree;
  try {
    tree = parseModule(entry, text);
  } catch {
    return false;
  }
  return getExportNames(tree).includes("KeyOwner") && readModules(source).uncalled === undefined;
}
