/**
 * What the core has to know about plug-ins that an object lacks. Such an object still receives calls from
 * Workers that have them, and it may hold rows from an earlier deployment.
 *
 * - Reports and accuracy observations are acknowledged and dropped, so that isolates do not resend them.
 * - Usage is never acknowledged, because it may be billed. Isolates keep it and resend it at their usual pace.
 * - Queries fail with an error that names the import.
 * - Stored personal data still expires, and can be erased; see `plugin-data/removed-plugins.ts`.
 */

import * as v from "valibot";
import { decode, encode } from "../shared/protocol/codec.ts";
import { count } from "../shared/protocol/fields.ts";
import { SCHEMA } from "../shared/protocol/schema.ts";

/** The plug-ins that add a role to `KeyOwner`. */
export const ROLE_PLUGINS = ["usage", "accuracy"] as const;
export type RolePluginName = (typeof ROLE_PLUGINS)[number];

/** Returns the plug-in whose role an object has, judging by the object's name. */
export const findRolePlugin = (objectName: string | undefined): RolePluginName | undefined =>
  ROLE_PLUGINS.find((plugin) => objectName?.startsWith(`${plugin}:`));

export const FIRST_REPORTS_ROW = "reporters:0";

/** True if the object is a hub that has stored reports from isolates. */
export const hasReports = ({ kv }: DurableObjectStorage): boolean => kv.get(FIRST_REPORTS_ROW) !== undefined;

export const hasTable = ({ sql }: DurableObjectStorage, name: string): boolean =>
  sql.exec(`SELECT 1 FROM sqlite_master WHERE name = '${name}'`).toArray().length > 0;

/** True if the object is a collector. */
export const hasUsageTables = (storage: DurableObjectStorage): boolean => hasTable(storage, "usage_journal");

/** Builds the receipt for a report that is dropped. Only the report's source and sequence number are read. */
export function buildEmptyReceipt(frame: Uint8Array): object {
  const decoded = decode(v.object({ source: v.string(), seq: count }), frame);
  return decoded.ok ? decoded.value : { error: decoded.error, speaks: SCHEMA };
}

/** By method, the reply that replaces the error about a missing plug-in. */
export type Fallbacks = Partial<Record<string, (input: never) => unknown>>;

export const HUB_FALLBACKS: Fallbacks = {
  report: (frame: Uint8Array) => encode(buildEmptyReceipt(frame)),
  usage: () => "",
};

export const ROLE_FALLBACKS: Fallbacks = { observe: () => true };
