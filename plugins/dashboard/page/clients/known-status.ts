/** The statuses that the Worker has read from clients' owners, and the earlier rejections that they overrule. Pure. */
import { isRejecting, pickStatus } from "../../../../shared/client-status.ts";
import { getChangeTime } from "../../../../shared/protocol/change.ts";
import type { KnownStatus, State } from "../stream/state.ts";
import { type ClientDenialPeriod, listDenialPeriods, listManualChanges } from "./denial-history.ts";
import type { SelectedClient } from "./selected-client.ts";

/** A client counts as rejected for at least this long, because its next rejection may not be reported yet. */
export const REJECTION_GRACE_MS = 3_000;
/** The same, for a rejection whose retry time is unknown. */
const UNKNOWN_RETRY_MS = 60_000;

export const getClientId = ({ rule, hash }: Pick<SelectedClient, "rule" | "hash">): string =>
  `${rule} ${hash}`;

/** The stream keeps the status of the selected client up to date, unless the client keeps changing. */
export function getSelectedStatus({ client }: State): KnownStatus | undefined {
  const status = client && pickStatus(client.statuses);
  return client && status && !client.isOutdated ? { client, status, at: client.at } : undefined;
}

export function findKnownStatus(
  state: State,
  client: Pick<SelectedClient, "rule" | "hash">,
): KnownStatus | undefined {
  const selected = getSelectedStatus(state);
  const id = getClientId(client);
  return selected && getClientId(selected.client) === id ? selected : state.statuses.get(id);
}

/** True if a rejection still counts, although the owner has quota. A large cost can be rejected while a small one fits. */
function isRejectionCurrent(
  state: State,
  known: KnownStatus,
  period: ClientDenialPeriod | undefined,
  now: number,
): boolean {
  const { client, status, at } = known;
  const entry = state.everywhere.findLimited(client.hash ?? "");
  const last = period?.last ?? entry?.at ?? 0;
  const retryAt = period?.retryAt ?? Math.max(entry?.until ?? 0, last + UNKNOWN_RETRY_MS);
  if (now >= Math.max(retryAt, last + REJECTION_GRACE_MS)) {
    return false;
  }
  if (last > at) {
    return true;
  }

  const isLimitHigher = status.limit > (period?.limit ?? entry?.ruleLimit?.limit ?? Number.POSITIVE_INFINITY);
  const isRuleChanged = [...state.limited.values()].some(({ ruleChanges }) =>
    ruleChanges.some((change) => change.rule === client.rule && getChangeTime(change) > last),
  );
  const isClientChanged = listManualChanges(state).some(
    (change) => change.hash === client.hash && change.at >= last,
  );
  const isUncounted = !status.isEnforced || status.list === "allow";
  const isListed = entry === undefined || entry.until > now;
  return (
    isListed && !period?.networkBan && !isLimitHigher && !isRuleChanged && !isClientChanged && !isUncounted
  );
}

/** Returns the hashes of the clients that hubs may still list as limited, but whose next request is allowed. */
export function listUnblockedHashes(state: State, now: number): ReadonlySet<string> {
  const selected = getSelectedStatus(state);
  const clients = [...state.statuses.values(), ...(selected ? [selected] : [])].map(({ client }) => client);
  const allowed = clients.flatMap((client) => {
    const known = findKnownStatus(state, client);
    return known && !isRejecting(known.status.state) ? known : [];
  });
  const periods = listDenialPeriods(state, new Set(allowed.map(({ client }) => client.hash)));

  return new Set(
    allowed.flatMap((known) => {
      const { hash } = known.client;
      const period = periods.find((one) => one.hash === hash);
      return hash === null || isRejectionCurrent(state, known, period, now) ? [] : hash;
    }),
  );
}
