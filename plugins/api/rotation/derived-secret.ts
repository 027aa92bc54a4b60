/** Gives the secret of the namespace to `export`, which saves it. No other route, view or log has that secret. */
import type { Env } from "../../../platform/env.ts";
import type { ResolvedConfig } from "../../../worker/engine/config/config.ts";
import { getNamespaceSecret } from "../../../worker/engine/config/key-secrets.ts";
import { loadPlatform } from "../../../worker/engine/platform.ts";
import { describeDeployment } from "../details.ts";

/** Returns `undefined` unless a backup needs the secret. */
export async function revealDerivedSecret(env: Env, config: ResolvedConfig): Promise<string | undefined> {
  const isNeeded =
    config.ok && (config.parts.secrets.isDerived || (await describeDeployment(env, config)).hasDerivedSecret);
  return isNeeded ? getNamespaceSecret(config.bindings, (await loadPlatform()).exported) : undefined;
}
