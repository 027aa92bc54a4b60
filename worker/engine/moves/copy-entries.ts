/** Keeps the copies of a client's ban and override at its other addresses (`shared/owner/moves/copies.ts`). */

import { listEntryIds } from "../../../shared/entries/entry-ids.ts";
import { carriesOver } from "../../../shared/entries/override-rate.ts";
import type { ActionByKind } from "../../../shared/protocol/commands.ts";
import type { AccountAddress, SharedEntries } from "../../../shared/protocol/entries.ts";
import type { Place } from "../../../shared/protocol/move.ts";
import { type RemoteAccount, type SharedAccount, share } from "./remote-account.ts";

export interface Copied {
  readonly hasChanged: boolean;
  /** What the source has to be told, if anything. */
  readonly handOver: ActionByKind<"hand-over"> | undefined;
}

/** Returns the entries that apply under the target's rule. */
export function selectEntries({ entries }: SharedAccount, { rule }: RemoteAccount): SharedEntries {
  const { override } = entries;
  const fits = override?.rate !== undefined && carriesOver(override.rate, rule.atOnce === true);
  return { ...entries, override: fits ? override : undefined };
}

/**
 * Copies a source's ban, override and idempotency keys.
 * @param isFinal true if the target need not keep in touch with the source
 */
export async function copyEntries(
  source: AccountAddress,
  shared: SharedAccount,
  target: RemoteAccount<Place>,
  isFinal: boolean,
): Promise<Copied> {
  const entries = selectEntries(shared, target);
  const isEmpty = !(entries.ban ?? entries.override) && entries.seen.length + entries.keys.length === 0;
  const reply = isEmpty
    ? undefined
    : await target.call({ kind: "adopt", entries, source, group: target.address, isFinal });
  return {
    hasChanged: reply !== undefined && reply.result.found !== false,
    handOver: buildHandOver(target.address, isFinal, { ...shared, entries }, reply?.entries),
  };
}

/** @param adopted the target's entries now */
function buildHandOver(
  target: AccountAddress,
  retires: boolean,
  { entries, transfer }: SharedAccount,
  adopted: SharedEntries | undefined,
): Copied["handOver"] {
  const ids = listEntryIds(entries);
  const hasCredits = transfer.origins.length > 0 || transfer.log !== undefined;
  const action = { kind: "hand-over", ids, targets: [target] } as const;
  if (retires) {
    const isDone = ids.length === 0 && (!hasCredits || entries.handedOver === "retired");
    return isDone ? undefined : { ...action, retires };
  }

  // If both versions are in use, each adopts from the other. One of the two entries has to count as the original.
  const isUnmarked = (kind: "ban" | "override"): boolean =>
    entries[kind]?.stamp !== undefined && !entries[kind].stamp.isCopied && !adopted?.[kind]?.stamp?.isCopied;
  const unmarked = listEntryIds({
    ban: isUnmarked("ban") ? entries.ban : undefined,
    override: isUnmarked("override") ? entries.override : undefined,
  });
  const isLinked = entries.links.some(({ hash }) => hash === target.hash);
  const isDone = unmarked.length === 0 && (isLinked || (ids.length === 0 && !hasCredits));
  return isDone ? undefined : { ...action, ids: unmarked };
}

/** Gives the client's other addresses the ban or the override that one account has now. */
export async function mirrorFrom(
  account: RemoteAccount,
  entry: "ban" | "override",
  others: readonly AccountAddress[],
  open: (address: AccountAddress) => RemoteAccount,
): Promise<void> {
  const { entries } = await share(account);
  const action = { kind: "mirror", entry, entries: { ...entries, keys: [] } } as const;
  const byHash = new Map([...others, ...entries.links].map((address) => [address.hash, address]));
  await Promise.all(Array.from(byHash.values(), (address) => open(address).call(action)));
}
