/**
 * Decisions that do not depend on a client's counter: the `allow` and `deny` lists, and plans. They apply to
 * requests, and to keys that are passed in an API call.
 */
import { ClientAddress } from "../../request/address.ts";
import type { RequestAttributes } from "../../request/attributes.ts";
import { parseWorkerKey } from "../../request/caller.ts";
import { getPartValues, type KeyPart, normalizePartValue, parseKeyPart } from "../../request/key-parts.ts";
import { parseKeyValues, unescapeKeyValue } from "../../request/key-text.ts";
import { AccessList } from "../matching/conditions.ts";
import type { Rule } from "../rule.ts";
import { getIpRanges } from "./ip-ranges.ts";

/**
 * Returns true for a client on the `allow` list, which the rule then skips. Returns false for a client on the
 * `deny` list, and `undefined` for a client on neither list.
 */
export type AccessCheck = (attributes: RequestAttributes, client: ClientAddress) => boolean | undefined;

const accessCheckCache = new WeakMap<Rule, AccessCheck>();

/** True if the client's IP address is on the site-wide allow list. */
export const isOnSiteList = ({ siteAllow }: Rule, client: ClientAddress): boolean =>
  siteAllow !== undefined && getIpRanges(siteAllow).has(client);

/** Compiles a rule's `allow` and `deny` lists. Returns `undefined` if both are empty. */
export function compileAccessCheck(rule: Rule): AccessCheck | undefined {
  if (rule.allow.length + rule.deny.length === 0) {
    return undefined;
  }
  const cached = accessCheckCache.get(rule);
  if (cached !== undefined) {
    return cached;
  }
  const allow = rule.allow.length > 0 ? new AccessList(rule.allow, true) : undefined;
  const deny = new AccessList(rule.deny, false);
  const checkAccess: AccessCheck = (attributes, client) => {
    if (allow?.has(attributes, client)) {
      return true;
    }
    // The site-wide list protects an IP address from `deny`, but not a denied API key that is sent from there.
    const isDenied =
      deny.has(attributes, client) &&
      (!isOnSiteList(rule, client) || deny.has(attributes, new ClientAddress()));
    return isDenied ? false : undefined;
  };
  accessCheckCache.set(rule, checkAccess);
  return checkAccess;
}

/** The client behind a call, if the caller has passed its request or an adapter knows its IP address. */
export interface Requester {
  readonly client: ClientAddress;
  readonly attributes?: RequestAttributes;
  /** True if the call's key, or an item of it, is read from `attributes`. */
  readonly suppliesKey?: boolean;
  /** True if an adapter has built the key from this IP address. */
  readonly isInKey?: boolean;
}

/** A call under one rule. */
export interface ScreenedCall {
  readonly rule: Rule;
  readonly key: string;
  readonly requester?: Requester | undefined;
}

export interface Screening {
  /** The result of an `AccessCheck`. */
  readonly isAllowed: boolean | undefined;
  /** Set if only the site-wide allow list allows the call. */
  readonly isLifted?: true;
  /** The IP addresses to which network bans apply. Those on an allow list are left out. */
  readonly addresses: readonly ClientAddress[];
}

/**
 * Applies a rule's lists to a call. If the requester's IP address is known, only that address counts, as in a middleware.
 *
 * Otherwise the key has to supply it, and a client may have chosen any other item of a key list, such as a user name.
 * So each address in the key can reject the call. An exemption needs all of them to be allowed, and the key or its
 * first item to be an address by which the rule counts.
 */
export function screenCall(call: ScreenedCall): Screening {
  const { rule, key, requester } = call;
  const isKnown = requester !== undefined && requester.client.bytes > 0;
  const items = isKnown ? [] : splitKeyList(key);
  const stated = items.map((item) => buildAttributesFromKey(rule, item).client);
  const clients = isKnown
    ? [requester.client]
    : items.map(
        (item, at) =>
          parseWorkerKey(item) ?? new ClientAddress().read(stated[at] ?? (item.split("/")[0] as string)),
      );
  const addresses = clients.filter(({ bytes }) => bytes > 0);
  if (!hasLists(rule)) {
    return { isAllowed: undefined, addresses };
  }

  const checkAccess = compileAccessCheck(rule);
  const fromKey = buildAttributesFromKey(rule, key);
  const byHeader = [fromKey, requester?.attributes ?? fromKey].map((one) =>
    checkAccess?.(one, new ClientAddress()),
  );
  const byAddress = addresses.map((client) => checkAccess?.(fromKey, client));
  const others = addresses.filter((client, at) => byAddress[at] !== true && !isOnSiteList(rule, client));
  const areAllListed = (isKnown || (stated[0] && clients[0]?.bytes)) && others.length === 0;
  if (byHeader.includes(true) || (areAllListed && byAddress.every(Boolean))) {
    return { isAllowed: true, addresses: [] };
  }
  if ([...byHeader, ...byAddress].includes(false)) {
    return { isAllowed: false, addresses: others };
  }

  const isLifted = areAllListed && !countsAccount(call, clients[0] as ClientAddress);
  return isLifted
    ? { isAllowed: true, isLifted, addresses: [] }
    : { isAllowed: undefined, addresses: others };
}

