/** Formats settings as the TypeScript of a `cloudflare.config.ts`. */

import type { ProblemPath } from "../../../shared/rules/parsing/rule-problem.ts";
import { isTable } from "../../../shared/rules/parsing/rule-schema.ts";
import { applyConfigChange, type ConfigChange } from "../edit/config-change.ts";
import type { Config, Scope } from "../worker-config.ts";
import { splitScope } from "./read.ts";
import { toCamelCase, toCfChange } from "./settings.ts";

/** Longer values are wrapped. */
const WIDTH_MAX = 72;

/** The helper of `cf/config` that creates the entries of each field of `worker`. */
export const HELPERS: Readonly<Record<string, string>> = { env: "bindings", exports: "exports" };

export interface Style {
  /** One level of indentation. */
  readonly step: string;
  /** The helpers that the file can use. Otherwise an entry is a plain object. */
  readonly helpers: readonly string[];
}

export const formatKey = (key: string): string => (/^[a-z_$][\w$]*$/i.test(key) ? key : JSON.stringify(key));

/**
 * @param at the value's key path in the default export
 * @param indent the indentation of the value's line, or `undefined` to keep the value on one line
 */
export function formatValue(value: unknown, at: readonly string[], style: Style, indent?: string): string {
  if (Array.isArray(value)) {
    return `[${value.map((item) => formatValue(item, [], style)).join(", ")}]`;
  }
  if (!isTable(value)) {
    return JSON.stringify(value);
  }
  const helper = at.length === 3 && at[0] === "worker" ? HELPERS[at[1] ?? ""] : undefined;
  if (helper !== undefined && style.helpers.includes(helper)) {
    const { type, ...options } = value;
    const argument =
      Object.keys(options).length === 0
        ? ""
        : formatValue(options.value ?? options, [...at, ""], style, indent);
    return `${helper}.${toCamelCase(String(type))}(${argument})`;
  }
  const formatFields = (inner?: string): readonly string[] =>
    Object.entries(value).map(
      ([key, item]) => `${formatKey(key)}: ${formatValue(item, [...at, key], style, inner)}`,
    );
  if (Object.keys(value).length === 0) {
    return "{}";
  }
  const inline = `{ ${formatFields().join(", ")} }`;
  // The fields of `worker` and the tables of rules get more entries later.
  const mayGrow = at.length <= 2 || (at.length === 4 && Object.values(value).some(isTable));
  if (indent === undefined || (inline.length <= WIDTH_MAX && !mayGrow)) {
    return inline;
  }
  const inner = indent + style.step;
  return `{\n${formatFields(inner)
    .map((field) => `${inner}${field},\n`)
    .join("")}${indent}}`;
}

const applyToWorker = (worker: Config, change: ConfigChange): Config =>
  applyConfigChange(worker, toCfChange(change, worker));

/** Formats the changes that concern one deployment as fields of its `worker`. They need no import. */
export function formatWorkerFields(
  { env, isPreview, workerName }: Scope,
  changes: readonly ConfigChange[],
): string {
  const { name: _name, ...fields } = changes
    .map((change) => ({ ...change, ...splitScope(change.at) }))
    .filter((change) => change.env === env && change.isPreview === isPreview)
    .reduce<Config>(applyToWorker, { name: workerName });
  return Object.entries(fields)
    .map(([key, value]) => `${key}: ${formatValue(value, ["worker", key], { step: "  ", helpers: [] }, "")},`)
    .join("\n");
}

/** Names the place of a snippet. */
export function describeWorker(file: string, into: ProblemPath): string {
  const { env, isPreview } = splitScope(into);
  const mode = env === undefined ? "" : ` in the mode ${JSON.stringify(env)}`;
  return `the \`worker\` of ${file}${isPreview ? " for previews" : ""}${mode}`;
}

/** Splits one deployment of Wrangler's form into changes that `toCfChange` translates. */
function listChanges({
  vars,
  services,
  secrets,
  durable_objects,
  ...others
}: Config): readonly ConfigChange[] {
  const listItems = (items: unknown, ...at: string[]): readonly ConfigChange[] =>
    [items ?? []].flat().map((value) => ({ at, value, isItem: true }));
  return [
    ...Object.entries(others).flatMap(([key, value]) => (value === null ? [] : { at: [key], value })),
    ...listItems(services, "services"),
    ...listItems(Object(durable_objects).bindings, "durable_objects", "bindings"),
    ...listItems(Object(secrets).required, "secrets", "required"),
    ...Object.entries(Object(vars)).map(([name, value]) => ({ at: ["vars", name], value })),
  ];
}

/**
 * Formats a new file for a configuration in Wrangler's form.
 * @param prelude the statements before the default export
 */
export function renderCfConfig({ env, ...top }: Config, prelude: string): string {
  const style = { step: "\t", helpers: Object.values(HELPERS) };
  const format = ({ account_id: accountId, ...fields }: Config, indent: string): string => {
    const worker = listChanges(fields).reduce(applyToWorker, {});
    return formatValue({ ...(typeof accountId === "string" && { accountId }), worker }, [], style, indent);
  };
  const formatCase = (label: string, table: Config): string =>
    `\t\t${label}:\n\t\t\treturn ${format(table, "\t\t\t")};\n`;
  const { vars: _vars, ...inherited } = top;
  const cases = Object.entries(Object(env)).map(([mode, own]) =>
    formatCase(`case ${JSON.stringify(mode)}`, { ...inherited, ...Object(own) }),
  );
  const body =
    cases.length === 0
      ? format(top, "")
      : `(ctx) => {\n\tswitch (ctx.mode) {\n${cases.join("")}${formatCase("default", top)}\t}\n}`;
  const names = ["defineConfig", ...style.helpers.filter((helper) => body.includes(`${helper}.`))].sort();
  return `import { ${names.join(", ")} } from "cf/config";\n\n${prelude}\n\nexport default defineConfig(${body});\n`;
}
