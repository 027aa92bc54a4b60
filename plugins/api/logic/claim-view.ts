import type { KeyHash } from "../../../shared/keys/hash.ts";
import type { FoundBan } from "../../../shared/rules/lists/network-table.ts";
import type { EpochMs } from "../../../shared/time.ts";

/**
 * A hub's reply to a Worker about a client that is claimed, over the limit, banned or recently rejected. Workers of
 * all releases read this format.
 */
export interface ClaimView {
  readonly key: KeyHash;
  readonly ruleVersion: string;
  /** The readable key, only where `KEY_DISPLAY` allows it. */
  readonly label?: string | undefined;
  readonly claimedUntil?: EpochMs | undefined;
  readonly fullUntil?: EpochMs | undefined;
  /** The end of an automatic or manual ban. */
  readonly penaltyUntil?: EpochMs | undefined;
  /** The site-wide ban or the banned network of a client that was recently rejected in the hub's region. */
  readonly networkBan?: FoundBan | undefined;
  /** For a counter whose key only contains an IP address: the key of that address's site-wide ban. */
  readonly siteKey?: string | undefined;
  /** The last rejection in the hub's region. It is set only if the hub has no announcement about the client. */
  readonly rejectedAt?: EpochMs | undefined;
}
