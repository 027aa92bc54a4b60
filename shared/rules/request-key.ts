/** The key and cost of a request under each rule that covers it. */

import type { ClientCalendar } from "../calendar.ts";
import { type KeyMessage, UNKNOWN_ADDRESS } from "../keys/key.ts";
import type { RequestLimit } from "../protocol/limit.ts";
import { ClientAddress } from "../request/address.ts";
import type { RequestAttributes } from "../request/attributes.ts";
import { type HiddenIpCause, readCaller } from "../request/caller.ts";
import { getPartValue, hasConflictingValues, type KeyPart, parseKeyPart } from "../request/key-parts.ts";
import { escapeKeyValue } from "../request/key-text.ts";
import { isPreflight } from "../request/preflight.ts";
import { ceilCost, getHeaderCost, roundCost } from "./cost.ts";
import type { Rule } from "./rule.ts";

/** The key and cost of a request, by rule index. */
export interface KeyAndCost {
  /** Returns the key that is counted. Its bytes may be overwritten after the decision. */
  getKey(ruleIndex: number): KeyMessage;
  /** The cost of the request. */
  getCost(ruleIndex: number): number;
  /** Returns the limit that applies to this request. If this method is absent, the limit is `"rule"`. */
  getLimit?(ruleIndex: number): RequestLimit;
  /** Returns the rule's calendar with the request's anchor, or `undefined` if the request has none. */
  getCalendar?(ruleIndex: number): ClientCalendar | undefined;
  /**
   * Returns the client's network, if it is known. A client that uses many keys is recognised by its network.
   */
  getNetwork?(): KeyMessage;
}

/** A request with everything needed to count and report it. */
export interface CountedRequest extends KeyAndCost {
  /** The request's attributes. It is `undefined` for an API call, which passes its keys explicitly. */
  readonly attributes?: RequestAttributes | undefined;
  /** Returns the IP addresses to which a rule's network bans apply. */
  listAddresses?(rule: Rule): readonly ClientAddress[];
  /** Returns the key in readable form. */
  getKeyText(ruleIndex: number): string;
  /** A copy that stays valid after the request. */
  copy(): CountedRequest;
}

/** The key, cost and limit that an API call passes for one rule. */
export interface ExplicitKey {
  readonly key: KeyMessage;
  readonly text: string;
  readonly cost: number;
  readonly limit: RequestLimit;
  readonly calendar?: ClientCalendar | undefined;
}

/**
 * Wraps the keys of an API call as a `CountedRequest`.
 * @param parts the keys, by rule index
 */
export const fromExplicitKeys = (
  parts: ReadonlyMap<number, ExplicitKey>,
  listAddresses: (rule: Rule) => readonly ClientAddress[] = () => [],
): CountedRequest => {
  const getPart = (ruleIndex: number): ExplicitKey => parts.get(ruleIndex) as ExplicitKey;
  const request: CountedRequest = {
    getKey: (ruleIndex) => getPart(ruleIndex).key,
    getCost: (ruleIndex) => getPart(ruleIndex).cost,
    getLimit: (ruleIndex) => getPart(ruleIndex).limit,
    getCalendar: (ruleIndex) => getPart(ruleIndex).calendar,
    getKeyText: (ruleIndex) => getPart(ruleIndex).text,
    listAddresses,
    copy: () => request,
  };
  return request;
};

/** The largest IPv6 network that one customer usually gets. */
export const NETWORK_PREFIX_BITS = 48;
/** The prefix of a readable key that is an IP address. */
export const IP_PREFIX = "ip=";
/** The prefix of a readable key that the application's code or an API call supplied. */
export const CUSTOM_PREFIX = "key=";
/** The prefix of the key under which CORS preflights are counted. No key part has this name. */
const PREFLIGHT_PREFIX = "preflight&";
/**
 * The prefix for preflights while the client is over its limit. A web page can read the rejection of its
 * request only if the preflight passes, so these preflights need their own quota.
 */
const DENIED_PREFLIGHT_PREFIX = "preflight:denied&";
/** A client may have a separate counter under each of these prefixes. */
export const PREFLIGHT_PREFIXES: readonly string[] = [PREFLIGHT_PREFIX, DENIED_PREFLIGHT_PREFIX];

