/** What a Worker's code says of its limits: the files of rules among the modules that a deploy bundles, and what cannot be read. */
import { readFileSync, statSync } from "node:fs";
import { basename, dirname, join, relative, resolve } from "node:path";
import { isTable } from "../../shared/rules/rule-schema.ts";
import { readSource, type Source } from "./source.ts";

export interface Bundled {
  readonly source: Source;
  /**
   * Whether it counts before the variable RULES. Code that has the package passes it as the option `rules`, which does; the
   * Worker of this repository falls back on it.
   */
  readonly isOption: boolean;
}

export interface Code {
  readonly files: readonly Bundled[];
  /** A module that has rules in its code, which only the Worker can read. */
  readonly ownRules?: string | undefined;
  /** The module that has the package's classes, where none calls a limiter. */
  readonly uncalled?: string | undefined;
  /** The main module, where it does not export the class that counts. */
  readonly unexported?: string | undefined;
  /** Whether it passes requests on to an origin of their own, as the whole Worker does; `undefined` where nobody can tell. */
  readonly forwards?: boolean | undefined;
  /** Whether it serves the admin API; `undefined` where nobody can tell. */
  readonly hasApi?: boolean | undefined;
  /** Whether a site with a middleware has `customerOf`, and whether that takes the rule's name; `undefined` where nobody can tell. */
  readonly customers?: "none" | "under-every-rule" | undefined;
  /** The paths of the project's own source modules that the main module imports, directly or not. */
  readonly modules?: readonly string[];
  /** True if one of them imports the package. */
  readonly usesPackage?: boolean;
  /** Named entrypoints: those that `withRateLimit` wraps, and those that the Worker itself calls through `exports`. */
  readonly entrypoints?: { readonly limited: readonly string[]; readonly internal: readonly string[] };
}

