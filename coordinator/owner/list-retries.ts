/**
 * Repeats the announcement of a manual change until every hub has received it. An owner may never announce
 * that client again. A hub that missed the change would then lack a permanent ban forever, or list one that
 * was lifted.
 */
import { getAccountName } from "../../shared/owner/accounts.ts";
import type { Command } from "../../shared/protocol/commands.ts";
import { getRedeliveryDelay } from "../../shared/retry-policy.ts";
import { type EpochMs, epochMs } from "../../shared/time.ts";
import type { Kv } from "../kv.ts";

const PREFIX = "unannounced:";

/** The maximum number of announcements in one attempt, so that they fit into one call. */
const BATCH_MAX = 1_000;

type MissedClient = Pick<Command, "rule" | "key">;

/** Stores a client whose announcement was missed. Returns the time of the first retry. */
export function addRetry(kv: Kv, { rule, key }: MissedClient, now: EpochMs): EpochMs {
  kv.put(PREFIX + getAccountName({ rule, key }), { rule, key, at: now });
  return epochMs(now + getRedeliveryDelay(0));
}

/**
 * Announces the stored clients again. Returns the time of the next attempt, or `undefined` if no client is left.
 * @param announce resolves to true if all hubs were reached
 */
export async function runRetries(
  kv: Kv,
  announce: (clients: readonly MissedClient[]) => Promise<boolean>,
): Promise<EpochMs | undefined> {
  const listRows = () => [
    ...kv.list<MissedClient & { readonly at: number }>({ prefix: PREFIX, limit: BATCH_MAX }),
  ];
  const rows = listRows();
  if (rows.length === 0) {
    return undefined;
  }

  // Delete only the rows that have not changed, because a later change of the same client may have been missed during
  // the call.
  if (await announce(rows.map(([, client]) => client))) {
    for (const [name, { at }] of rows) {
      if ((kv.get(name) as { at: number }).at === at) {
        kv.delete(name);
      }
    }
  }

  const now = Date.now();
  const ages = listRows().map(([, { at }]) => now - at);
  return ages.length === 0 ? undefined : epochMs(now + getRedeliveryDelay(Math.min(...ages)));
}
