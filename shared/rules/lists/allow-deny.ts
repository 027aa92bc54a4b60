/**
 * Decisions that do not depend on a client's counter: the `allow` and `deny` lists, and plans. They apply to
 * requests, and to keys that are passed in an API call.
 */
import { ClientAddress } from "../../request/address.ts";
import type { RequestAttributes } from "../../request/attributes.ts";
import { parseWorkerKey } from "../../request/caller.ts";
import { type KeyPart, normalizePartValue, parseKeyPart } from "../../request/key-parts.ts";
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

/** Compiles a rule's `allow` and `deny` lists, and the site-wide allow list. Returns `undefined` if all are empty. */
export function compileAccessCheck(rule: Rule): AccessCheck | undefined {
  if (rule.allow.length + rule.deny.length === 0 && rule.siteAllow === undefined) {
    return undefined;
  }
  const cached = accessCheckCache.get(rule);
  if (cached !== undefined) {
    return cached;
  }
  const allow = rule.allow.length > 0 ? new AccessList(rule.allow, true) : undefined;
  const deny = new AccessList(rule.deny, false);
  const siteAllow = rule.siteAllow && getIpRanges(rule.siteAllow);
  const checkAccess: AccessCheck = (attributes, client) => {
    if (siteAllow?.has(client) || allow?.has(attributes, client)) {
      return true;
    }
    return deny.has(attributes, client) ? false : undefined;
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
  /** The IP addresses to which network bans apply. Those on the `allow` list are left out. */
  readonly addresses: readonly ClientAddress[];
}

/**
 * Applies a rule's lists to a call. If the requester's IP address is known, only that address counts, as in a middleware.
 *
 * Otherwise the key has to supply it, and a client may have chosen any other item of a key list, such as a user name.
 * So each address in the key can reject the call. An exemption needs all of them to be allowed, and the key or its
 * first item to be an address by which the rule counts.
 */
export function screenCall({ rule, key, requester }: ScreenedCall): Screening {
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
  const checkAccess = compileAccessCheck(rule);
  if (checkAccess === undefined) {
    return { isAllowed: undefined, addresses };
  }
  const fromKey = buildAttributesFromKey(rule, key);
  const byHeader = [fromKey, requester?.attributes ?? fromKey].map((one) =>
    checkAccess(one, new ClientAddress()),
  );
  const byAddress = addresses.map((client) => checkAccess(fromKey, client));
  const others = addresses.filter((_, at) => byAddress[at] !== true);
  const mayExempt = isKnown || (stated[0] && clients[0]?.bytes);
  if (byHeader.includes(true) || (mayExempt && others.length === 0)) {
    return { isAllowed: true, addresses: [] };
  }
  return { isAllowed: [...byHeader, ...byAddress].includes(false) ? false : undefined, addresses: others };
}

/** Returns `isAllowed` of `screenCall`. It costs nothing under a rule without lists. */
export const checkCallAccess = (call: ScreenedCall): boolean | undefined =>
  compileAccessCheck(call.rule) && screenCall(call).isAllowed;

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