/** The client alone is for calls to a Worker that limits. */
const PACKAGE = /^onecount(?:$|\/(?!client$))/;
/** Rules as an option, in a module that has the package. */
const WRITTEN_OUT = /\brules["']?\s*:\s*["'[{]/;
const PASSED_ON = /[{,]\s*rules\s*[:,}]/;
/** What limits: each middleware, the service by name, and the whole Worker. */
const LIMITS =
  /\b(?:withRateLimit|rateLimit|rateLimiter|messageLimiter|RateLimiter)\b|["']onecount\/worker["']/;

/** A function that is written in place, with one parameter at most. */
const CUSTOMER_OF_ANY_RULE = /\bcustomerOf\s*(?::\s*(?:async\s*)?(?:\w+\s*=>|\([^,()]*\))|\([^,()]*\)\s*\{)/;
/** The ways in which code, or a caller of the API, can name a plan. */
const NAMES_PLANS = /\b(?:customerOf|messageLimiter|RateLimiter|livePage)\b|["']onecount\/worker["']/;

/** Its own entry, in whose place it takes the project's `src/server.ts` if there is one. */
const FRAMEWORK = /^@tanstack\/[\w-]+\/server-entry$/;
const WHOLE_WORKER = /["']onecount\/worker["']/;
const SERVES_API = /["']onecount\/(?:worker|live-page)["']/;
/** The class itself, or all that another module exports. */
const EXPORTS_OWNER = /\bexport\s*\*|\bexport\b[^;]*\bKeyOwner\b/;

const LIMITED_ENTRYPOINT = /\bexport\s+(?:const|class)\s+([\w$]+)\s*(?:=|extends)\s*withRateLimit\b/g;
const INTERNAL_ENTRYPOINT = /\bexports\s*\.\s*([\w$]+)\s*[.(]/g;

const findNames = (codes: readonly string[], pattern: RegExp): readonly string[] =>
  codes.flatMap((code) => Array.from(code.matchAll(pattern), ([, name = ""]) => name));

/** Follows the imports of a Worker's main file. A file that only lies beside the configuration is not read by anybody. */
export function readCode({ file, config }: Source): Code {
  if (typeof config.main !== "string") return { files: [] };
  const folder = dirname(file);
  const named = (module: string): string => join(folder, relative(folder, module));
  const isFramework = FRAMEWORK.test(config.main);
  const main = resolve(folder, isFramework ? "src/server.ts" : config.main);
  const modules = new Set([main]);
  const rules = new Set<string>();
  const withPackage: { module: string; code: string }[] = [];
  const codes: string[] = [];
  // A set gives what is added to it while it is gone through, too.
  for (const module of modules) {
    const code = codeOf(module);
    codes.push(code);
    const imports = Array.from(code.matchAll(IMPORT), ([, , name = ""]) => name);
    if (imports.some((name) => PACKAGE.test(name))) withPackage.push({ module, code });
    for (const name of imports) {
      const target = placesOf(name, dirname(module), folder).map(fileOf).find(isThere);
      if (target === undefined) continue;
      if (hasRules(target)) rules.add(target);
      else modules.add(target);
    }
  }
  const files = Array.from(rules, (target) => ({
    source: readSource(named(target)),
    isOption: withPackage.length > 0,
  }));
  const own = withPackage.find(
    ({ code }) => WRITTEN_OUT.test(code) || (files.length === 0 && PASSED_ON.test(code)),
  );
  const [first] = withPackage.some(({ code }) => LIMITS.test(code)) ? [] : withPackage;
  const code = codeOf(main);
  const hasOwner = EXPORTS_OWNER.test(code);
  // Classes that are not the package's are those of the Worker that the package is made of.
  const isWhole =
    withPackage.length === 0 ? hasOwner : withPackage.some((one) => WHOLE_WORKER.test(one.code));
  return {
    files,
    ownRules: own && named(own.module),
    uncalled: first && named(first.module),
    hasApi: withPackage.length === 0 ? undefined : withPackage.some((one) => SERVES_API.test(one.code)),
    customers: withPackage.length === 0 ? undefined : customersIn(codes),
    modules: [...modules].filter((_, index) => codes[index] !== ""),
    usesPackage: withPackage.length > 0,
    entrypoints: {
      limited: findNames(codes, LIMITED_ENTRYPOINT),
      internal: findNames(codes, INTERNAL_ENTRYPOINT),
    },
    ...((code !== "" || isFramework) && { forwards: isWhole, ...(!hasOwner && { unexported: named(main) }) }),
  };
}

function customersIn(codes: readonly string[]): Code["customers"] {
  if (codes.some((code) => CUSTOMER_OF_ANY_RULE.test(code))) return "under-every-rule";
  return codes.some((code) => NAMES_PLANS.test(code)) ? undefined : "none";
}

const isThere = <T>(value: T | undefined): value is T => value !== undefined;

/** Where an import may lead: `@/x` and the like are, in most projects, below the folder of the configuration or its `src`. */
function placesOf(name: string, from: string, folder: string): readonly string[] {
  if (name.startsWith(".")) return [resolve(from, name)];
  const [, path] = /^(?:[@~$#]\/|#)(.+)/.exec(name) ?? [];
  return path === undefined ? [] : [resolve(folder, path), resolve(folder, "src", path)];
}

/** Whether a module is a file of rules: by its name, or by what stands there. */
function hasRules(module: string): boolean {
  if (basename(module) === "rules.json") return true;
  if (!module.endsWith(".json")) return false;
  try {
    const read: unknown = JSON.parse(readFileSync(module, "utf8"));
    const list = isTable(read) ? (read.rules ?? read.RULES) : read;
    return Array.isArray(list) && list.some((rule) => isTable(rule) && "limit" in rule && "window" in rule);
  } catch {
    // The bundler says what is wrong with it.
    return false;
  }
}

/** Strings are kept, for they may hold what looks like a comment; templates go, as they may hold what looks like code. */
const COMMENTS = /("(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*')|`(?:\\.|[^`\\])*`|\/\/.*|\/\*[\s\S]*?\*\//g;
const IMPORT = /\b(?:from|import|require)\s*\(?\s*(["'])([^"'\n]+)\1/g;

/** A module's text without comments and templates; empty for what is no code. */
const codeOf = (module: string): string =>
  /\.[cm]?[jt]sx?$/.test(module) && isFile(module)
    ? readFileSync(module, "utf8").replace(COMMENTS, "$1")
    : "";

const ENDINGS = ["", ".ts", ".tsx", ".mts", ".js", ".jsx", ".mjs", "/index.ts", "/index.tsx", "/index.js"];

/** The file that an import means: TypeScript's may be named as the JavaScript that it becomes, or without an ending. */
function fileOf(path: string): string | undefined {
  const written = ENDINGS.map((ending) => path + ending);
  return [...written, path.replace(/js(x?)$/, "ts$1")].find(isFile);
}

const isFile = (path: string): boolean => statSync(path, { throwIfNoEntry: false })?.isFile() ?? false;
