/** Keeps a limiter's configuration for the life of an isolate, and reloads it when a secret has changed. */

import type { Env } from "../../../platform/env.ts";
import { getTestHooks } from "../../../platform/test-hooks.ts";
import { describeShortSecret, describeWeakTokens } from "../../../shared/keys/weak-secrets.ts";
import { canHaveCredits } from "../../../shared/rules/costs/credits.ts";
import type { RuleIds } from "../../../shared/rules/ids/rule-ids.ts";
import type { ParsedRules, Rule } from "../../../shared/rules/rule.ts";
import { isSecretBinding } from "../../../shared/rules/variables/variable-kinds.ts";
import type { EpochMs } from "../../../shared/time.ts";
import type { Plugin } from "../hooks/plugin.ts";
import { type PluginList, parsePlugins } from "../hooks/plugin-list.ts";
import { logConfigProblems, logFault, writeLog } from "../log.ts";
import type { WaitUntilContext } from "../owners/wait-until.ts";
import { precompileRules } from "../rule-matcher.ts";
import type { RuleUses } from "../warnings/rule-uses.ts";
import { assembleConfig, type LoadedInputs, loadInputs, type ResolvedConfig } from "./config.ts";
import { type KeySecrets, loadKeySecrets } from "./key-secrets.ts";
import { readIds, readRules, readVariable, selectRawRules, startupSettings } from "./rule-reader.ts";
import type { Settings } from "./settings.ts";

/**
 * Rules that are longer than this as JSON are left to the first request. Thousands of paths or IP addresses
 * can take a second to compile, and Cloudflare refuses a Worker whose startup takes that long.
 */
const PREPARED_LENGTH_MAX = 32_768;

/**
 * How often secrets are read from the Secrets Store again. Isolates that disagree on KEY_SECRET have separate counters.
 */
const RELOAD_MS = 60_000;
/**
 * The reload interval while the secrets have never been read successfully.
 */
const RETRY_MS = 5_000;

/**
 * A stand-in for callers without an execution context. The platform's own `waitUntil` replaces it where
 * available.
 */
const NO_CONTEXT: WaitUntilContext = { waitUntil: () => {} };

/**
 * Loads and caches a limiter's configuration in one isolate. The first request builds it. It is rebuilt when
 * a secret in the Secrets Store has changed.
 */
export class ConfigLoader {
  readonly #settings: Settings;
  readonly #plugins: PluginList;
  #config: ResolvedConfig | undefined;
  /** The secrets that `#config` was built with. */
  #secrets: KeySecrets | undefined;
  /** The variable RULES that `#config` was built with. */
  #variable: unknown;
  /**
   * When to read the Secrets Store again, or `undefined` if it is not used. This is a time and not a flag,
   * because a cancelled request would leave a flag set forever.
   */
  #reloadAt: number | undefined;
  /** The time at which plans merge (`merge_at`) and the rules must be parsed again; see rule-ids.ts. */
  #expiresAt: EpochMs | undefined;

  /** The rules that were parsed during startup, and what they were parsed from. */
  #prepared: { readonly inputs: readonly unknown[]; readonly parsed: ParsedRules } | undefined;

  /** @param preset the plug-ins that run in addition to `settings.plugins` */
  constructor(settings: Settings = {}, preset: readonly Plugin[] = []) {
    this.#settings = settings;
    this.#plugins = parsePlugins(settings.plugins, preset);
  }

  /** What the limiter's middlewares do with its rules. */
  get uses(): RuleUses | undefined {
    return this.#settings.uses;
  }

