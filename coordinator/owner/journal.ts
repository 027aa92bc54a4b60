/**
 * Logs an owner's claims, blocks and releases. Only the deciding owner writes them, so each event appears
 * once worldwide.
 */

import { toIsoTime } from "../../platform/iso-time.ts";
import { getTestHooks } from "../../platform/test-hooks.ts";
import { EventLog, type OwnerEvent } from "../../shared/log-events.ts";
import type { AccountEvent } from "../../shared/owner/announcements.ts";
import { type EpochMs, NEVER } from "../../shared/time.ts";

/** Rate-limits the log lines of one object. */
export class Journal {
  readonly #log = new EventLog(toIsoTime);

  /** Never throws. */
  write(change: AccountEvent, now: EpochMs): void {
    try {
      const line = (getTestHooks()?.log ?? this.#log).formatLine(() => toOwnerEvent(change), now);
      if (line !== undefined) {
        console.info(line);
      }
    } catch {
      // A failure to log must not change the reply.
    }
  }
}

const toOwnerEvent = ({ event, rule, key, pop, until }: AccountEvent): OwnerEvent => ({
  event,
  rule,
  ...(pop !== undefined && { pop }),
  key,
  ...(until !== NEVER && { until }),
});
