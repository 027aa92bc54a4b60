/** What the dashboard knows about the site-wide ban of a selected client. Pure. */
import type { LiveRule } from "../../../shared/protocol/dashboard-stream.ts";
import { looksLikeIpAddress } from "../../../shared/request/key-text.ts";
import { parseNetwork } from "../../../shared/rules/network.ts";
import { WHOLE_SITE } from "../../../shared/rules/site-bans.ts";
import type { SelectedClient } from "./selected-client.ts";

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
  )
    return address;
  const isHashedAddress = isAddress ?? (key === hash ? settings?.countsAddresses : address !== undefined);
  return hash !== null && isHashedAddress ? `${rule}:${hash}` : undefined;
}