  /** False if the limiter has no rules in code, and the variable RULES has none for it. */
  hasRules(env: Env): boolean {
    const { definitions } = this.#settings;
    return (definitions ?? readVariable(env, this.#settings)) !== undefined;
  }

  /** True if this limiter applies the RULES of `env` as `other` would, and has all of its plug-ins. */
  canReplace(other: ConfigLoader, env: Env): boolean {
    const names = this.#plugins.builtIn.map(({ name }) => name);
    return this.#variable === env.RULES && other.#plugins.builtIn.every(({ name }) => names.includes(name));
  }

  /** Parses and compiles the rules during startup. The first request uses them if its `env` has the same rules. */
  prepare(env: Env): void {
    const { ids } = readIds(env);
    // Rules that depend on the time are left to the first request, because the time is unknown during startup.
    if (ids.expiresAt !== undefined) {
      return;
    }

    const { definitions } = this.#settings;
    if (JSON.stringify([definitions, selectRawRules(env, this.#settings)]).length > PREPARED_LENGTH_MAX) {
      return;
    }

    const parsed = readRules(env, this.#settings, ids);
    this.#prepared = { inputs: this.#listRuleInputs(env), parsed };
    precompileRules(parsed.rules, env);
  }

  /** The rules that `prepare` has parsed. */
  get preparedRules(): ParsedRules["rules"] {
    return this.#prepared?.parsed.rules ?? [];
  }

  /** A module with a top-level `await` can still add limiters and middlewares after `prepare`. */
  #listRuleInputs({ RULES, RULE_IDS }: Env): readonly unknown[] {
    return [RULES, RULE_IDS, startupSettings.length, this.#settings.costAfterRules?.length];
  }

  #getRules(env: Env, ids: RuleIds): ParsedRules {
    const prepared = this.#prepared;
    const inputs = this.#listRuleInputs(env);
    return prepared?.inputs.every((input, index) => input === inputs[index])
      ? prepared.parsed
      : readRules(env, this.#settings, ids);
  }

  /**
   * Returns the configuration, and builds it if necessary. Concurrent first requests each load the secrets,
   * because a request must not await another request's promise. The first that has them builds it for all.
   * @param ctx the context of an HTTP request, which never waits for a reload. Callers without a context wait
   *   for a reload if they would otherwise fail.
   */
  for(env: Env, ctx?: WaitUntilContext): ResolvedConfig | Promise<ResolvedConfig> {
    if (this.#expiresAt !== undefined && Date.now() >= this.#expiresAt) {
      this.#config = undefined;
      this.#expiresAt = undefined;
    }

    const config = this.#config;
    if (config === undefined) {
      return this.#build(env);
    }
    if (this.#reloadAt === undefined || Date.now() < this.#reloadAt) {
      return config;
    }
    return this.#reload(env, config, ctx);
  }

  #reload(
    env: Env,
    current: ResolvedConfig,
    ctx: WaitUntilContext | undefined,
  ): ResolvedConfig | Promise<ResolvedConfig> {
    this.#scheduleReload();
    const reloaded = this.#build(env, true).catch((error: unknown) => {
      logFault(error);
      return current;
    });

    if (ctx === undefined && (!current.ok || current.outage !== undefined)) {
      return reloaded;
    }
    current.getBackgroundContext(ctx ?? NO_CONTEXT).waitUntil(reloaded);
    return current;
  }

  #scheduleReload(): void {
    const isComplete = this.#secrets?.ok && this.#secrets.previousProblem === undefined;
    this.#reloadAt = Date.now() + (isComplete ? RELOAD_MS : RETRY_MS);
  }

  /**
   * Returns the current configuration, unless these secrets require a new one. A failed read never replaces
   * working secrets.
   */
  #getReusableConfig(secrets: KeySecrets): ResolvedConfig | undefined {
    if (!secrets.ok) {
      return this.#config;
    }

    const old = this.#secrets;
    const isSame =
      old?.ok === true &&
      old.keySecret === secrets.keySecret &&
      old.previous === secrets.previous &&
      // A list is a plain variable, and cannot change.
      (typeof secrets.trustedProxies !== "string" || old.trustedProxies === secrets.trustedProxies);
    return isSame ? this.#config : undefined;
  }

  async #build(env: Env, isReload = false): Promise<ResolvedConfig> {
    // A rebuild for merged plans reuses the working secrets, so that a Secrets Store failure at that moment
    // cannot remove them.
    const secrets = !isReload && this.#secrets?.ok ? this.#secrets : await loadKeySecrets(env, this.#secrets);
    if (isReload && !secrets.ok) {
      logConfigProblems(secrets.problems);
    }
    // A value of the wrong type is reported with the other variables.
    if (secrets.ok && secrets.previousProblem && isSecretBinding(env.KEY_SECRET_PREVIOUS)) {
      logConfigProblems([secrets.previousProblem]);
    }
    const inputs = await loadInputs(env, secrets);

    // Another request may have finished in the meantime.
    const existing = this.#getReusableConfig(secrets);
    if (existing !== undefined) {
      return existing;
    }

    const { ids } = readIds(env);
    const built = assembleConfig(env, this.#settings, this.#getRules(env, ids), inputs, this.#plugins);
    this.#variable = env.RULES;
    this.#logProblems(env, inputs, built);

    this.#config = built;
    this.#secrets = secrets;
    this.#expiresAt = ids.expiresAt;
    getTestHooks()?.onReset(() => {
      this.#config = this.#secrets = this.#reloadAt = undefined;
    });
    if ([env.KEY_SECRET, env.KEY_SECRET_PREVIOUS, env.TRUSTED_PROXIES].some(isSecretBinding)) {
      this.#scheduleReload();
    }
    return built;
  }

  #logProblems(env: Env, inputs: LoadedInputs, built: ResolvedConfig): void {
    const { problems } = built;
    if (problems.length > 0) {
      writeLog("error", () => ({
        event: "bad-config",
        problems,
        ...(built.ok && { leftOut: built.skippedRules }),
      }));
    }

    if (built.ok) {
      this.#logWarnings(env, inputs, built.limiter.rules);
    }
  }

  #logWarnings(env: Env, { keySecrets }: LoadedInputs, allRules: readonly Rule[]): void {
    // Warn about a limit of 0. Other rate limiters treat it as unlimited, and the author may have meant that.
    // A rule that can have credits still allows the customers who bought some.
    const rules = allRules.flatMap((rule) => (rule.limit === 0 && !canHaveCredits(rule) ? rule.name : []));
    if (rules.length > 0) {
      writeLog("warn", () => ({ event: "denies-all", rules }));
    }

    const problems = [
      ...describeShortSecret(keySecrets.ok && keySecrets.keySecret, "KEY_SECRET"),
      ...(this.#settings.hasApi ? describeWeakTokens(env) : []),
    ];
    if (problems.length > 0) {
      writeLog("warn", () => ({ event: "weak-secret", problems }));
    }
  }
}