const hasLists = (rule: Rule): boolean => (rule.siteAllow ?? compileAccessCheck(rule)) !== undefined;

/** Returns `isAllowed` of `screenCall`. It costs nothing under a rule without lists. */
export const checkCallAccess = (call: ScreenedCall): boolean | undefined =>
  hasLists(call.rule) ? screenCall(call).isAllowed : undefined;

/** A key that a middleware or a call counts. Without `key`, the rule reads its own key from the requester. */
type CountedKey = Omit<ScreenedCall, "key"> & { readonly key: string | undefined };

/**
 * True if a counter belongs to an account, which the site-wide allow list does not exempt. An account has the same
 * counter from every IP address. Its key comes from the application's code, a header, a cookie or a parameter, or is billed.
 */
export function countsAccount({ rule, key, requester }: CountedKey, client: ClientAddress): boolean {
  if (requester?.isInKey) {
    return false;
  }

  const parts = rule.key.map(parseKeyPart) as readonly KeyPart[];
  const ipIndex = parts.findIndex(({ kind }) => kind === "ip");
  const isAccountRule = ipIndex < 0 && (rule.usage === true || parts.some((part) => "name" in part));
  // A request with several values for its key is counted by IP address, but it still names an account.
  const sent = requester?.suppliesKey ? requester.attributes : undefined;
  if (sent && isAccountRule && parts.every((part) => getPartValues(part, sent).length > 0)) {
    return true;
  }
  if (key === undefined || (ipIndex < 0 && !isAccountRule && parseKeyValues(key, parts))) {
    return false;
  }

  const format = (address: ClientAddress): string | undefined =>
    address.format(rule.ipv6Prefix, rule.ipv4Prefix);
  return !splitKeyList(key).some((item) => {
    const text = parseKeyValues(item, parts)?.[ipIndex] ?? item.replace(/^ip=/, "");
    return (format(new ClientAddress().read(text)) ?? text) === format(client);
  });
}

/** A key list arrives as JSON. Any other key is its own only item. */
function splitKeyList(key: string): readonly string[] {
  try {
    return key.startsWith("[") ? JSON.parse(key).map(String) : [key];
  } catch {
    return [key];
  }
}

/**
 * Returns the attributes that name a call's plan: those of its key, if that is written with the part of `limits.by`, or else
 * those of its request.
 */
export function findPlanSource({ rule, key, requester }: ScreenedCall): RequestAttributes | undefined {
  const by = parseKeyPart(rule.plan?.by ?? "");
  if (by === undefined) {
    return undefined;
  }
  const fromKey = requester?.suppliesKey ? undefined : buildAttributesFromKey(rule, key);
  return fromKey?.valueCache?.has(by.text) ? fromKey : requester?.attributes;
}

const noValues = (): readonly string[] => [];

/** Builds request attributes from the parts that the key contains. */
function buildAttributesFromKey({ key: partNames }: Rule, key: string): RequestAttributes {
  const parts = partNames.map(parseKeyPart) as readonly KeyPart[];
  const values = parseKeyValues(key, parts)?.map((value, index) => {
    const part = parts[index] as KeyPart;
    return [
      part.text,
      [part.kind === "ip" ? value : normalizePartValue(part, unescapeKeyValue(value))],
    ] as const;
  });
  const valueCache = new Map<string, readonly string[]>(values);
  const getPart = (name: string): string | undefined => valueCache.get(name)?.[0];
  // A client that lacks the other key parts is counted by `ip=…`. A rule that counts only by IP address also
  // accepts the bare address.
  const address = getPart("ip") ?? (`${partNames}` === "ip" ? key : /^ip=(.*)/.exec(key)?.[1]);
  return {
    // Headers, cookies, parameters and the path are looked up here first.
    valueCache,
    header: () => undefined,
    cookie: noValues,
    query: noValues,
    pathname: "",
    hostname: getPart("host") ?? "",
    method: getPart("method") ?? "",
    country: getPart("country"),
    asn: Number(getPart("asn")) || undefined,
    // A CIDR range is represented by its first address.
    client: address?.split("/")[0] ?? null,
  };
}
