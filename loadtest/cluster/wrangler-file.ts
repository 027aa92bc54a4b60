/**
 * Reads the cluster's settings from a wrangler.toml, wrangler.json or wrangler.jsonc, or from a file that has only
 * rules.
 */
import { readFileSync } from "node:fs";
import { type ParseError, parse as parseJsonc, printParseErrorCode } from "jsonc-parser";
import { parse, TomlError } from "smol-toml";
import { findRulesField } from "../../cli/config/config-file.ts";
import { formatFileError } from "../../cli/terminal/run.ts";
import { ClusterError } from "./error.ts";

export interface WranglerFile {
  /** `[vars]` as written; `RULES` is one of them. */
  readonly vars: Readonly<Record<string, unknown>>;
  readonly compatibilityDate?: string;
  readonly compatibilityFlags: readonly string[];
  /** Whether a deploy minifies. Default: false. */
  readonly minify: boolean;
  /** Whether a deploy keeps the names of functions and classes, which has a small cost. Default: true. */
  readonly keepNames: boolean;
}

/** Throws `ClusterError` when the file cannot be read. */
export function readWranglerFile(path: string): WranglerFile {
  const text = readText(path);
  const config = /\.jsonc?$/i.test(path) ? parseJson(path, text) : parseToml(path, text);
  const {
    vars,
    compatibility_date: date,
    compatibility_flags: flags,
    minify,
    keep_names: keepNames,
  } = config;
  const rules = findRulesField(path, config);
  return {
    vars: isTable(vars) ? vars : rules === undefined ? {} : { RULES: config[rules] },
    ...(typeof date === "string" ? { compatibilityDate: date } : {}),
    compatibilityFlags: Array.isArray(flags) ? flags.filter((flag) => typeof flag === "string") : [],
    minify: minify === true,
    keepNames: keepNames !== false,
  };
}

function readText(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch (error) {
    throw new ClusterError(formatFileError(path, error));
  }
}

function parseToml(path: string, text: string): Record<string, unknown> {
  try {
    return parse(text);
  } catch (error) {
    if (!(error instanceof TomlError)) {
      throw error;
    }
    const [reason = ""] = error.message.split("\n");
    throw new ClusterError(`${path}, line ${error.line}: ${reason}`);
  }
}

/** Accepts comments and trailing commas, as Wrangler does. */
function parseJson(path: string, text: string): Record<string, unknown> {
  const errors: ParseError[] = [];
  const config: unknown = parseJsonc(text, errors, { allowTrailingComma: true });
  const [error] = errors;
  if (error !== undefined) {
    const line = text.slice(0, error.offset).split("\n").length;
    throw new ClusterError(`${path}, line ${line}: ${printParseErrorCode(error.error)}`);
  }
  if (!isTable(config)) {
    throw new ClusterError(`${path}: a table is expected, such as { "vars": { … } }`);
  }
  return config;
}

const isTable = (value: unknown): value is Record<string, unknown> =>
  typeof value === "object" && value !== null && !Array.isArray(value);