/**
 * Returns the readable form of a custom key. It never collides with a key that is extracted from a request.
 */
export const formatCustomKey = (key: string): string => CUSTOM_PREFIX + escapeKeyValue(key);

/** Extracts the key and the cost of requests under one rule. */
export class KeyExtractor {
  readonly rule: Rule;
  readonly parts: readonly KeyPart[];
  /** True if the rule counts only by IP address. */
  readonly isPlain: boolean;
  /** The fixed cost of a request, if the rule has one. */
  readonly cost: number | undefined;

  constructor(rule: Rule) {
    this.rule = rule;
    this.parts = rule.key.map(parseKeyPart).filter((part) => part !== undefined);
    this.isPlain = rule.key.length === 1 && rule.key[0] === "ip";
    this.cost = rule.costBy === undefined ? rule.cost : undefined;
  }

  /**
   * True if the request lacks a part of the key. The IP address never counts as missing, because clients
   * without one share a counter.
   */
  isMissingPart(attributes: RequestAttributes): boolean {
    return this.parts.some((part) => part.kind !== "ip" && getPartValue(part, attributes) === undefined);
  }

  /**
   * True if a key part is unusable because it has several different values. A client can cause that on
   * purpose.
   */
  hasConflictingValues(attributes: RequestAttributes): boolean {
    return this.parts.some((part) => hasConflictingValues(part, attributes));
  }

  /** True if `missing = "skip"` applies. A client must not bypass the rule by sending two values for a key part. */
  isSkipped(attributes: RequestAttributes): boolean {
    return (
      this.rule.missing === "skip" && this.isMissingPart(attributes) && !this.hasConflictingValues(attributes)
    );
  }

  getKey(attributes: RequestAttributes, client: ClientAddress): KeyMessage {
    return this.isPlain || this.isMissingPart(attributes)
      ? client.toKey(this.rule.ipv6Prefix, this.rule.ipv4Prefix)
      : this.#buildKeyText(attributes, client);
  }

  /** The readable key: `ip=203.0.113.9`, `header:x-api-key=k1&path=/a`. */
  getKeyText(attributes: RequestAttributes, client: ClientAddress): string {
    return this.isPlain || this.isMissingPart(attributes)
      ? IP_PREFIX + this.formatAddress(client)
      : this.#buildKeyText(attributes, client);
  }

  getCost(attributes: RequestAttributes): number {
    const { cost, costBy } = this.rule;
    return costBy === undefined ? cost : getHeaderCost(costBy, attributes) || cost;
  }

  #buildKeyText(attributes: RequestAttributes, client: ClientAddress): string {
    let text = "";
    for (const part of this.parts) {
      const value = part.kind === "ip" ? this.formatAddress(client) : (getPartValue(part, attributes) ?? "");
      text += `${text === "" ? "" : "&"}${part.text}=${escapeKeyValue(value)}`;
    }
    return text;
  }

  formatAddress(client: ClientAddress): string {
    return client.format(this.rule.ipv6Prefix, this.rule.ipv4Prefix) ?? UNKNOWN_ADDRESS;
  }
}

/** Returns true if this isolate knows that the client is over its limit. */
export type OverLimitCheck = (ruleIndex: number, key: KeyMessage) => boolean;

/**
 * A request whose key and cost are extracted on demand. One instance is reused for all requests that are
 * decided synchronously.
 */
export class ParsedRequest implements CountedRequest {
  readonly client: ClientAddress = new ClientAddress();
  /** The zone setting that hides the client's IP address, if there is one. */
  hiddenIpCause: HiddenIpCause | undefined;
  readonly #extractors: readonly KeyExtractor[];
  readonly #isOverLimit: OverLimitCheck;
  #attributes: RequestAttributes | undefined;
  #cost: number | ((ruleIndex: number) => number) = 1;
  #getCustomKey: ((ruleIndex: number) => string | undefined) | undefined;
  #limits: ReadonlyMap<number, RequestLimit> | undefined;
  #calendars: ReadonlyMap<number, ClientCalendar> | undefined;
  /**
   * The keys of a preflight, by rule index. They are cached because they must not change while the request
   * waits.
   */
  #preflightKeys: Map<number, string> | undefined;

