/** Finds the reason why a command does not have the effect that its caller expects. */

import { looksLikeIpAddress } from "../../shared/request/key-text.ts";
import { checkCallAccess } from "../../shared/rules/allow-deny.ts";
import { containsPrefix, isWithinClient, parseNetwork } from "../../shared/rules/network.ts";
import type { Counter } from "./counter.ts";
import type { NetworkTarget } from "./network-commands.ts";

export const ON_ALLOW_LIST =
  "the client is on the rule's allow list, so bans and overrides do not apply to it";

/**
 * Returns the reason, which does not quote the key, because it is also logged.
 * @param setsEntry true for a ban or a new override
 */
export function findBypass(
  target: Counter | NetworkTarget,
  kind: string,
  setsEntry: boolean,
): string | undefined {
  const { handle, rule } = target;
  const isClient = "key" in target;
  const range = parseNetwork((isClient ? target.key : target.network) ?? "");
  if (isClient) {
    const isOwnClient =
      range && isWithinClient(range, rule) && (`${rule.key}` === "ip" || target.key.startsWith("ip="));
    if (range && !isOwnClient && !target.isLookup)
      return `no network was ${kind === "block" ? "banned" : "changed"}: the call applies only to this exact key. For a network, call block or unban with network: true`;
    const isAllowed = checkCallAccess(target);
    if (isAllowed && setsEntry) return ON_ALLOW_LIST;
    if (kind !== "block" && target.checkAccessLists() === false)
      return "the client is on the rule's deny list, so it is still rejected";
  }
  if (kind !== "block") return undefined;
  const coversRange = (entry: string): boolean | undefined => {
    const allowed = parseNetwork(entry);
    return allowed && range && containsPrefix(allowed, range);
  };
  if (range && rule.allow.some(coversRange))
    return "the network is on the rule's allow list, so the ban rejects nothing";
  if (handle.isEnforced) return undefined;
  // A rule that only tags requests tags those of a banned client.
  if (rule.action.kind === "tag")
    return isClient ? undefined : "the rule only tags requests, so it ignores banned networks";
  return "the rule is not enforced, because of its mode or ENFORCE, so the ban rejects nothing yet";
}

/** Returns a warning for the ban of an IP address under a rule that counts requests by something else. */
export const findPartialBan = ({ rule, key, requester }: Counter): string | undefined =>
  `${rule.key}` !== "ip" && !requester && looksLikeIpAddress(key.replace(/^ip=/, ""))
    ? `the rule counts by ${rule.key.join(" and ")}, so requests from this IP address still pass with another key. To reject them all, ban the address as a network, with /32, or /64 for IPv6`
    : undefined;
