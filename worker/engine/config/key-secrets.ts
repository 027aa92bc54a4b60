/** Reads the secrets that decide which counter a request belongs to. */
import { asNamespace, type WorkerExports } from "../../../coordinator/objects.ts";
import { type Env, readSecret } from "../../../platform/env.ts";
import { parseTrustedProxies } from "../../../shared/request/proxies.ts";
import { isSecretBinding } from "../../../shared/rules/variables/variable-kinds.ts";
import { formatVariableProblem } from "../../../shared/rules/variables/variables.ts";
import type { SecretSources } from "./secret.ts";

export type KeySecrets =
  | ({ readonly ok: true; readonly trustedProxies: unknown } & SecretSources)
  | {
      readonly ok: false;
      readonly problems: readonly string[];
      readonly trustedProxies: unknown;
      /** True if TRUSTED_PROXIES could not be read, or has an invalid entry. */
      readonly lacksProxies: boolean;
    };

/**
 * Returns the secret that is derived from the namespace. The platform computes ids with a key that belongs to the
 * namespace. A jurisdiction or a test's sandbox would change the id, so it comes from the plain namespace.
 *
 * Never get a stub for this id. The object would then appear in the account's list of ids.
 */
export const getNamespaceSecret = (env: Env, exported: WorkerExports | undefined): string | undefined =>
  asNamespace<Env["KEY_OWNER"]>(env.KEY_OWNER ?? exported?.KeyOwner)
    ?.idFromName?.("onecount: the default KEY_SECRET")
    ?.toString();

/** An invalid list counts as a failed read, because without the list all clients behind a proxy would share one counter. */
async function readProxies(env: Env): Promise<unknown> {
  const { TRUSTED_PROXIES } = env;
  const value = isSecretBinding(TRUSTED_PROXIES) ? await readSecret(env, "TRUSTED_PROXIES") : TRUSTED_PROXIES;

  const [problem] = parseTrustedProxies(value).problems;
  if (problem !== undefined) {
    throw new Error(formatVariableProblem(problem));
  }
  return value;
}

/**
 * Reads KEY_SECRET, KEY_SECRET_PREVIOUS and TRUSTED_PROXIES. Never rejects.
 * @param known the result of the last read. Its KEY_SECRET_PREVIOUS stays in use if this read of it fails.
 */
export async function loadKeySecrets(env: Env, known?: KeySecrets): Promise<KeySecrets> {
  const previous = readSecret(env, "KEY_SECRET_PREVIOUS").then(
    (value) => ({ previous: value }),
    ({ message }: Error) =>
      known?.ok && known.previous ? { previous: known.previous } : { previousProblem: message },
  );
  const results = await Promise.allSettled([readSecret(env, "KEY_SECRET"), readProxies(env)]);
  const [key, proxies] = results;
  if (key.status === "fulfilled" && proxies.status === "fulfilled") {
    return { ok: true, keySecret: key.value, trustedProxies: proxies.value, ...(await previous) };
  }
  const errors: Error[] = results.flatMap((result) => (result.status === "rejected" ? [result.reason] : []));
  const lacksProxies = proxies.status === "rejected";
  const trustedProxies = lacksProxies ? undefined : proxies.value;
  return { ok: false, problems: errors.map(({ message }) => message), trustedProxies, lacksProxies };
}