  constructor(extractors: readonly KeyExtractor[], isOverLimit: OverLimitCheck = () => false) {
    this.#extractors = extractors;
    this.#isOverLimit = isOverLimit;
  }

  /**
   * @param cost the number of requests that this request counts as, under all rules or under each
   * @param getCustomKey supplies a key for a rule, in place of the rule's own `key`
   * @param limits the request's own limits, by rule index
   * @param calendars the calendars with the request's anchors, by rule index
   */
  read(
    attributes: RequestAttributes,
    cost: number | ((ruleIndex: number) => number),
    getCustomKey?: (ruleIndex: number) => string | undefined,
    limits?: ReadonlyMap<number, RequestLimit>,
    calendars?: ReadonlyMap<number, ClientCalendar>,
  ): this {
    this.#calendars = calendars;
    this.#limits = limits;
    this.#attributes = attributes;
    this.#cost = cost;
    this.#getCustomKey = getCustomKey;
    this.hiddenIpCause = readCaller(this.client, attributes);
    this.#preflightKeys = isPreflight(attributes) ? new Map() : undefined;
    return this;
  }

  /** A copy that stays valid when this object reads the next request. */
  copy(): ParsedRequest {
    const copy = new ParsedRequest(this.#extractors, this.#isOverLimit);
    if (this.#attributes !== undefined)
      copy.read(this.#attributes, this.#cost, this.#getCustomKey, this.#limits, this.#calendars);
    copy.#preflightKeys = this.#preflightKeys;
    return copy;
  }

  get attributes(): RequestAttributes | undefined {
    return this.#attributes;
  }

  getKey(ruleIndex: number): KeyMessage {
    return this.#preflightKeys === undefined ? this.#getBaseKey(ruleIndex) : this.getKeyText(ruleIndex);
  }

  getKeyText(ruleIndex: number): string {
    const cached = this.#preflightKeys?.get(ruleIndex);
    if (cached !== undefined) return cached;
    const customKey = this.#getCustomKey?.(ruleIndex);
    const text =
      customKey === undefined
        ? (this.#extractors[ruleIndex] as KeyExtractor).getKeyText(
            this.#attributes as RequestAttributes,
            this.client,
          )
        : formatCustomKey(customKey);
    if (this.#preflightKeys === undefined) return text;
    const isOverLimit = this.#isOverLimit(ruleIndex, this.#getBaseKey(ruleIndex));
    const prefixed = (isOverLimit ? DENIED_PREFLIGHT_PREFIX : PREFLIGHT_PREFIX) + text;
    this.#preflightKeys.set(ruleIndex, prefixed);
    return prefixed;
  }

  #getBaseKey(ruleIndex: number): KeyMessage {
    const customKey = this.#getCustomKey?.(ruleIndex);
    if (customKey !== undefined) return formatCustomKey(customKey);
    return (this.#extractors[ruleIndex] as KeyExtractor).getKey(
      this.#attributes as RequestAttributes,
      this.client,
    );
  }

  /** For a preflight: true if a function supplies the key or the limit of the actual request. */
  isSetByCode(ruleIndex: number): boolean {
    return this.#limits?.has(ruleIndex) === true;
  }

  getLimit(ruleIndex: number): RequestLimit {
    return this.#limits?.get(ruleIndex) ?? "rule";
  }

  getCalendar(ruleIndex: number): ClientCalendar | undefined {
    return this.#calendars?.get(ruleIndex);
  }

  listAddresses(): readonly ClientAddress[] {
    return [this.client];
  }

  getNetwork(): KeyMessage {
    return this.client.toKey(NETWORK_PREFIX_BITS);
  }

  getCost(ruleIndex: number): number {
    const extractor = this.#extractors[ruleIndex] as KeyExtractor;
    const factor = typeof this.#cost === "number" ? this.#cost : this.#cost(ruleIndex);
    const cost = extractor.cost ?? extractor.getCost(this.#attributes as RequestAttributes);
    return factor === 1 ? cost : roundCost(cost * ceilCost(factor));
  }
}
