/** Reads the tokens of the HTTP API, which may be in the Secrets Store. */
import { type Env, readSecret } from "../../platform/env.ts";
import { describeShortToken } from "../../shared/keys/weak-secrets.ts";
import { isSecretBinding } from "../../shared/rules/variable-kinds.ts";
import type { ApiTokenName } from "../../shared/rules/variable-table.ts";
import { writeLog } from "../../worker/log.ts";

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

  /** Never rejects. An expired token is not used while the store fails, because a deleted secret is a failure too. */
  async read(env: Env, name: ApiTokenName): Promise<TokenResult> {
    if (!isSecretBinding(env[name])) return { value: env[name], hasFailed: false };
    const readAt = Date.now();
    const cached = this.#cache.get(name);
    if (cached !== undefined && Math.abs(readAt - cached.readAt) < CACHE_MS) return cached;
    const value = await readSecret(env, name).catch(({ message }: Error) => {
      writeLog("error", () => ({ event: "bad-config", problems: [message] }));
      return undefined;
    });
    const weakness = value === cached?.value ? undefined : describeShortToken(value, name);
    if (weakness !== undefined) writeLog("warn", () => ({ event: "weak-secret", problems: [weakness] }));
    const result = { value, hasFailed: value === undefined, readAt };
    this.#cache.set(name, result);
    return result;
  }
}
