/**
 * Notices a rotation of KEY_SECRET, for `onecount check --url`. It compares the Worker's secrets with the
 * hubs' records (`secret-records.ts`).
 */

import type { Env } from "../../../platform/env.ts";
import { getHub } from "../../../platform/hub.ts";
import { withTimeout } from "../../../platform/timer.ts";
import type { SecretRecord } from "../../../shared/hub/secret-record.ts";
import { getSecretId } from "../../../shared/keys/key.ts";
import { REGIONS } from "../../../shared/places/region.ts";
import { COMMAND_TIMEOUT } from "../../../shared/protocol/commands.ts";
import type { SecretRotation } from "../../../shared/rules/ids/counter-identity.ts";
import type { DerivedSecrets } from "../../../worker/engine/config/secret.ts";

/**
 * Returns the latest rotation, or `undefined` if the hubs have seen only the current secret. A hub that is
 * unreachable is left out.
 */
export async function describeRotation(
  env: Env,
  { keys, earlier }: DerivedSecrets,
  ruleNames: readonly string[],
): Promise<SecretRotation | undefined> {
  const id = getSecretId(keys);
  const replies = await Promise.all(
    REGIONS.map((region) => {
      const call = async () => getHub(env, region).keySecrets();
      return withTimeout(call(), COMMAND_TIMEOUT).catch(() => undefined);
    }),
  );
  const records = replies
    .flatMap((reply): readonly SecretRecord[] => reply ?? [])
    .filter(({ rule }) => ruleNames.includes(rule))
    .sort((a, b) => a.since - b.since);
  const current = records.filter((record) => record.id === id);
  // A region without requests since the rotation still has an earlier secret, but not necessarily the latest of those.
  const previousId =
    current.find((record) => record.previousId !== undefined)?.previousId ??
    records.findLast((record) => record.id !== id)?.id;
  if (previousId === undefined) {
    return undefined;
  }
  const isCorrect = earlier.some((secret) => getSecretId(secret.keys) === previousId);
  return {
    at: current[0]?.since ?? Date.now(),
    previous: isCorrect ? "correct" : env.KEY_SECRET_PREVIOUS ? "wrong" : "missing",
  };
}
