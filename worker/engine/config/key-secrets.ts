/** Reads the secrets that decide which counter a request belongs to. */
import { type Env, readSecret } from "../../../platform/env.ts";
import { isSecretBinding } from "../../../shared/rules/variables/variable-kinds.ts";

export type KeySecrets =
  | { readonly ok: true; readonly keySecret: string | undefined; readonly trustedProxies: unknown }
  | { readonly ok: false; readonly problems: readonly string[] };

/** Reads KEY_SECRET and TRUSTED_PROXIES. Never rejects. */
export async function loadKeySecrets(env: Env): Promise<KeySecrets> {
  const results = await Promise.allSettled([
    readSecret(env, "KEY_SECRET"),
    isSecretBinding(env.TRUSTED_PROXIES) ? readSecret(env, "TRUSTED_PROXIES") : env.TRUSTED_PROXIES,
  ]);
  const [key, proxies] = results;
  if (key.status === "fulfilled" && proxies.status === "fulfilled") {
    return { ok: true, keySecret: key.value, trustedProxies: proxies.value };
  }
  const errors: Error[] = results.flatMap((result) => (result.status === "rejected" ? [result.reason] : []));
  return { ok: false, problems: errors.map(({ message }) => message) };
}
