/**
 * A client's manual ban, override and credits, as its owner announces them. Hubs build their lists from this
 * (`coordinator/hub/bans/list-store.ts`).
 */
import * as v from "valibot";
import { count, flag, time } from "./fields.ts";

export const stampSchema = v.optional(
  v.object({
    by: v.string(),
    who: v.optional(v.string()),
    reason: v.optional(v.string()),
    at: count,
    hashId: v.string(),
    owners: count,
    keyId: v.optional(v.string()),
    hasIPv6: flag,
    isCopied: flag,
    copiedFrom: v.optional(v.string()),
  }),
);

/** Unlike the rest of an announcement, it has a timestamp instead of a duration, so that all hubs list the same end. */
const entrySchema = v.optional(v.object({ until: time, limit: v.optional(count), stamp: stampSchema }));

export const manualStateSchema = v.object({
  rule: v.string(),
  blocks: entrySchema,
  overrides: entrySchema,
  /** Only says that the client has credits. The balance changes with every request, so it is read from the owner. */
  credits: entrySchema,
});
export type ManualState = Readonly<v.InferOutput<typeof manualStateSchema>>;

/**
 * The most tags that isolates receive. They take 0.9 MB in a frame, and 1.8 MB in a hub's cache row, of at
 * most 32 MiB and 2 MB.
 */
export const LIST_TAGS_MAX = 100_000;

/** The first 52 bits of a key's hash. Isolates recognize listed clients by this number. */
export const getListTag = (key: string): number => Number.parseInt(key.slice(0, 13), 16);
