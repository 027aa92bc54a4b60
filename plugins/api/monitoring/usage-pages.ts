/** The cursors of a usage report that is fetched in pages. */

import { quote } from "../../../shared/quote.ts";
import { type EpochMs, epochMs } from "../../../shared/time.ts";
import { BadRequest } from "../../../worker/engine/errors.ts";
import { FIRST_PAGE } from "../../usage/logic/too-large.ts";
import { ALL_KEYS, type KeyRange } from "../../usage/logic/usage-query.ts";

export interface UsageCursor {
  /** The time of the first page. The defaults of all pages follow it, even if a new month begins meanwhile. */
  readonly now: EpochMs;
  /** The last key of the previous page. */
  readonly after: string;
}

export function parseUsageCursor(value: unknown, now: EpochMs): UsageCursor {
  if (value === FIRST_PAGE) {
    return { now, after: ALL_KEYS.after };
  }

  const [, time, after] = (typeof value === "string" && /^(\d{13})\.(\w{1,64})$/.exec(value)) || [];
  if (after === undefined) {
    throw new BadRequest(
      `cursor: expected "${FIRST_PAGE}" or the cursor of the previous page, got ${quote(value)}`,
    );
  }
  return { now: epochMs(Number(time)), after };
}

/** Returns the cursor of the next page, or `null` after the last one. */
export const formatUsageCursor = (now: EpochMs, { through }: KeyRange): string | null =>
  through === ALL_KEYS.through ? null : `${Math.floor(now)}.${through}`;
