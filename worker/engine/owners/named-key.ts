/** A key in the form in which commands send it to its owner. */
import type { ClientCalendar } from "../../../shared/calendar.ts";
import { parseTag } from "../../../shared/keys/key.ts";
import type { RuleChange } from "../../../shared/protocol/change.ts";
import type { RequestLimit } from "../../../shared/protocol/limit.ts";
import type { KeyHash } from "../../../shared/protocol/policy.ts";
import { quote } from "../../../shared/quote.ts";
import { BadRequest } from "../errors.ts";

/** The format of a key's displayed hash. */
export const KEY_HASH_PATTERN: RegExp = /^[0-9a-f]{32}$/;

/** A caller-supplied key, resolved to the form in which its owner knows it. */
export interface NamedKey {
  readonly hash: KeyHash;
  /** The lower half of the key's tag. It determines where the client's windows begin. */
  readonly tagLo: number;
  /** The display form of the key. `undefined` if only hashes are displayed. */
  readonly label: string | undefined;
  /** The key in usage records, if the rule has them. */
  readonly usageKey?: string | undefined;
  /** The latest temporary change of the rule, which the owner may not have received yet. */
  readonly change?: RuleChange | undefined;
  /** The limit of the request that the command is for; `unknown` if missing. */
  readonly limit?: RequestLimit;
  /** The rule's calendar with the anchor that the call states. */
  readonly calendar?: ClientCalendar | undefined;
}

/** Resolves a key from its displayed hash. Throws `BadRequest` if the hash is malformed. */
export function parseKeyHash(hash: string): NamedKey {
  if (!KEY_HASH_PATTERN.test(hash)) {
    throw new BadRequest(`key: expected a hash of 32 hex digits, got ${quote(hash)}`);
  }
  return { hash, tagLo: parseTag(hash).lo, label: undefined };
}
