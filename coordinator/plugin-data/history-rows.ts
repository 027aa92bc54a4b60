/**
 * Deletes personal data from the history that the metrics plug-in stores in a hub (`plugins/metrics/hub-history.ts`). It is
 * part of the core, so that the data still expires after the plug-in is removed.
 */
import * as v from "valibot";
import { decode } from "../../shared/protocol/codec.ts";
import type { ManualChangeView } from "../../shared/protocol/manual-change.ts";
import type { Kv } from "../kv.ts";

/** Denial periods and changes can identify people, so they are deleted after this time. */
export const HISTORY_RETENTION_MS: number = 7 * 86_400_000;

export const CHANGES_ROW = "changes";
export const PERIODS_PREFIX = "episodes:";

/**
 * A row of ended denial periods (`episodes`). Each is encoded separately, so that one can be appended without
 * decoding the others.
 */
export interface DenialPeriodsRow {
  readonly number: number;
  readonly episodes: readonly Uint8Array[];
}

/** The fields of a denial period that decide when it is deleted. */
const periodSchema = v.object({ hash: v.string(), last: v.number(), others: v.optional(v.any()) });

interface ClientEntry {
  readonly hash: string;
  readonly others?: readonly (readonly [rule: string, hash: string, ...rest: unknown[]])[] | undefined;
}

/** True if a manual change is still in effect. */
export const isChangeActive = (
  { at, seconds = 0, forever, isOver }: ManualChangeView,
  now: number,
): boolean => isOver !== true && (forever === true || at + 1_000 * seconds > now);

/** If the rule was edited during a denial period, the client also appears under another hash. */
export const isOfClients = ({ hash, others = [] }: ClientEntry, hashes: ReadonlySet<string>): boolean =>
  hashes.has(hash) || others.some(([, other]) => hashes.has(other));

/** Deletes the expired denial periods and changes. Returns true if some are left. */
export function deleteExpiredHistory(kv: Kv, now: number): boolean {
  const isRetained = (time: number): boolean => time > now - HISTORY_RETENTION_MS;
  const { retained } = filterHistory(
    kv,
    ({ last }) => isRetained(last),
    (change) => isRetained(change.at) || isChangeActive(change, now),
  );
  return retained > 0;
}

/** Deletes the denial periods and changes of some clients. Returns their number. */
export function eraseHistory(kv: Kv, hashes: ReadonlySet<string>): number {
  const isOfOthers = (entry: ClientEntry): boolean => !isOfClients(entry, hashes);
  return filterHistory(kv, isOfOthers, isOfOthers).deleted;
}

function filterHistory(
  kv: Kv,
  keepsPeriod: (period: v.InferOutput<typeof periodSchema>) => boolean,
  keepsChange: (change: ManualChangeView) => boolean,
): { readonly retained: number; readonly deleted: number } {
  const totals = { retained: 0, deleted: 0 };
  const store = (name: string, row: unknown, lengthBefore: number, length: number): void => {
    totals.retained += length;
    totals.deleted += lengthBefore - length;
    if (length === 0) {
      kv.delete(name);
    } else if (length < lengthBefore) {
      kv.put(name, row);
    }
  };

  for (const [name, { number, episodes }] of [...kv.list<DenialPeriodsRow>({ prefix: PERIODS_PREFIX })]) {
    const retained = episodes.filter((bytes) => {
      const period = decode(periodSchema, bytes);
      return period.ok && keepsPeriod(period.value);
    });
    store(name, { number, episodes: retained }, episodes.length, retained.length);
  }

  const changes = kv.get(CHANGES_ROW) as readonly ManualChangeView[] | undefined;
  if (changes !== undefined) {
    const retained = changes.filter(keepsChange);
    store(CHANGES_ROW, retained, changes.length, retained.length);
  }
  return totals;
}
