/**
 * Decisions that do not depend on a client's counter: the `allow` and `deny` lists, and plans. They apply to
 * requests, and to keys that are passed in an API call.
 */
import { ClientAddress } from "../request/address.ts";
import type { RequestAttributes } from "../request/attributes.ts";
import { type KeyPart, normalizePartValue, parseKeyPart } from "../request/key-parts.ts";
import { parseKeyValues, unescapeKeyValue } from "../request/key-text.ts";
import { AccessList, compilePlanCondition } from "./conditions.ts";
import type { Rule } from "./rule.ts";

/**
 * Returns true for a client on the `allow` list, which the rule then skips. Returns false for a client on the
 * `deny` list, and `undefined` for a client on neither list.
 */
export type AccessCheck = (attributes: RequestAttributes, client: ClientAddress) => boolean | undefined;

const accessCheckCache = new WeakMap<Rule, AccessCheck>();

/** Compiles a rule's `allow` and `deny` lists. Returns `undefined` if both are empty. */
export function compileAccessCheck(rule: Rule): AccessCheck | undefined {
  if (rule.allow.length + rule.deny.length === 0) return undefined;
  const cached = accessCheckCache.get(rule);
  if (cached !== undefined) return cached;
  const allow = rule.allow.length > 0 ? new AccessList(rule.allow, true) : undefined;
  const deny = new AccessList(rule.deny, false);
  const checkAccess: AccessCheck = (attributes, client) =>
    allow?.has(attributes, client) === true ? true : deny.has(attributes, client) ? false : undefined;
  accessCheckCache.set(rule, checkAccess);
  return checkAccess;
}

/** Checks a key from an API call against the rule's lists. The result is that of an `AccessCheck`. */
export function checkKeyAccess(rule: Rule, key: string): boolean | undefined {
  const checkAccess = compileAccessCheck(rule);
  if (checkAccess === undefined) return undefined;
  const attributes = buildAttributesFromKey(rule, key);
  return checkAccess(attributes, new ClientAddress().read(attributes.client));
}

/**
 * True if a key from an API call belongs to the rule's plan, judging only by the parts that the key contains.
 */
export const isKeyInPlan = (rule: Rule, key: string): boolean =>
  compilePlanCondition(rule)?.(buildAttributesFromKey(rule, key)) !== false;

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
