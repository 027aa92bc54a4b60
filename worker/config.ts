/** From bindings, variables and options to a limiter, or to a list of everything that is wrong with them. */

import { describeUnusable, type Env, findUnusable, isOn, omitVariables } from "../coordinator/env.ts";
import { type Objects, objectsOf } from "../coordinator/objects.ts";
import bundled from "../rules.json";
import { HEADER_STYLES, type HeaderStyle } from "../shared/headers.ts";
import { NO_KEY_SECRET, shortToken } from "../shared/keys/weak-secrets.ts";
import { readProxies, type TrustedProxies } from "../shared/request/proxies.ts";
import { byCode } from "../shared/rules/answers.ts";
import { identifyCounters, type LimiterIdentity } from "../shared/rules/counter-identity.ts";
import { formatProblem, type ParsedRules, parseRules, type Rule } from "../shared/rules/rule.ts";
import { type ParsedRuleIds, parseRuleIds, type RuleIds } from "../shared/rules/rule-ids.ts";
import { versionsApart } from "../shared/rules/rule-versions.ts";
import { isSecretBinding } from "../shared/rules/variable-kinds.ts";
import { formatVariable, variableProblems } from "../shared/rules/variables.ts";
import { type EpochMs, epochMs } from "../shared/time.ts";
import { Guesses } from "./api/guesses.ts";
import { Tokens } from "./api/tokens.ts";
import { ANYONE, type Readers, readersOf, readersProblems } from "./cors.ts";
import { type KeySecrets, loadKeySecrets } from "./key-secrets.ts";
import { Limiter } from "./limiter.ts";
import { writeLog } from "./log.ts";
import { markOf } from "./origin.ts";
import type { Background } from "./owners/courier.ts";
import { findPlatform, type Platform } from "./platform.ts";
import { secretWords } from "./secret.ts";
import type { Settings } from "./settings.ts";
import { findSharedNames } from "./shared-names.ts";
import { undeclared } from "./undeclared.ts";

