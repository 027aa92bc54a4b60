/** Changes the text of a configuration, and makes sure that it then says what was meant and nothing else. */
import { isDeepStrictEqual } from "node:util";
import { getNodeValue, parseTree } from "jsonc-parser";
import { parse, TomlError } from "smol-toml";
import { ParseError } from "toml-eslint-parser";
import { type ConfigChange, changedConfig } from "./config-change.ts";
import { editJson } from "./json-edit.ts";
import { editToml } from "./toml-edit.ts";

type Table = Readonly<Record<string, unknown>>;

const LANGUAGES = {
  json: {
    edit: editJson,
    read: (text: string): Table =>
      getNodeValue(
        parseTree(text, [], { allowTrailingComma: true }) ?? { type: "null", offset: 0, length: 0 },
      ),
  },
  toml: { edit: editToml, read: (text: string): Table => parse(text) },
} as const;

/** `undefined` for a text that cannot be changed so without touching anything else. */
export function editConfig(
  text: string,
  format: keyof typeof LANGUAGES,
  changes: readonly ConfigChange[],
): string | undefined {
  const { edit, read } = LANGUAGES[format];
  let changed = text;
  let meant = read(text);
  for (const change of changes) {
    const next = attempt(() => edit(changed, change));
    if (next === undefined) return undefined;
    changed = next;
    meant = changedConfig(meant, change);
  }
  return attempt(() => (isSame(read(changed), meant) ? changed : undefined));
}

/** One of the two readers of TOML may refuse what the other one takes. */
function attempt(edit: () => string | undefined): string | undefined {
  try {
    return edit();
  } catch (error) {
    if (error instanceof ParseError || error instanceof TomlError) return undefined;
    throw error;
  }
}

/** Whether two configurations say the same, whatever their tables are made of. */
const isSame = (one: Table, other: Table): boolean =>
  isDeepStrictEqual(JSON.parse(JSON.stringify(one)), JSON.parse(JSON.stringify(other)));
