/**
 * Cloudflare serves static assets before it runs the Worker, so no rule sees those requests, whatever their
 * method. If `run_worker_first` is a list of paths and `not_found_handling` is set, the Worker sees only the
 * listed paths.
 */
import { readdirSync } from "node:fs";
import { dirname, join, relative, sep } from "node:path";
import { foldEscapedCase, normalizePathStrict } from "../../../shared/request/path.ts";
import { compilePathMatcher } from "../../../shared/rules/matching/path-matcher.ts";
import { EVERY_PATH, expandPattern, isLiteral } from "../../../shared/rules/matching/path-pattern.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { isFile } from "../../config/manifest.ts";
import { getTool, type Tool } from "../../config/tool.ts";
import { usesVitePlugin } from "../../config/vite.ts";
import type { Assets } from "../../config/worker-config.ts";
import { formatCount } from "../../terminal/columns.ts";
import type { Finding } from "./finding.ts";

/** A Worker's static assets, and the paths for which the Worker still runs first. */
export interface ServedAssets {
  readonly tool: Tool;
  readonly assets: Assets;
  /** Maps each URL path to the file that serves it. `undefined` if the directory is missing or unknown. */
  readonly files: ReadonlyMap<string, string> | undefined;
}

/** Files that the asset server reads but never serves. */
const UNSERVED_FILES = ["_headers", "_redirects", ".assetsignore", "_worker.js"];

const DEFAULT_ASSETS: Assets = {
  directory: undefined,
  binding: undefined,
  workerFirst: false,
  answersNavigation: false,
  at: ["assets"],
};

/** @param file the Worker's configuration */
export function readServedAssets(assets: Assets | undefined, file: string): ServedAssets | undefined {
  const [folder, tool] = [dirname(file), getTool(file)];
  if (assets?.workerFirst === true) {
    return undefined;
  }
  const files = assets?.directory === undefined ? undefined : listFiles(join(folder, assets.directory));
  if (!usesVitePlugin(folder)) {
    return assets && { tool, assets, files };
  }
  // The Vite plugin deploys index.html and the folder `public`, even if the configuration has no `assets`.
  const home = join(folder, "index.html");
  const sources = new Map([
    ...(files ?? []),
    ...(listFiles(join(folder, "public")) ?? []),
    ...(isFile(home) ? [["/", home] as const] : []),
  ]);
  if (assets === undefined && sources.size === 0) {
    return undefined;
  }
  return { tool, assets: assets ?? DEFAULT_ASSETS, files: sources };
}

function listFiles(root: string): ReadonlyMap<string, string> | undefined {
  try {
    const names = readdirSync(root, { recursive: true, encoding: "utf8" });
    const servable = names.filter((name) => !UNSERVED_FILES.includes(name) && isFile(join(root, name)));
    return new Map(servable.map((name) => [toUrlPath(name), join(root, name)]));
  } catch {
    // The directory may not exist until the project is built.
    return undefined;
  }
}

/** Whether the fallback page (`not_found_handling`) answers every request for a path, so that none reaches the Worker. */
export const isHiddenByFallback = (assets: Assets | undefined, path: string): boolean =>
  assets?.answersNavigation === true &&
  typeof assets.workerFirst !== "boolean" &&
  !isWorkerFirst(assets, path);

/** `blog/index.html` serves `/blog/`, and `login.html` serves `/login`. */
function toUrlPath(file: string): string {
  const path = `/${file.split(sep).map(encodeURIComponent).join("/")}`;
  return path.replace(/(\/)index\.html$|\.html$/, "$1");
}

/**
 * Whether the Worker runs before static assets for this path. Patterns that begin with `!` exclude paths and
 * take precedence.
 */
export function isWorkerFirst({ workerFirst }: Assets, path: string): boolean {
  if (typeof workerFirst === "boolean") {
    return workerFirst;
  }
  const matchesAny = (patterns: readonly string[]): boolean =>
    patterns.some((pattern) => globToRegExp(pattern).test(path));
  const exclusions = workerFirst.filter((pattern) => pattern.startsWith("!"));
  return !matchesAny(exclusions.map((pattern) => pattern.slice(1))) && matchesAny(workerFirst);
}

