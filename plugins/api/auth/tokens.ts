/** Reads the tokens of the HTTP API, which may be in the Secrets Store. */
import { type Env, readSecret } from "../../../platform/env.ts";
import { describeWeakTokens } from "../../../shared/keys/weak-secrets.ts";
import { isSecretBinding } from "../../../shared/rules/variables/variable-kinds.ts";
import { API_TOKEN_NAMES, type ApiTokenName } from "../../../shared/rules/variables/variable-table.ts";
import { logConfigProblems, writeLog } from "../../../worker/engine/log.ts";

/** A rotated or deleted token works for this long. Without a cache, every wrong guess would be a call to the store. */
const CACHE_MS = 10_000;

export interface TokenResult {
  /** `undefined` if the token is not set, or could not be read. */
  readonly value: string | undefined;
  readonly hasFailed: boolean;
}

export class Tokens {
  /** Holds results, not promises: a request must not await another request's promise. */
  readonly #cache = new Map<ApiTokenName, TokenResult & { readonly readAt: number }>();
  /** The weaknesses that the previous read found. */
  #weaknesses: readonly string[] | undefined;

  /** Returns the tokens in the order of `API_TOKEN_NAMES`, and logs each new weakness. Never rejects. */
  async readAll(env: Env): Promise<readonly TokenResult[]> {
    const results = await Promise.all(API_TOKEN_NAMES.map((name) => this.#read(env, name)));
    // The weaknesses of plain variables were logged with the configuration.
    const known = this.#weaknesses ?? describeWeakTokens(env);
    this.#weaknesses = describeWeakTokens(
      Object.fromEntries(API_TOKEN_NAMES.map((name, index) => [name, results[index]?.value])),
    );
    const problems = this.#weaknesses.filter((problem) => !known.includes(problem));
    if (problems.length > 0) {
      writeLog("warn", () => ({ event: "weak-secret", problems }));
    }
    return results;
  }

  /** An expired token is not used while the store fails, because a deleted secret is a failure too. */
  async #read(env: Env, name: ApiTokenName): Promise<TokenResult> {
    if (!isSecretBinding(env[name])) {
      return { value: env[name], hasFailed: false };
    }
    const readAt = Date.now();
    const cached = this.#cache.get(name);
    if (cached !== undefined && Math.abs(readAt - cached.readAt) < CACHE_MS) {
      return cached;
    }
    const value = await readSecret(env, name).catch(({ message }: Error) => {
      logConfigProblems([message]);
      return undefined;
    });
    const result = { value, hasFailed: value === undefined, readAt };
    this.#cache.set(name, result);
    return result;
  }
}