export type Configured = {
  /** Marks requests that this deployment sends to its origin. */
  readonly mark: string;
  readonly guesses: Guesses;
  readonly tokens: Tokens;
  /** Variables with a value of the wrong type. Remove them from a request's `env` with `omitVariables`. */
  readonly unusable: readonly (keyof Env)[];
  readonly backgroundOf: Platform["backgroundOf"];
  /** The Durable Objects: those that are bound, or else the Worker's own exports. */
  readonly objects: Partial<Objects>;
  readonly headers: HeaderStyle;
  /** The pages that may read a denial. */
  readonly readers: Readers;
  readonly proxies: TrustedProxies | undefined;
  /** Lists the rules of all limiters that this isolate knows, for `check --url`. */
  readonly listLimiters: () => readonly LimiterIdentity[];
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

const readIds = (env: Env): ParsedRuleIds => parseRuleIds(env.RULE_IDS, epochMs(Date.now()));

/**
 * Builds the limiter. Call it within a request: hashing and random numbers are not to be had before. A rule that
 * can be read holds, whatever is wrong with the others.
 *
 * If KEY_SECRET or a stored TRUSTED_PROXIES cannot be read, there is no limiter. The default key is public and leads to other
 * counters, and without the proxies all of their clients would share one counter.
 */
export async function configure(
  bindings: Env,
  settings: Settings = {},
  parsed = parseRules(writtenRules(bindings, settings), undefined, readIds(bindings).ids),
  loaded?: KeySecrets,
): Promise<Configured> {
  const keySecrets = loaded ?? (await loadKeySecrets(bindings));
  const unusable = findUnusable(bindings).filter((name) => !settings.unread?.includes(name));
  // A variable that is null counts as not set. `loadKeySecrets` reports KEY_SECRET.
  const problems = unusable
    .filter((name) => bindings[name] !== null && name !== "KEY_SECRET")
    .map((name) => describeUnusable(name, bindings[name]));
  if (!keySecrets.ok)
    problems.push(...keySecrets.problems.map((problem) => `${problem}; no rule applies until this is fixed`));
  const usable = omitVariables(bindings, unusable);
  const { exported, backgroundOf } = await findPlatform();
  const objects = objectsOf(usable, exported);
  const env = { ...usable, ...objects };
  // An unknown jurisdiction leaves no objects either, and is reported by itself.
  if (objects.KEY_OWNER === undefined && !("KEY_OWNER" in objects)) problems.push(undeclared());
  if (!parsed.ok) problems.push(...parsed.problems.map(formatProblem));
  problems.push(...readIds(bindings).problems.map(formatVariable));
  const style = settings.headers ?? env.HEADERS;
  const pages = settings.corsOrigins ?? env.CORS_ORIGINS;
  const { proxies, problems: untrusted } = readProxies(keySecrets.ok ? keySecrets.trustedProxies : undefined);
  const wrong = [...variableProblems({ ...env, HEADERS: style }), ...readersProblems(pages), ...untrusted];
  problems.push(...wrong.map(formatVariable), ...(settings.problems ?? []));
  // Wrong tokens are counted even without a limiter, and never under the public key in place of a configured one.
  const keySecret = keySecrets.ok ? keySecrets.keySecret : crypto.randomUUID();
  const secrets = {
    keys: await secretWords("keys", keySecret),
    sample: await secretWords("sample", keySecret),
  };
  const common = {
    mark: markOf(env),
    guesses: new Guesses(env, secrets),
    tokens: new Tokens(),
    unusable,
    backgroundOf,
    objects,
    headers: HEADER_STYLES.find((known) => known === style) ?? "draft-10",
    readers: readersOf(pages) ?? ANYONE,
    proxies,
    listLimiters: () => Configuration.listLimiters(bindings, settings),
    problems,
  } as const;
  const rules = settings.costAfter === undefined ? parsed.rules : parsed.rules.map(byCode);
  const leftOut = parsed.ok ? [] : parsed.leftOut;
  // Nobody knows which requests an unreadable rule was for: an operator who wants them refused has all requests refused.
  const isRefused = leftOut.length > 0 && isOn(env.FAIL_CLOSED_ON_BAD_CONFIG, false);
  if (!keySecrets.ok || objects.KEY_OWNER === undefined || rules.length === 0 || isRefused)
    return { ok: false, ...common };
  return { ok: true, limiter: new Limiter(env, rules, secrets, settings.table), leftOut, ...common };
}

/**
 * The limiters that modules made, in the order of the modules, which is the same in every isolate. The deployed one is the last, as a
 * Worker that makes others may not use it. Limiters that requests made are not here: each isolate may make them in another order.
 */
const inOrder: Configuration[] = [];
/** The name of the rule that has each version; see rule-versions.ts. */
const versionNames = new Map<string, string>();

/** How often secrets are read from the Secrets Store again. Isolates that disagree on KEY_SECRET have separate counters. */
const RELOAD_MS = 60_000;
/** The same while they have never been read, and no rule applies. */
const RETRY_MS = 5_000;

/** For callers without a context. The platform's own `waitUntil` takes its place where there is one. */
const NO_CONTEXT: Background = { waitUntil: () => {} };

/** The configuration of one isolate, made by its first request, and again when a secret in the Secrets Store has changed. */
export class Configuration {
  readonly #settings: Settings;
  #configured: Configured | undefined;
  /** The secrets that `#configured` was built with. */
  #secrets: KeySecrets | undefined;
  /** When to read the Secrets Store again; `undefined` if it is not used. A time survives a cancelled request, unlike a flag. */
  #reloadAt: number | undefined;
  /** When plans merge, so that the rules have to be read again; see rule-ids.ts. */
  #expiresAt: EpochMs | undefined;

  constructor(settings: Settings = {}) {
    this.#settings = settings;
    // While modules are read the clock stands at 0. The deployed one is made before all others.
    if (inOrder.length === 0 || Date.now() === 0) inOrder.splice(-1, 0, this);
  }

  /** Reads the rules of the limiters before this one first, as the versions of rules depend on their order. */
  #read(env: Env, ids: RuleIds | undefined): ParsedRules {
    const read = (one: Configuration, isOrdered: boolean): ParsedRules =>
      parseRules(writtenRules(env, one.#settings), versionsApart(versionNames, isOrdered), ids);
    for (const one of inOrder) {
      const parsed = read(one, true);
      if (one === this) return parsed;
    }
    return findSharedNames(read(this, false));
  }

  /** Lists the limiters that modules created, and the one with these settings. */
  static listLimiters(env: Env, own: Settings): readonly LimiterIdentity[] {
    const { ids } = readIds(env);
    const ordered = inOrder.map((one) => one.#settings);
    return [...new Set([...ordered, own])].map((settings) => {
      const isOrdered = ordered.includes(settings);
      const written = writtenRules(env, settings);
      const { rules } = parseRules(written, versionsApart(versionNames, isOrdered), ids);
      const hasOwnRules = settings.rules !== undefined;
      return { hasOwnRules, isCreatedInRequest: !isOrdered, rules: identifyCounters(written, rules) };
    });
  }

  /**
   * Concurrent first requests may each build one; all use the first that is done. A request must not await another request's promise.
   * @param ctx of an HTTP request, which never waits for a reload. Other callers wait for it if they would otherwise fail.
   */
  for(env: Env, ctx?: Background): Configured | Promise<Configured> {
    if (this.#expiresAt !== undefined && Date.now() >= this.#expiresAt) {
      this.#configured = undefined;
      this.#expiresAt = undefined;
    }
    const configured = this.#configured;
    if (configured === undefined) return this.#build(env);
    if (this.#reloadAt === undefined || Date.now() < this.#reloadAt) return configured;
    return this.#reload(env, configured, ctx);
  }

  #reload(env: Env, current: Configured, ctx: Background | undefined): Configured | Promise<Configured> {
    this.#scheduleReload();
    const reloaded = this.#build(env, true).catch((error: unknown) => {
      writeLog("error", () => ({ event: "limiter-fault", error: String(error) }));
      return current;
    });
    if (ctx === undefined && !current.ok) return reloaded;
    current.backgroundOf(ctx ?? NO_CONTEXT).waitUntil(reloaded);
    return current;
  }

  #scheduleReload(): void {
    this.#reloadAt = Date.now() + (this.#secrets?.ok ? RELOAD_MS : RETRY_MS);
  }

  /** Returns the current configuration, unless these secrets call for a new one. A failed read never replaces working secrets. */
  #keep(secrets: KeySecrets): Configured | undefined {
    const old = this.#secrets;
    const isSame =
      !secrets.ok ||
      (old?.ok === true &&
        old.keySecret === secrets.keySecret &&
        // A list is a plain variable, and cannot change.
        (typeof secrets.trustedProxies !== "string" || old.trustedProxies === secrets.trustedProxies));
    return isSame ? this.#configured : undefined;
  }

  async #build(env: Env, isReload = false): Promise<Configured> {
    // When plans merge, a Secrets Store that happens to fail must not take the working secrets away.
    const secrets = !isReload && this.#secrets?.ok ? this.#secrets : await loadKeySecrets(env);
    if (isReload && !secrets.ok)
      writeLog("error", () => ({ event: "bad-config", problems: secrets.problems }));
    const { ids } = readIds(env);
    const built =
      this.#keep(secrets) ?? (await configure(env, this.#settings, this.#read(env, ids), secrets));
    // Another request may have finished in the meantime.
    const kept = this.#keep(secrets);
    if (kept !== undefined) return kept;
    const { problems } = built;
    if (problems.length > 0)
      writeLog("error", () => ({
        event: "bad-config",
        problems,
        ...(built.ok && { leftOut: built.leftOut }),
      }));
    if (built.ok) this.#warn(env, built.limiter.rules);
    this.#configured = built;
    this.#secrets = secrets;
    this.#expiresAt = ids?.expiresAt;
    if (isSecretBinding(env.KEY_SECRET) || isSecretBinding(env.TRUSTED_PROXIES)) this.#scheduleReload();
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
