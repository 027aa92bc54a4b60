/**
 * Checks that the limiter can reach its Durable Objects: the classes that a configuration declares, and the
 * bindings to them.
 */
import { quote } from "../../../shared/quote.ts";
import type { ProblemPath } from "../../../shared/rules/parsing/rule-problem.ts";
import type { Tool } from "../../config/tool.ts";
import { isCompatibilityDate, type ObjectBinding, type Scope } from "../../config/worker-config.ts";
import { EXPORTS_WRANGLER, isAtLeast } from "../../config/wrangler-version.ts";
import type { CodeAnalysis } from "../../source/analysis.ts";
import type { Addition } from "./additions.ts";

/** This class is always required. It also acts as the hub if `RegionHub` is not declared. */
const OWNER = "KeyOwner";

/** The binding names that the limiter looks for, and the class that each must refer to. */
const BINDINGS = { KEY_OWNER: OWNER, REGION_HUB: "RegionHub" } as const;

/**
 * A reason why the limiter would not find its Durable Objects, or why Wrangler would reject the class
 * declarations.
 */
export interface BindingProblem {
  /** The binding's name, or the field: `exports`, `migrations` or `compatibility_date`. */
  readonly binding: string;
  readonly message: string;
  /** The path of the wrong value in the file, or the path at which a value is missing. */
  readonly at: ProblemPath;
  /** The additions that fix the problem. Empty if nothing has to be added. */
  readonly additions: readonly Addition[];
}

/** Whether the Worker can reach the owners, through either `ctx.exports` or the `KEY_OWNER` binding. */
export const canReachOwner = ({ hasExports, objects }: Scope): boolean =>
  hasExports || objects.some(({ name }) => name === "KEY_OWNER");

const SQLITE = { type: "durable-object", storage: "sqlite" };

interface BindingContext extends Pick<CodeAnalysis, "unexported"> {
  readonly tool?: Tool;
  /** The installed version of Wrangler. */
  readonly wrangler?: string | undefined;
  /** Whether a file that declares no class yet should get `migrations` instead of `exports`. */
  readonly prefersMigrations?: boolean;
}

export function findBindingProblems(
  scope: Scope,
  { unexported, tool, wrangler, prefersMigrations = false }: BindingContext,
): readonly BindingProblem[] {
  const bound = Object.entries(BINDINGS).flatMap(([name, wanted]) => {
    const binding = scope.objects.find((object) => object.name === name);
    return binding === undefined ? [] : [{ binding, name, wanted }];
  });
  // A binding with `script_name` refers to another Worker, whose own configuration declares the class.
  const own = bound.filter(({ binding }) => binding.scriptName === undefined);
  const isInOtherWorker = bound.some(
    ({ name, binding }) => name === "KEY_OWNER" && binding.scriptName !== undefined,
  );
  const needed = new Set([...(isInOtherWorker ? [] : [OWNER]), ...own.map(({ wanted }) => wanted)]);
  const isOldWrangler = wrangler !== undefined && !isAtLeast(wrangler, EXPORTS_WRANGLER);
  const needsMigrations = isOldWrangler || (prefersMigrations && scope.declared.by.length === 0);
  if (isOldWrangler && needed.size > 0 && scope.declared.by.join() === "exports") {
    return [buildOldWranglerProblem(scope, wrangler)];
  }
  return [
    ...(tool === undefined ? [] : findDateProblems(scope, tool)),
    ...findMigrationProblems(scope),
    ...own.flatMap(({ binding, name, wanted }) => findClassProblems(binding, name, wanted)),
    ...findDeclarationProblems(scope, [...needed], needsMigrations),
    ...(unexported === undefined || isInOtherWorker ? [] : [buildUnexportedProblem(unexported)]),
    ...(canReachOwner(scope) ? [] : [buildMissingBindingProblem(scope)]),
  ];
}

/** The compatibility date decides whether the Worker needs a binding. */
function findDateProblems(
  { compatibilityDate: date, compatibilityDateAt: at }: Scope,
  tool: Tool,
): readonly BindingProblem[] {
  if (date === undefined || isCompatibilityDate(date)) {
    return [];
  }
  const found = date instanceof Date ? "a date without quotes" : quote(date);
  const message = `${tool.setting("compatibility_date")}: expected an existing date in the form "YYYY-MM-DD", got ${found}`;
  return [{ binding: "compatibility_date", message, at, additions: [] }];
}

