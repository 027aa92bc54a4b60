/** The messages with which a client's entries follow it to another account. `docs/contributing/entries.md` has the design. */

import * as v from "valibot";
import { count, flag, hex, list, positive, time } from "./fields.ts";
import { stampSchema } from "./manual-state.ts";
import { calendarSchema } from "./policy.ts";

/** The limit and the window with which an override was set. The window of a concurrency limit is 0. */
const rateSchema = v.object({ limit: count, windowMs: count, isMax: flag });
export type OverrideRate = Readonly<v.InferOutput<typeof rateSchema>>;

/**
 * A different limit for one client, until it expires or is removed. The client's usage is kept. `none` marks
 * a limit of 0, as in a policy. `rate` is only set if the override was set under another rule id.
 */
export const overrideSchema = v.object({
  limit: positive,
  until: time,
  none: flag,
  stamp: stampSchema,
  rate: v.optional(rateSchema),
});

/** Locates a client's account in one group. */
export const accountAddressSchema = v.object({ version: hex(16), hash: hex(32), owners: count });
export type AccountAddress = Readonly<v.InferOutput<typeof accountAddressSchema>>;

const usageSchema = v.object({
  count: positive,
  /** When all of it has expired. */
  until: time,
  /** Oldest first. */
  log: list(v.object({ at: time, cost: positive })),
  /** True if the count includes that of another account. */
  isMerged: v.boolean(),
});
export type SharedUsage = Readonly<v.InferOutput<typeof usageSchema>>;

/** What an account shares with the same client's accounts in other groups. */
export const entriesSchema = v.object({
  ban: v.optional(v.object({ until: time, stamp: stampSchema })),
  autoBan: v.optional(v.object({ at: time, until: time, forgottenAt: time, limit: count })),
  override: v.optional(overrideSchema),
  /** The IDs of the bans and overrides that the account has shared or adopted. It has lifted those that it no longer has. */
  seen: list(v.string()),
  /** The top-ups, as one sum for each account and period in which they were bought. */
  topUps: list(v.object({ id: hex(16), amount: positive, until: time })),
  /** The idempotency records of adjustments. */
  keys: list(v.pipe(v.strictTuple([v.string(), v.string(), count, time]), v.readonly())),
  usage: v.optional(usageSchema),
  calendar: v.optional(calendarSchema),
  /** The client's other accounts that have one of these bans or overrides. */
  links: list(accountAddressSchema),
  handedOver: v.optional(v.picklist(["copied", "retired"])),
});
export type SharedEntries = Readonly<v.InferOutput<typeof entriesSchema>>;

export const NO_ENTRIES: SharedEntries = { seen: [], topUps: [], keys: [], links: [] };

export const entryActionSchemas = [
  /** Returns the account's `entries`, and remembers which ban and override it has shared. */
  v.object({ kind: v.literal("share") }),
  /** Merges the entries of the client's account in another group into this one. */
  v.object({
    kind: v.literal("adopt"),
    entries: entriesSchema,
    source: accountAddressSchema,
    /** The fields that the stamp of an entry has in this account's group. */
    group: v.object({ hashId: v.string(), owners: count, keyId: v.optional(v.string()) }),
    /** The source is about to retire. */
    isFinal: flag,
  }),
  /** Tells the source that these accounts have adopted its entries. With `retires`, it then deletes those. */
  v.object({
    kind: v.literal("hand-over"),
    ids: list(v.string()),
    targets: list(accountAddressSchema),
    retires: flag,
  }),
  /**
   * Repeats what a command has done to the client's ban or override in another group. An account without that kind of entry
   * stays as it is.
   */
  v.object({ kind: v.literal("mirror"), entry: v.picklist(["ban", "override"]), entries: entriesSchema }),
] as const;

/** Identifies a ban or an override in all groups. */
export const getEntryId = (
  kind: "ban" | "override" | "auto-ban",
  { until, stamp }: { readonly until: number; readonly stamp?: { readonly at: number } | undefined },
): string => `${kind} ${stamp?.at ?? 0} ${until}`;
