/**
 * Supports projects whose configuration is a program, `cloudflare.config.ts`. The user edits the program, and
 * `init` then edits the Worker's code.
 */
import { dirname, join, relative } from "node:path";
import { analyzeCode } from "../source/analysis.ts";
import { ModuleGraph } from "../source/module-graph.ts";
import type { RuleTable } from "../traffic/replay/rule-table.ts";
import { buildWranglerDev } from "./dev.ts";
import { planModule } from "./entries.ts";
import { readTextIfExists } from "./files.ts";
import { formatSecretStep, formatSecretWarning, planKeySecret } from "./key-secret.ts";
import { LEAN_ENTRY } from "./new-entry.ts";
import type { InitPlan } from "./project.ts";
import { refuse } from "./refusal.ts";
import { toRulesByName } from "./rule-forms.ts";
import { buildDemoRule, DEMO_PATH } from "./starter-rule.ts";

export function planForProgram(file: string, rules: readonly RuleTable[]): InitPlan {
  const folder = dirname(file);
  const text = readTextIfExists(file) ?? "";
  const main = findMainModule(file);
  const config = { main };
  const code = analyzeCode({
    file,
    format: "json",
    config,
    rulesIn: undefined,
    findPosition: () => undefined,
  });
  const use = { classes: ["KeyOwner"], from: LEAN_ENTRY };
  const edit = planModule(folder, join(folder, main), use, code, false);
  const words = new Set(text.match(/(?<=["'])[\w.-]+(?=["'])|\w+(?=\s*:)/g));
  const missing = rules.filter(({ name }) => !words.has(String(name)));
  const isList = /\bRULES\b[^}]*?\bvalue["']?\s*:\s*\[/.test(text);
  if (!text.includes("KeyOwner"))
    refuse(
      `${file} is a program, which init cannot edit`,
      `Add these settings to its \`worker\`, and run init again to add the limiter to ${main}:

exports: { KeyOwner: { type: "durable-object", storage: "sqlite" } },
env: { RULES: { type: "json", value: ${JSON.stringify(toRulesByName([buildDemoRule(), ...rules]))} } },`,
    );
  if (missing.length > 0)
    refuse(
      `${file} is a program, which init cannot edit`,
      `Add these rules to its RULES:\n\n${JSON.stringify(isList ? missing : toRulesByName(missing))}`,
    );
  const secret = planKeySecret(folder);
  return {
    folder,
    rulesIn: file,
    changes: [...("reason" in edit ? [] : edit), ...secret.changes],
    configs: [],
    notes: secret.note === undefined ? [] : [secret.note],
    dev: buildWranglerDev(" --experimental-new-config"),
    demoPath: text.includes(DEMO_PATH) ? DEMO_PATH : undefined,
    addedRules: [],
    keptRules: rules.map(({ name }) => String(name)),
    deploySteps: [
      ...(code.usesPackage === true ? [formatSecretWarning(" --name NAME")] : []),
      formatSecretStep(" --name NAME"),
    ],
  };
}

/** The program imports the main module with a `cf-worker` import attribute. Returns its path from the program. */
function findMainModule(file: string): string {
  const graph = new ModuleGraph(dirname(file));
  for (const statement of graph.get(file).tree?.program.body ?? []) {
    if (statement.type !== "ImportDeclaration") continue;
    if (!statement.attributes?.some(({ value }) => value.value === "cf-worker")) continue;
    const main = graph.resolve(statement.source.value, file);
    if (main !== undefined) return relative(dirname(file), main.path);
  }
  return refuse(
    `init cannot find the main module that ${file} imports with { type: "cf-worker" }`,
    "Add the limiter manually, as docs/guides/other-setups.md#without-init describes.",
  );
}
