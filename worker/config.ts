/** From bindings, variables and options to a limiter, or to a list of everything that is wrong with them. */

import { type Env, isOn } from "../coordinator/env.ts";
import { type Objects, objectsOf } from "../coordinator/objects.ts";
import bundled from "../rules.json";
import { HEADER_STYLES, type HeaderStyle } from "../shared/headers.ts";
import { NO_KEY_SECRET, shortToken } from "../shared/keys/weak-secrets.ts";
import { readProxies, type TrustedProxies } from "../shared/request/proxies.ts";
import { byCode } from "../shared/rules/answers.ts";
import { formatProblem, type ParsedRules, parseRules, type Rule } from "../shared/rules/rule.ts";
import { versionsApart } from "../shared/rules/rule-versions.ts";
import { formatVariable, variableProblems } from "../shared/rules/variables.ts";
import { Guesses } from "./api/guesses.ts";
import { ANYONE, type Readers, readersOf, readersProblems } from "./cors.ts";
import { Limiter } from "./limiter.ts";
import { writeLog } from "./log.ts";
import { markOf } from "./origin.ts";
import { findPlatform, type Platform } from "./platform.ts";
import { secretWords } from "./secret.ts";
import type { Settings } from "./settings.ts";
import { undeclared } from "./undeclared.ts";

export type Configured = {
  /** Marks requests that this deployment sends to its origin. */
  readonly mark: string;
  readonly guesses: Guesses;
  readonly backgroundOf: Platform["backgroundOf"];
  /** The Durable Objects: those that are bound, or else the Worker's own exports. */
  readonly objects: Partial<Objects>;
  readonly headers: HeaderStyle;
  /** The pages that may read a denial. */
  readonly readers: Readers;
  readonly proxies: TrustedProxies | undefined;
  /** All that is wrong, in words. */
  readonly problems: readonly string[];
} & (
  | {
      readonly ok: true;
      readonly limiter: Limiter;
      /** Rules that cannot be read: the others hold. */
      readonly leftOut: readonly string[];
    }
  | { readonly ok: false }
);

/** The rules of a limiter as somebody wrote them: in code, or else in the variable, or else in the bundled file. */
const writtenRules = (env: Env, settings: Settings): unknown =>
  settings.rules ?? env.RULES ?? settings.bundled;

/**
 * Builds the limiter. Call it within a request: hashing and random numbers are not to be had before. A rule that
 * can be read holds, whatever is wrong with the others.
 */
export async function configure(
  bindings: Env,
  settings: Settings = {},
  parsed = parseRules(writtenRules(bindings, settings)),
): Promise<Configured> {
  const problems: string[] = [];
  const { exported, backgroundOf } = await findPlatform();
  const objects = objectsOf(bindings, exported);
  const env = { ...bindings, ...objects };
  // An unknown jurisdiction leaves no objects either, and is reported by itself.
  if (objects.KEY_OWNER === undefined && !("KEY_OWNER" in objects)) problems.push(undeclared());
  if (!parsed.ok) problems.push(...parsed.problems.map(formatProblem));
  const style = settings.headers ?? env.HEADERS;
  const pages = settings.corsOrigins ?? env.CORS_ORIGINS;
  const { proxies, problems: untrusted } = readProxies(env.TRUSTED_PROXIES);
  const wrong = [...variableProblems({ ...env, HEADERS: style }), ...readersProblems(pages), ...untrusted];
  problems.push(...wrong.map(formatVariable), ...(settings.problems ?? []));
  const secrets = {
    keys: await secretWords("keys", env.KEY_SECRET),
    sample: await secretWords("sample", env.KEY_SECRET),
  };
  const common = {
    mark: markOf(env),
    guesses: new Guesses(env, secrets),
    backgroundOf,
    objects,
    headers: HEADER_STYLES.find((known) => known === style) ?? "draft-10",
    readers: readersOf(pages) ?? ANYONE,
    proxies,
    problems,
  } as const;
  const rules = settings.costAfter === undefined ? parsed.rules : parsed.rules.map(byCode);
  const leftOut = parsed.ok ? [] : parsed.leftOut;
  // Nobody knows which requests an unreadable rule was for: an operator who wants them refused has all requests refused.
  const isRefused = leftOut.length > 0 && isOn(env.FAIL_CLOSED_ON_BAD_CONFIG, false);
  if (objects.KEY_OWNER === undefined || rules.length === 0 || isRefused) return { ok: false, ...common };
  return { ok: true, limiter: new Limiter(env, rules, secrets, settings.table), leftOut, ...common };
}

/**
 * The limiters that modules made, in the order of the modules, which is the same in every isolate. The deployed one is the last, as a
 * Worker that makes others may not use it. Limiters that requests made are not here: each isolate may make them in another order.
 */
const inOrder: Configuration[] = [];
/** The name of the rule that has each version; see rule-versions.ts. */
const versionNames = new Map<string, string>();

/** The configuration of one isolate, made by its first request. */
export class Configuration {
  readonly #settings: Settings;
  #configured: Configured | undefined;

  constructor(settings: Settings = {}) {
    this.#settings = settings;
    // While modules are read the clock stands at 0. The deployed one is made before all others.
    if (inOrder.length === 0 || Date.now() === 0) inOrder.splice(-1, 0, this);
  }

  /** Reads the rules of the limiters before this one first, as the versions of rules depend on their order. */
  #read(env: Env): ParsedRules {
    const read = (one: Configuration, isOrdered: boolean): ParsedRules =>
      parseRules(writtenRules(env, one.#settings), versionsApart(versionNames, isOrdered));
    for (const one of inOrder) {
      const parsed = read(one, true);
      if (one === this) return parsed;
    }
    return read(this, false);
  }

  /** Concurrent first requests may each build one; all use the first that is done. */
  for(env: Env): Configured | Promise<Configured> {
    return this.#configured ?? this.#build(env);
  }

  async #build(env: Env): Promise<Configured> {
    const built = await configure(env, this.#settings, this.#read(env));
    if (this.#configured !== undefined) return this.#configured;
    const { problems } = built;
    if (problems.length > 0)
      writeLog("error", () => ({
        event: "bad-config",
        problems,
        ...(built.ok && { leftOut: built.leftOut }),
      }));
    if (built.ok) this.#warn(env, built.limiter.rules);
    this.#configured = built;
    return built;
  }

  #warn({ KEY_SECRET, ADMIN_TOKEN, VIEW_TOKEN }: Env, all: readonly Rule[]): void {
    // Other limiters take 0 for no limit at all, and somebody may have meant that.
    const rules = all.flatMap(({ limit, name }) => (limit === 0 ? name : []));
    if (rules.length > 0) writeLog("warn", () => ({ event: "denies-all", rules }));
    const tokens = this.#settings.hasApi
      ? [shortToken(ADMIN_TOKEN, "ADMIN_TOKEN"), shortToken(VIEW_TOKEN, "VIEW_TOKEN")]
      : [];
    const problems = [KEY_SECRET ? undefined : NO_KEY_SECRET, ...tokens].filter((one) => one !== undefined);
    if (problems.length > 0) writeLog("warn", () => ({ event: "weak-secret", problems }));
  }
}

/** The deployable Worker's: by its variables, or else by the file of rules beside them. */
export const deployed = new Configuration({ bundled, hasApi: true });
