/** Reads a project's import aliases: `imports` in package.json, and `paths` and `baseUrl` in its TypeScript configurations. */
import { dirname, join, resolve } from "node:path";
import { parse } from "jsonc-parser";
import { findUp, isFile, readManifest } from "../config/manifest.ts";
import { listEntries } from "../config/project-files.ts";
import { decodeText, readBytes } from "../terminal/text.ts";

export interface Alias {
  /** A specifier, with at most one `*`. */
  readonly pattern: string;
  /** Absolute paths, in which `*` stands for the same text as in the pattern. */
  readonly targets: readonly string[];
}

/** Returns the most specific alias first. */
export function readAliases(folder: string): readonly Alias[] {
  const root = dirname(findUp(folder, "package.json") ?? join(folder, "package.json"));
  const configs = new Set(
    [folder, root].flatMap((parent) =>
      listEntries(parent).flatMap(({ name }) =>
        /^[jt]sconfig\b.*\.json$/.test(name) ? join(parent, name) : [],
      ),
    ),
  );
  const aliases = toAliases(readManifest(root).imports, root);
  for (const file of configs) {
    aliases.push(...readPaths(file));
  }
  const getPrefixLength = ({ pattern }: Alias): number => `${pattern}*`.indexOf("*");
  return aliases.sort((a, b) => getPrefixLength(b) - getPrefixLength(a));
}

/** `paths` are relative to `baseUrl`, which another file of the `extends` chain may set. */
function readPaths(config: string): readonly Alias[] {
  const files = new Set([config]);
  const tables: { readonly paths: unknown; readonly folder: string }[] = [];
  let root: string | undefined;
  // Iterating over a Set also visits the entries that are added during the loop.
  for (const file of files) {
    if (!isFile(file)) {
      continue;
    }
    const folder = dirname(file);
    const { compilerOptions, extends: bases } = Object(parse(decodeText(readBytes(file))));
    const { paths, baseUrl } = Object(compilerOptions);
    if (typeof baseUrl === "string") {
      root ??= resolve(folder, baseUrl);
    }
    tables.push({ paths, folder });
    for (const base of listStrings(bases)) {
      files.add(resolve(folder, base.replace(/(?:\.json)?$/, ".json")));
    }
  }
  return [
    ...tables.flatMap(({ paths, folder }) => toAliases(paths, root ?? folder)),
    ...(root === undefined ? [] : toAliases({ "*": "*" }, root)),
  ];
}

/** An alias for an installed package names none of the project's own modules. */
const toAliases = (table: unknown, base: string): Alias[] =>
  Object.entries(Object(table)).map(([pattern, value]) => ({
    pattern,
    targets: listStrings(value)
      .filter((target) => !target.includes("node_modules"))
      .map((target) => resolve(base, target)),
  }));

/** The conditions under which Wrangler or Vite bundle a Worker. */
const WORKER_CONDITION = /^(?:workerd|worker|browser|module|import|production|default)$/;

/** Flattens a path, a list of paths, or paths by condition. */
function listStrings(value: unknown): readonly string[] {
  if (typeof value === "string") {
    return [value];
  }
  if (Array.isArray(value)) {
    return value.flatMap(listStrings);
  }
  return Object.entries(Object(value)).flatMap(([condition, inner]) =>
    WORKER_CONDITION.test(condition) ? listStrings(inner) : [],
  );
}

/** Returns the paths that a specifier stands for under an alias. */
export function expandAlias({ pattern, targets }: Alias, specifier: string): readonly string[] {
  const [prefix = "", suffix] = pattern.split("*");
  if (suffix === undefined) {
    return specifier === pattern ? targets : [];
  }
  if (!specifier.startsWith(prefix) || !specifier.endsWith(suffix)) {
    return [];
  }
  const text = specifier.slice(prefix.length, specifier.length - suffix.length);
  return targets.map((target) => target.split("*").join(text));
}
