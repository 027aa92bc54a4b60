/** The Durable Object half of the accuracy plug-in: one auditor for each rule version (see `getAuditorName`). */

import type { ObjectPlugin } from "../../coordinator/object-plugin.ts";
import { defineObjectPlugin, type ObjectHost, type PluginRole } from "../../coordinator/plugin.ts";
import { after, epochMs, NEVER } from "../../shared/time.ts";
import { AUDIT_RETENTION, AuditStore } from "./audit.ts";
import type { AccuracyStats } from "./logic/messages.ts";

/**
 * The RPC methods of an auditor: a `KeyOwner` that measures the accuracy of one rule instead of owning a key. The class
 * passes each name in `platform/plugin-methods.ts` on to the plug-in's role. Isolates call `observe`, and the API `accuracy`.
 */
interface AuditorMethods {
  /**
   * Receives an isolate's observations. They are stored before this returns true, and duplicates count once.
   * Returns false for an unreadable report, which need not be resent.
   */
  observe(report: Uint8Array): Promise<boolean>;
  /** Returns the rule's accuracy, or `null` before there is any data. */
  accuracy(): AccuracyStats | null;
}

declare module "../../platform/object-methods.ts" {
  interface KeyOwnerMethods extends AuditorMethods {}
}

function createAuditorRole({ ctx, alarm }: ObjectHost): PluginRole & AuditorMethods {
  const store = new AuditStore(ctx.storage);
  return {
    async observe(report) {
      const now = epochMs(Date.now());
      const isReadable = store.observe(report, now);
      if (isReadable) {
        await alarm.ensure(after(now, AUDIT_RETENTION));
      }
      return isReadable;
    },
    accuracy: () => store.getStats(epochMs(Date.now())) ?? null,

    // The object itself calls the next two, for `forget` and for its alarm. While it has data, the alarm is the auditor's.
    deleteClient: (tags) => tags.reduce((deleted, tag) => deleted + store.deleteClient(tag), 0),
    async handleAlarm() {
      const expiresAt = store.getExpiry();
      const isRetained = expiresAt > epochMs(Date.now());
      if (isRetained) {
        await alarm.ensure(expiresAt);
      } else if (expiresAt !== NEVER) {
        store.clear();
      }
      return isRetained;
    },
  };
}

/** Stores the observations from which accuracy is measured. Pass it to `createKeyOwner`. */
export const accuracyObjects: ObjectPlugin = /* @__PURE__ */ defineObjectPlugin({
  name: "accuracy",
  createRole: createAuditorRole,
});
