/** What the dashboard knows about the site-wide ban of a selected client. Pure. */

import { looksLikeIpAddress } from "../../../../shared/request/key-text.ts";
import { parseNetwork } from "../../../../shared/rules/lists/network.ts";
import { WHOLE_SITE } from "../../../../shared/rules/lists/site-bans.ts";
import type { LiveRule } from "../../../api/logic/dashboard-stream.ts";
import type { SelectedClient } from "../clients/selected-client.ts";

export const toSiteClient = (key: string): SelectedClient => ({ rule: WHOLE_SITE, key, hash: null });

/**
 * Returns the key under which the client can be banned on the whole site, or `undefined` if it is not counted by address.
 * @param isAddress what the isolates that have rejected the client say
 */
export function getSiteKey(
  { rule, key, hash }: SelectedClient,
  isAddress: boolean | undefined,
  settings: LiveRule | undefined,
): string | undefined {
  const address = /^ip=([^&]*)$/.exec(key)?.[1];
  if (
    address !== undefined &&
    (parseNetwork(address) || (!address.includes("*") && looksLikeIpAddress(address)))
  ) {
    return address;
  }
  const isHashedAddress = isAddress ?? (key === hash ? settings?.countsAddresses : address !== undefined);
  return hash !== null && isHashedAddress ? `${rule}:${hash}` : undefined;
}

/** Parses the name `RULE:HASH` of a site-wide ban. */
export function parseClientName(name: string): SelectedClient | undefined {
  const [, rule, hash] = /^(.+):([\da-f]{32})$/.exec(name) ?? [];
  return rule && hash ? { rule, key: hash, hash } : undefined;
}

/** True if this key of a site-wide ban was derived from the client's hash or from its readable IP address. */
export function isSiteKeyOf({ key, hash }: SelectedClient, siteKey: string): boolean {
  const tag = /^hash=.{16}(.{16})/.exec(siteKey)?.[1];
  return tag === undefined ? [key, `${key}/32`].includes(siteKey) : hash?.startsWith(tag) === true;
}
