/** Finds out how a project formats its files. */
import { stripComments } from "jsonc-parser";
import { readTextIfExists } from "../../config/edit/files.ts";
import { findUp, readManifest } from "../../config/manifest.ts";
import { findJsonLists } from "./bracket-lists.ts";

export interface ProjectStyle {
  /** One level of indentation. */
  readonly step: string;
  readonly lineWidth: number;
  /** Whether the last item of a multi-line list has a comma in a `.jsonc` file. Prettier adds it, and Biome removes it. */
  readonly hasJsoncCommas: boolean;
}

/** The default of both Biome and Prettier. */
const LINE_WIDTH = 80;

const BIOME_FILES: readonly string[] = ["biome.json", "biome.jsonc"];
const PRETTIER_FILES: readonly string[] = [
  ...["", ".json", ".yaml", ".yml", ".js", ".mjs", ".cjs"].map((ending) => `.prettierrc${ending}`),
  ...["js", "mjs", "cjs", "ts"].map((extension) => `prettier.config.${extension}`),
];

/** Returns one level of a text's indentation. The lines of a block comment do not count. */
export const detectStep = (text: string | undefined): string | undefined =>
  /^(?:\t| +(?![ *]))(?=\s*\S)/m.exec(text ?? "")?.[0];

/** @param config the text of the project's Wrangler configuration, if it has one */
export function detectProjectStyle(folder: string, config: string | undefined): ProjectStyle {
  const readNearest = (names: readonly string[]): string | undefined => {
    const [file] = names.flatMap((name) => findUp(folder, name) ?? []);
    return file && readTextIfExists(file);
  };
  const [biome, prettier] = [readNearest(BIOME_FILES), readNearest(PRETTIER_FILES)];

  const [, width = LINE_WIDTH] = /\b(?:line|print)Width["']?\s*:\s*(\d+)/.exec(`${biome} ${prettier}`) ?? [];
  const usesPrettier = prettier !== undefined || "prettier" in readManifest(folder).packages;
  return {
    step:
      detectStep(config) ?? detectStep(readNearest(["package.json"])) ?? (biome === undefined ? "  " : "\t"),
    lineWidth: Number(width),
    hasJsoncCommas: detectLastComma(config ?? "") ?? usesPrettier,
  };
}

/** Returns whether a JSON text's last field has a comma, or `undefined` if the text is on one line. */
function detectLastComma(text: string): boolean | undefined {
  const [root] = findJsonLists(text);
  const rest = stripComments(text.slice(root?.items.at(-1)?.end ?? 0, root?.close ?? 0));
  return rest.includes("\n") ? rest.includes(",") : undefined;
}
