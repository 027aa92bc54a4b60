/**
 * Edits the text of a configuration file, and verifies that the result contains the intended changes and no
 * others.
 */

import { isDeepStrictEqual } from "node:util";
import { getNodeValue, parseTree } from "jsonc-parser";
import { parse, TomlError } from "smol-toml";
import { ParseError } from "toml-eslint-parser";
import { editCfConfig } from "../cf/edit.ts";
import { renderCfConfig } from "../cf/format.ts";
import type { ConfigFile } from "../config-file.ts";
import { formatGuardStatement } from "../workers-builds.ts";
import { applyConfigChange, type ConfigChange } from "./config-change.ts";
import { editJson } from "./json-edit.ts";
import { editToml } from "./toml-edit.ts";

type Table = Readonly<Record<string, unknown>>;

const FORMATS = {
  json: {
    edit: editJson,
    read: (text: string): Table =>
      getNodeValue(
        parseTree(text, [], { allowTrailingComma: true }) ?? { type: "null", offset: 0, length: 0 },
      ),
  },
  toml: { edit: editToml, read: (text: string): Table => parse(text) },
} as const;

/** Like `editConfig`, but also for a configuration of `cf`, and for a file that does not exist yet. */
export function editConfigFile(
  { file, format, text, config }: ConfigFile,
  changes: readonly ConfigChange[],
): string | undefined {
  if (format !== "cf") {
    return editConfig(text ?? renderConfig(config, format), format, changes);
  }
  if (text !== undefined) {
    return editCfConfig(file, text, changes);
  }
  // Only a second Worker gets a new configuration of this kind.
  return renderCfConfig(changes.reduce(applyConfigChange, config), formatGuardStatement(String(config.name)));
}

/** Formats a new configuration file. */
function renderConfig(config: Table, format: keyof typeof FORMATS): string {
  const changes = Object.entries(config).map(([key, value]) => ({ at: [key], value }));
  const text = editConfig(format === "json" ? "{}" : "", format, changes);
  if (text === undefined) {
    throw new Error("a new configuration could not be formatted");
  }
  return text.endsWith("\n") ? text : `${text}\n`;
}

/**
 * Returns the edited text, or `undefined` if the changes cannot be applied without affecting anything else.
 */
export function editConfig(
  text: string,
  format: keyof typeof FORMATS,
  changes: readonly ConfigChange[],
): string | undefined {
  const { edit, read } = FORMATS[format];
  let changed = text;
  let expected = read(text);
  for (const change of changes) {
    const next = tryEdit(() => edit(changed, change));
    if (next === undefined) {
      return undefined;
    }
    changed = next;
    expected = applyConfigChange(expected, change);
  }
  return tryEdit(() => (isSameConfig(read(changed), expected) ? changed : undefined));
}

/**
 * Turns TOML parse errors into `undefined`. Two TOML parsers are in use, and one may reject what the other
 * accepts.
 */
function tryEdit(edit: () => string | undefined): string | undefined {
  try {
    return edit();
  } catch (error) {
    if (error instanceof ParseError || error instanceof TomlError) {
      return undefined;
    }
    throw error;
  }
}

/**
 * Compares two configurations by value. The JSON round trip removes differences between the parsers' objects,
 * such as prototypes.
 */
const isSameConfig = (a: Table, b: Table): boolean =>
  isDeepStrictEqual(JSON.parse(JSON.stringify(a)), JSON.parse(JSON.stringify(b)));
