/** A project whose configuration is a program, `cloudflare.config.ts`: its code is changed, and the program left to its author. */
import { dirname, join } from "node:path";
import { readCode } from "./code.ts";
import { type ByHand, type Entries, NONE } from "./entries.ts";
import { editEntry } from "./entry-edit.ts";
import { textOf } from "./files.ts";
import { routesIn } from "./routes.ts";

/** The module that the program names as the Worker's, by an import of its own kind. */
export function entryOfProgram(file: string): Entries {
  const text = textOf(file) ?? "";
  const { program } = readCode(file, text);
  const named = program.body.find(
    (part) =>
      part.type === "ImportDeclaration" && part.attributes?.some(({ value }) => value.value === "cf-worker"),
  );
  const main = named?.type === "ImportDeclaration" ? join(dirname(file), named.source.value) : undefined;
  const before = main === undefined ? undefined : textOf(main);
  if (main === undefined || before === undefined) return NONE;
  const edited = editEntry(main, before, ["KeyOwner"], false);
  if ("problem" in edited) return NONE;
  const changes = edited.text === before ? [] : [{ file: main, before, after: edited.text }];
  return { ...NONE, changes, routes: routesIn(readCode(main, before)) };
}

/** The lines that the program lacks, if it does. */
export function leftInProgram(file: string, rules: readonly object[]): readonly ByHand[] {
  if (textOf(file)?.includes("KeyOwner")) return [];
  const lines = `// in \`worker\`
exports: { KeyOwner: { type: "durable-object", storage: "sqlite" } },
env: { RULES: { type: "json", value: ${JSON.stringify(rules)} }, RULE_IDS: { type: "json", value: {} } },
`;
  return [{ file, problem: "it is a program, which only its author can change", lines }];
}