const globToRegExp = (pattern: string): RegExp =>
  new RegExp(
    `^${pattern
      .split("*")
      .map((text) => text.replace(/[\\^$.+?()[\]{}|]/g, "\\$&"))
      .join(".*")}$`,
  );

/**
 * Whether a rule matches every path. Uncounted assets then get a note instead of a warning, because that is
 * usually intended.
 */
export const coversAllPaths = ({ match }: Rule): boolean =>
  match.paths.some((path) => path === EVERY_PATH || path === "*" || path === "/*");

export const isOnAllTraffic = (rule: Rule): boolean => {
  const { paths: _, ...conditions } = rule.match;
  return coversAllPaths(rule) && Object.values(conditions).every((condition) => condition === undefined);
};

/** Warns if a rule for specific paths matches requests that never reach the Worker. */
export function findAssetWarnings(
  rule: Rule,
  served: ServedAssets | undefined,
): readonly Finding<"answered-by-files">[] {
  if (served === undefined || coversAllPaths(rule)) {
    return [];
  }
  const { tool, assets, files } = served;
  const patterns = rule.match.paths.map((path) => ({ path, alternatives: expandPattern(path) }));
  const tests = patterns.flatMap(({ alternatives }) => alternatives.map(compilePathMatcher));
  const warn = (text: string): readonly Finding<"answered-by-files">[] => [
    { kind: "answered-by-files", at: ["match", "path"], text },
  ];
  const matchingFiles = Array.from(files ?? []).filter(
    ([path]) =>
      !isWorkerFirst(assets, path) &&
      tests.some((covers) => covers(foldEscapedCase(normalizePathStrict(path)))),
  );
  const [first, ...others] = matchingFiles;
  if (first !== undefined) {
    const [path, file] = first;
    const more =
      others.length === 0
        ? ""
        : ` (and so ${others.length === 1 ? "is" : "are"} ${formatCount(others.length, "other matching file")})`;
    return warn(
      `${relative("", file)} is served at ${path} before the Worker runs${more}${formatFix(served, path)}`,
    );
  }
  // The files cannot be listed, so assume that the directory has an `index.html` for the root path.
  if (
    files === undefined &&
    assets.directory !== undefined &&
    tests.some((covers) => covers("/")) &&
    !isWorkerFirst(assets, "/")
  ) {
    return warn(
      `index.html in ${assets.directory} is served at / before the Worker runs${formatFix(served, "/")}`,
    );
  }
  const unlisted = patterns.find(({ alternatives }) =>
    alternatives.some((segments) => isHiddenByFallback(assets, toExamplePath(segments))),
  );
  if (unlisted === undefined) {
    return [];
  }
  return warn(
    `${unlisted.path} never reaches the Worker. With ${tool.setting("not_found_handling")}, static assets answer every path that is not listed in ${tool.setting("run_worker_first")}`,
  );
}

/**
 * With `not_found_handling`, creating a `run_worker_first` list hides all unlisted paths from the Worker. The
 * advice then says to list those paths too.
 */
const formatFix = (
  { tool, assets: { answersNavigation, workerFirst } }: ServedAssets,
  path: string,
): string =>
  answersNavigation && typeof workerFirst === "boolean"
    ? `, so it is not limited. If the Worker can serve it, list it in assets.${tool.setting("run_worker_first")}, together with every other path that the Worker handles`
    : `, so it is not limited. If the Worker can serve it, add "${path}" to assets.${tool.setting("run_worker_first")}`;

/** Builds a concrete path that matches the pattern. */
const toExamplePath = (segments: readonly string[]): string =>
  `/${segments.map((segment) => (isLiteral(segment) ? segment : "x")).join("/")}`;

/** Returns the note about static assets that applies to all rules. */
export function getAssetNotes(served: ServedAssets | undefined): readonly string[] {
  if (served === undefined) {
    return [];
  }
  const { directory } = served.assets;
  const files = directory === undefined ? "static assets" : `the static assets in ${directory}`;
  return [
    `${files} are served before the Worker runs, so no rule limits them unless ${served.tool.setting("run_worker_first")} lists their paths`,
  ];
}
