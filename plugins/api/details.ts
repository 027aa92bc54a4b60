/** The field `details` of `GET /v1/rules?details`, which `onecount check --url` reads. */

import { type Env, readSecret } from "../../platform/env.ts";
import { type DeploymentDetails, identifyCounters } from "../../shared/rules/ids/counter-identity.ts";
import type { ResolvedConfig } from "../../worker/engine/config/config.ts";
import { listLimiters, startupSettings } from "../../worker/engine/config/rule-reader.ts";
import { fetchSecretUse } from "./rotation/secret-rotation.ts";

export async function describeDeployment(env: Env, config: ResolvedConfig): Promise<DeploymentDetails> {
  const needed = env.WARN_URL ? (["WARN_URL", "WARN_SECRET"] as const) : [];
  const missingSecrets: string[] = [];
  const problems = new Set(config.problems);
  const results = await Promise.allSettled(needed.map((name) => readSecret(env, name)));
  for (const [index, result] of results.entries()) {
    if (result.status === "rejected") {
      problems.add((result.reason as Error).message);
    } else if (!result.value) {
      missingSecrets.push(needed[index] as string);
    }
  }
  const limiters = listLimiters(config.bindings, config.settings).map(([settings, rules]) => ({
    hasOwnRules: settings.definitions !== undefined,
    isCreatedInRequest: !startupSettings.includes(settings),
    rules: identifyCounters(rules),
  }));
  const secrets = config.ok ? config.parts.secrets : undefined;
  if (secrets?.previousProblem !== undefined) {
    problems.add(secrets.previousProblem);
  }
  const use =
    secrets &&
    (await fetchSecretUse(
      env,
      secrets,
      limiters.flatMap(({ rules }) => rules),
    ));
  return {
    limiters,
    ...use?.describe(Boolean(env.KEY_SECRET_PREVIOUS)),
    jurisdiction: env.JURISDICTION,
    hasDerivedSecret: use?.needsDerivedSecret,
    missingSecrets,
    problems: [...problems],
  };
}