/** Finds migrations that Wrangler rejects, regardless of what the limiter needs. */
function findMigrationProblems({ declared, exportsAt, migrationsAt }: Scope): readonly BindingProblem[] {
  const problem = { binding: "migrations", at: migrationsAt };
  const mistakes = declared.mistakes.map((mistake) => ({
    ...problem,
    message: `the migrations ${mistake}, so Wrangler rejects them`,
    additions: [],
  }));
  if (declared.by.length < 2) {
    return mistakes;
  }
  const message =
    'Wrangler rejects a configuration that has both "migrations" and "exports". Remove the migrations';
  const additions = declared.unexported.map((name) => ({
    into: exportsAt.slice(0, -1),
    at: ["exports", name],
    value: { ...SQLITE, ...(declared.classes.get(name) === "legacy-kv" && { storage: "legacy-kv" }) },
  }));
  const removal = { into: migrationsAt.slice(0, -1), at: ["migrations"], value: undefined };
  return [{ ...problem, message, additions: [...additions, removal] }, ...mistakes];
}

function findClassProblems(
  { className, at }: ObjectBinding,
  name: string,
  expectedClass: string,
): readonly BindingProblem[] {
  if (className === expectedClass) {
    return [];
  }
  const message = `the Durable Object binding ${name} must name the class ${expectedClass}`;
  return [{ binding: name, message, at: [...at, "class_name"], additions: [] }];
}

function findDeclarationProblems(
  scope: Scope,
  needed: readonly string[],
  needsMigrations: boolean,
): readonly BindingProblem[] {
  const { declared, exportsAt, migrationsAt } = scope;
  const byMigrations = needsMigrations || (declared.by.length === 1 && declared.by[0] === "migrations");
  const [binding, at] = byMigrations ? ["migrations", migrationsAt] : ["exports", exportsAt];
  const hasStorage = (storage: string | undefined) => (name: string) =>
    declared.classes.get(name) === storage;
  const legacy = needed.filter(hasStorage("legacy-kv"));
  const missing = needed.filter(hasStorage(undefined));
  const problems: BindingProblem[] = [];
  if (legacy.length > 0) {
    const advice = byMigrations ? "List it under new_sqlite_classes" : 'Set its storage to "sqlite"';
    const message = `${legacy.join(" and ")} needs SQLite storage. ${advice}`;
    problems.push({ binding, message, at, additions: [] });
  }
  if (missing.length > 0) {
    const message = `the Durable Object ${missing.length === 1 ? "class" : "classes"} ${missing.join(" and ")} ${missing.length === 1 ? "is" : "are"} not declared`;
    const into = at.slice(0, -1);
    const additions = byMigrations
      ? [
          {
            into,
            at: [binding],
            value: { tag: nextTag(declared.tags), new_sqlite_classes: missing },
            isItem: true,
          },
        ]
      : missing.map((name) => ({ into, at: [binding, name], value: SQLITE }));
    problems.push({ binding, message, at, additions });
  }
  return problems;
}

/** Returns an unused migration tag, following the common pattern v1, v2 and so on. */
function nextTag(tags: readonly unknown[]): string {
  let number = tags.length + 1;
  while (tags.includes(`v${number}`)) {
    number += 1;
  }
  return `v${number}`;
}

const buildOldWranglerProblem = ({ exportsAt }: Scope, wrangler: string): BindingProblem => ({
  binding: "exports",
  message: `Wrangler ${wrangler} ignores "exports", so the class ${OWNER} is not declared. Install Wrangler ${EXPORTS_WRANGLER} or later`,
  at: exportsAt,
  additions: [],
});

const buildUnexportedProblem = (main: string): BindingProblem => ({
  binding: "exports",
  message: `${main} does not export the class ${OWNER}. Add: export { ${OWNER} } from "onecount"`,
  at: ["main"],
  additions: [],
});

const buildMissingBindingProblem = ({ at }: Scope): BindingProblem => ({
  binding: "KEY_OWNER",
  message:
    "the Durable Object binding KEY_OWNER is missing. With a compatibility date before 2025-11-17, add it or the flag enable_ctx_exports",
  at: [...at, "durable_objects", "bindings"],
  additions: [
    {
      into: at,
      at: ["durable_objects", "bindings"],
      value: { name: "KEY_OWNER", class_name: OWNER },
      isItem: true,
    },
  ],
});
