/**
 * Supports projects whose configuration is a program, `cloudflare.config.ts`. The Worker's code is edited,
 * but the user must edit the program.
 */
import { dirname, join } from "node:path";
import { parseModule } from "./code.ts";
import { EMPTY_ENTRY_PLAN, type EntryPlan, type ManualStep } from "./entries.ts";
import { editEntry } from "./entry-edit.ts";
import { readTextIfExists } from "./files.ts";
import { findRoutes } from "./routes.ts";

/** Plans the edit of the main module, which the program imports with a `cf-worker` import attribute. */
export function planProgramEntry(file: string): EntryPlan {
  const text = readTextIfExists(file) ?? "";
  const { program } = parseModule(file, text);
  const workerImport = program.body.find(
    (statement) =>
      statement.type === "ImportDeclaration" &&
      statement.attributes?.some(({ value }) => value.value === "cf-worker"),
  );
  const main =
    workerImport?.type === "ImportDeclaration" ? join(dirname(file), workerImport.source.value) : undefined;
  const before = main === undefined ? undefined : readTextIfExists(main);
  if (main === undefined || before === undefined) return EMPTY_ENTRY_PLAN;
  const edited = editEntry(main, before, ["KeyOwner"], false);
  if ("problem" in edited) return EMPTY_ENTRY_PLAN;
  const changes = edited.text === before ? [] : [{ file: main, before, after: edited.text }];
  return { ...EMPTY_ENTRY_PLAN, changes, routes: findRoutes(parseModule(main, before)) };
}

/** Returns the lines that the user must add to the program, unless it already mentions `KeyOwner`. */
export function getProgramManualSteps(file: string, rules: readonly object[]): readonly ManualStep[] {
  if (readTextIfExists(file)?.includes("KeyOwner")) return [];
  const lines = `// in \`worker\`
exports: { KeyOwner: { type: "durable-object", storage: "sqlite" } },
env: { RULES: { type: "json", value: ${JSON.stringify(rules)} }, RULE_IDS: { type: "json", value: {} } },
`;
  return [{ file, problem: "it is a program, which only its author can change", lines }];
}
