/** Finds the reason why a command does not have the effect that its caller expects. */

import { looksLikeIpAddress } from "../../../shared/request/key-text.ts";
import { checkCallAccess, type ScreenedCall } from "../../../shared/rules/lists/allow-deny.ts";
import { getIpRanges } from "../../../shared/rules/lists/ip-ranges.ts";
import { isWithinClient, type Network, parseNetwork } from "../../../shared/rules/lists/network.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import type { NetworkTarget } from "../bans/network-commands.ts";
import type { Counter } from "../counter.ts";

export const SITE_ALLOW_LIST = "the site-wide allow list";

/** Returns the name of the allow list that a client is on. */
export function findAllowList(call: ScreenedCall): string | undefined {
  if (!checkCallAccess(call)) {
    return undefined;
  }
  const isOnSiteList = checkCallAccess({ ...call, rule: { ...call.rule, allow: [], deny: [] } });
  return isOnSiteList ? SITE_ALLOW_LIST : "the rule's allow list";
}

export const describeAllowedClient = (list: string): string =>
  `the client is on ${list}, so bans and overrides do not apply to it`;

/** Returns the names of the allow lists that cover the whole of a network, or a part of it. */
const listOverlaps = (
  { allow, siteAllow }: Rule,
  network: string,
  extent: "whole" | "part",
): readonly string[] => [
  ...(siteAllow && getIpRanges(siteAllow).findOverlap(network) === extent ? [SITE_ALLOW_LIST] : []),
  ...(getIpRanges(allow).findOverlap(network) === extent ? ["the rule's allow list"] : []),
];

/** Returns the name of an allow list that covers the whole of a network. */
export const findCoveringList = (rule: Rule, network: Network | undefined): string | undefined =>
  network && listOverlaps(rule, network.text, "whole")[0];

/** Returns a warning if an allow list exempts some of the IP addresses of a ban. */
export function findPartialOverlap(target: Counter | NetworkTarget): string | undefined {
  // One client can be a whole network, such as an IPv6 /64.
  const key = "key" in target ? !target.byHash && target.isValid && target.resolved.text : target.network;
  const range = parseNetwork(key || "");
  const lists = range === undefined ? [] : listOverlaps(target.rule, range.text, "part");
  return lists.length === 0 ? undefined : describePartialOverlap(lists.join(" and "));
}

export const describePartialOverlap = (list: string): string =>
  `the ban overlaps ${list}, so the IP addresses on that list still pass`;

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
    if (range && !isOwnClient && !target.isLookup) {
      return `no network was ${kind === "block" ? "banned" : "changed"}: the call applies only to this exact key. For a network, call block or unban with network: true`;
    }
    const allowList = setsEntry ? findAllowList(target) : undefined;
    if (allowList !== undefined) {
      return describeAllowedClient(allowList);
    }
    if (kind !== "block" && target.checkAccessLists() === false) {
      return "the client is on the rule's deny list, so it is still rejected";
    }
  }
  if (kind !== "block") {
    return undefined;
  }
  const coveringList = findCoveringList(rule, range);
  if (coveringList !== undefined) {
    return `the network is on ${coveringList}, so the ban rejects nothing`;
  }
  if (handle.isEnforced) {
    return undefined;
  }
  // A rule that only tags requests tags those of a banned client.
  if (rule.action.kind === "tag") {
    return isClient ? undefined : "the rule only tags requests, so it ignores banned networks";
  }
  return "the rule is not enforced, because of its mode or ENFORCE, so the ban rejects nothing yet";
}

/** Returns a warning for the ban of an IP address under a rule that counts requests by something else. */
export const findPartialBan = ({ rule, key, requester }: Counter): string | undefined =>
  `${rule.key}` !== "ip" && !requester && looksLikeIpAddress(key.replace(/^ip=/, ""))
    ? `the rule counts by ${rule.key.join(" and ")}, so requests from this IP address still pass with another key. To reject them all, ban the address as a network, with /32, or /64 for IPv6`
    : undefined;
