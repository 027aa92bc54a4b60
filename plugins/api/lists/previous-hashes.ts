/**
 * Computes the hashes that keys had under an earlier secret. After a rotation, they show which key belongs to which
 * inactive entry.
 */
import { KeyHasher } from "../../../shared/keys/key.ts";
import type { PreviousHash } from "../../../shared/protocol/list-entries.ts";
import { formatCustomKey } from "../../../shared/rules/keys/request-key.ts";
import {
  type AddressHashing,
  DEFAULT_HASHING,
  formatHashedKey,
  SITE_VERSION,
  WHOLE_SITE,
} from "../../../shared/rules/lists/site-bans.ts";
import { listEarlierSecrets } from "../../../worker/engine/earlier-secrets.ts";
import type { RuleHandle } from "../../../worker/engine/rule-handle.ts";
import { parseAddress } from "../../../worker/operations/bans/site-commands.ts";
import { lookUp } from "../../../worker/operations/counter.ts";
import { KEY_TEXT_MAX } from "../../../worker/operations/request-bounds.ts";
import type { RuleLookup } from "../../../worker/operations/rule-names.ts";
import { listCandidateKeys } from "../clients/candidate-keys.ts";

/** Returns no hashes for a rule that no longer exists. */
export function listPreviousHashes(
  rules: RuleLookup,
  secret: Uint32Array,
  rule: string,
  keys: readonly string[],
): readonly PreviousHash[] {
  const counters = rules.selectCounters();
  const hashes =
    rule === WHOLE_SITE
      ? listSiteHashings(counters).flatMap((hashing) => hashAddresses(hashing, secret, keys))
      : counters
          .filter((handle) => handle.rule.name === rule)
          .flatMap((handle) => hashKeys(handle, secret, keys));

  return [...new Map(hashes.map((item) => [item.hash, item])).values()];
}

/** True if an entry was hashed with this secret and this rule id. */
export const isHashedWith = (secret: Uint32Array, version: string, hashId: string): boolean =>
  new KeyHasher(secret, version).hash("").slice(16) === hashId;

export const isEarlierHashId = (handle: RuleHandle, version: string, hashId: string): boolean =>
  listEarlierSecrets(handle).some((secret) => isHashedWith(secret, version, hashId));

function hashKeys(handle: RuleHandle, secret: Uint32Array, keys: readonly string[]): readonly PreviousHash[] {
  const hasher = new KeyHasher(secret, handle.rule.ruleId);
  // `limit` counts any text, also one that looks like the key of a request.
  const candidates = keys.flatMap((text) => [formatCustomKey(text), ...listCandidateKeys(handle, text)]);

  return [...new Set(candidates)].flatMap((candidate) => {
    const resolved = lookUp(handle, candidate)?.resolved;
    if (resolved === undefined) {
      return [];
    }

    // The explicit form names this counter alone. A few cannot be imported, such as that of the path `/100%`.
    const { text } = resolved;
    const isImportable = text.length <= KEY_TEXT_MAX && lookUp(handle, text)?.resolved.text === text;
    return { key: isImportable ? text : candidate, hash: hasher.hash(resolved.key) };
  });
}

/** A site-wide ban has the hash of the entered address, or the hash under which a rule has shown the client. */
function listSiteHashings(counters: readonly RuleHandle[]): readonly AddressHashing[] {
  const hashings = counters.flatMap(({ rule: { ruleId, ipv4Prefix, ipv6Prefix } }) =>
    [ruleId, SITE_VERSION].map((hasherVersion) => ({
      ruleId: hasherVersion,
      ipv6Prefix,
      ...(ipv4Prefix !== undefined && { ipv4Prefix }),
    })),
  );
  return [...new Map([DEFAULT_HASHING, ...hashings].map((one) => [JSON.stringify(one), one])).values()];
}

function hashAddresses(
  hashing: AddressHashing,
  secret: Uint32Array,
  keys: readonly string[],
): readonly PreviousHash[] {
  const { ruleId, ipv4Prefix = 32, ipv6Prefix } = hashing;
  const hasher = new KeyHasher(secret, ruleId);

  return keys.flatMap((text) => {
    const address = text.split("/")[0] as string;
    const client = parseAddress(address);
    if (client === undefined) {
      return [];
    }

    // If the old ban covered another range than the ban of an address does, the new one has to name that network.
    const [bits, usualBits] =
      client.bytes === 4 ? [ipv4Prefix, 32] : [ipv6Prefix, DEFAULT_HASHING.ipv6Prefix];
    const isUsual = bits === usualBits || client.alias !== undefined;
    return {
      key: isUsual ? address : `${client.format(128)}/${bits}`,
      hash: formatHashedKey(hashing, hasher.hash(client.toKey(ipv6Prefix, ipv4Prefix))),
    };
  });
}
