/**
 * Erases all stored data about one client. Owners come first, because hubs are notified of that reset. The
 * other Durable Objects that may hold data follow.
 */
import type { Env } from "../../../platform/env.ts";
import { sleep } from "../../../platform/timer.ts";
import { getTagDigits } from "../../../shared/keys/key.ts";
import { REGIONS } from "../../../shared/places/region.ts";
import { getAuditorName } from "../../../shared/rules/ids/owner-name.ts";
import { BadRequest } from "../../engine/errors.ts";
import { callOwner, callWithTimeout } from "../../engine/owners/command.ts";
import { parseKeyHash } from "../../engine/owners/named-key.ts";
import { type AuditEntry, writeAuditLog } from "../commands/audit.ts";
import { requireUsage } from "../reservation-usage.ts";
import type { ErasedData, ForgetResult } from "./erasure-types.ts";
import type { ErasurePlan, StoredKey } from "./targets.ts";

/** Time for a hub's message to reach its isolates. With this wait, usage that follows the response is billed. */
const CUT_DELIVERY_MS = 100;

const addUp = async (counts: readonly Promise<number>[]): Promise<number> =>
  (await Promise.all(counts)).reduce((sum, count) => sum + count, 0);

/**
 * Throws `Unavailable` if some data may remain. The call can then be repeated.
 * @param otherHashes further hashes of the client, which only hubs may still have in their history
 */
export async function eraseClient(
  env: Env,
  { targets }: ErasurePlan,
  otherHashes: readonly string[] = [],
): Promise<ErasedData> {
  const rules = new Set<string>();
  const erased = new Set<string>();
  const erase = async (key: StoredKey): Promise<void> => {
    if (erased.has(key.hash)) {
      return;
    }
    erased.add(key.hash);
    const { result, peers = [] } = await callOwner(env, key.rule, key, { kind: "reset", forget: true });
    if (result.found) {
      rules.add(key.rule.name);
    }
    // The account may have moved to an address that this deployment cannot compute.
    await Promise.all(
      peers.map(({ version, owners, hash }) =>
        erase({ ...parseKeyHash(hash), rule: { ...key.rule, ruleId: version, owners } }),
      ),
    );
  };
  await Promise.all(targets.flatMap(({ keys }) => keys.map(erase)));

  const metered = targets.filter(({ handle }) => handle.rule.usage === true);
  const usage = await addUp(
    metered.map(({ handle, resolved }) => requireUsage(handle).erase(env, handle, resolved)),
  );

  // Hubs come after collectors: they make isolates start new usage parts, which must be dated after the erasure.
  const hashes = [...otherHashes, ...erased];
  const atHubs = REGIONS.map((region) =>
    callWithTimeout(region, () =>
      env.REGION_HUB.getByName(region, { locationHint: region }).forget(hashes, region),
    ),
  );
  const atAuditors = targets.map(({ handle, keys }) => {
    const name = getAuditorName(handle.rule.ruleId);
    const tags = keys.map(({ hash }) => getTagDigits(hash));
    return callWithTimeout(name, () => env.KEY_OWNER.getByName(name).forget(tags, name));
  });
  const [history, accuracy] = await Promise.all([addUp(atHubs), addUp(atAuditors)]);

  if (metered.length > 0) {
    await sleep(CUT_DELIVERY_MS);
  }
  // The hub's message misses this isolate if it is not connected yet.
  for (const { plugins } of new Set(metered.map(({ handle }) => handle.limiter))) {
    plugins.usage?.cut(Math.floor(Date.now()));
  }
  return { rules: [...rules], history, usage, accuracy };
}

/** Logs an erasure. The log must not identify the client, so it has no hash. */
export async function auditErasure(
  { by, who, rule }: { readonly [Name in "who" | "rule"]?: string | undefined } & Pick<AuditEntry, "by">,
  erasure: Promise<ForgetResult>,
): Promise<ForgetResult> {
  const entry = { by, ...(who && { who }), what: "forget", ...(rule && { rule }) };
  try {
    const result = await erasure;
    writeAuditLog(entry, result.complete ? "done" : "partial");
    return result;
  } catch (error) {
    // Some objects may already have erased their data.
    if (!(error instanceof BadRequest)) {
      writeAuditLog(entry, "unknown");
    }
    throw error;
  }
}
