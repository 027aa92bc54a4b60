/** A site-wide ban stays under the secret that has hashed its address. Only an import with that address moves it. */
import { KeyHasher } from "../../../shared/keys/key.ts";
import { identifyCounters } from "../../../shared/rules/ids/counter-identity.ts";
import { SITE_VERSION, WHOLE_SITE } from "../../../shared/rules/lists/site-bans.ts";
import { listEarlierSecrets } from "../../../worker/engine/earlier-secrets.ts";
import type { RuleHandle } from "../../../worker/engine/rule-handle.ts";
import { commandNetworks } from "../../../worker/operations/bans/network-commands.ts";
import { resolveSiteTarget, toSiteCommand } from "../../../worker/operations/bans/site-commands.ts";
import { fetchSecretUse } from "../rotation/secret-rotation.ts";
import type { Importer, Retirement } from "./import-jobs.ts";
import type { Entry } from "./import-targets.ts";
import { isHashedWith, listPreviousHashes } from "./previous-hashes.ts";

/** A ban's hash begins with this many digits of the hash of its key. */
const KEY_DIGITS = 12;

/** Returns the exported ban, if the entry's key is its address. */
export function planRetirement(importer: Importer, { key, hash, hashId }: Entry): Retirement | undefined {
  if (!key || !hash || !hashId) {
    return undefined;
  }

  const { rules } = importer;
  const handle = rules.handles[0] as RuleHandle;
  const secret = listEarlierSecrets(handle).find((earlier) => isHashedWith(earlier, SITE_VERSION, hashId));
  if (secret === undefined) {
    return undefined;
  }

  // A ban that was imported without its address has got its hash from the current secret.
  const hashers = [secret, handle.limiter.secrets.keys].map((one) => new KeyHasher(one, SITE_VERSION));
  const exported = listPreviousHashes(rules, secret, WHOLE_SITE, [key]).find(
    (previous) =>
      previous.key === key &&
      hashers.some((hasher) => hasher.hash(previous.hash).startsWith(hash.slice(0, KEY_DIGITS))),
  );
  const lift = { kind: "unban" } as const;
  return (
    exported && {
      secret,
      lift: toSiteCommand(importer, resolveSiteTarget(importer, exported.hash, lift), lift),
    }
  );
}

/** Lifts the bans that have been imported under the current secret, unless a version that needs them may still run. */
export async function retireSiteBans(importer: Importer, retirements: readonly Retirement[]): Promise<void> {
  if (retirements.length === 0) {
    return;
  }

  const { env, rules } = importer;
  const use = await fetchSecretUse(
    env,
    (rules.handles[0] as RuleHandle).limiter.secrets,
    identifyCounters(rules.all),
  );
  const lifts = retirements.filter(({ secret }) => use.isIdle(secret)).map(({ lift }) => lift);
  if (lifts.length > 0) {
    await commandNetworks(importer, lifts);
  }
}
