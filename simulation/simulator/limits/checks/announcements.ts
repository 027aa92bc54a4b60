/** An owner announces an override only if somebody set one. A number from code is never announced, because each request brings its own. */
import type { Announcement } from "../../../../shared/protocol/messages.ts";
import type { Isolate } from "../../isolate.ts";
import { LimitChecker } from "./checker.ts";

export class Announcements extends LimitChecker {
  readonly name = "announcements";

  override onAnnouncementReceived({ name }: Isolate, { key, limit, overrideMs }: Announcement): void {
    const ledger = this.history.findLedger(key);
    if (ledger?.overrides.length === 0 && (limit !== undefined || overrideMs !== undefined)) {
      this.fail(`${name} received an override of ${limit ?? 0} for ${ledger.client}, which has none`);
    }
  }
}
