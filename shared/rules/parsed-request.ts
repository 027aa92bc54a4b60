/** A middleware's request, with what the application's functions have supplied for each rule. */

import type { ClientCalendar } from "../calendar.ts";
import type { KeyMessage } from "../keys/key.ts";
import type { RequestLimit } from "../protocol/limit.ts";
import { ClientAddress, IP_PREFIX } from "../request/address.ts";
import type { RequestAttributes } from "../request/attributes.ts";
import { type HiddenIpCause, readCaller } from "../request/caller.ts";
import { isPreflight } from "../request/preflight.ts";
import { ceilCost, roundCost, toUnits } from "./cost.ts";
import {
  type CountedRequest,
  formatCustomKey,
  getPreflightPrefix,
  type KeyExtractor,
  NETWORK_PREFIX_BITS,
  type PreflightClient,
} from "./request-key.ts";

/** The cost that a middleware's function has returned, for all rules or for each. `undefined` selects the rule's. */
export type SuppliedCost = number | undefined | ((ruleIndex: number) => number | undefined);

/** Returns true if this isolate knows that the client is over its limit. */
export type OverLimitCheck = (ruleIndex: number, key: KeyMessage) => boolean;

interface PreflightState {
  /** The keys by rule index. They are cached because they must not change while the request waits. */
  readonly keys: Map<number, string>;
  /** The indexes of the rules whose key a function has read from the URL. */
  readonly urlKeyRules: Set<number>;
}

/**
 * A request whose key and cost are extracted on demand. One instance is reused for all requests that are
 * decided synchronously.
 */
export class ParsedRequest implements CountedRequest {
  readonly client: ClientAddress = new ClientAddress();
  /** The zone setting that hides the client's IP address, if there is one. */
  hiddenIpCause: HiddenIpCause | undefined;
  /** It is set once the request's rules are known. */
  isAllowListed = false;
  readonly #extractors: readonly KeyExtractor[];
  readonly #isOverLimit: OverLimitCheck;
  #attributes: RequestAttributes | undefined;
  #cost: SuppliedCost;
  #getCustomKey: ((ruleIndex: number) => string | undefined) | undefined;
  #limits: ReadonlyMap<number, RequestLimit> | undefined;
  #calendars: ReadonlyMap<number, ClientCalendar> | undefined;
  /** Set if the request looks like a preflight on arrival. */
  #preflight: PreflightState | undefined;
  /** See `withKeys`. */
  #chosenKeys: ReadonlyMap<number, string> | undefined;

  constructor(extractors: readonly KeyExtractor[], isOverLimit: OverLimitCheck = () => false) {
    this.#extractors = extractors;
    this.#isOverLimit = isOverLimit;
  }

  /**
   * @param getCustomKey supplies a key for a rule, in place of the rule's own `key`
   * @param limits the request's own limits, by rule index
   * @param calendars the calendars with the request's anchors, by rule index
   */
  read(
    attributes: RequestAttributes,
    cost?: SuppliedCost,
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
    this.#preflight = isPreflight(attributes) ? { keys: new Map(), urlKeyRules: new Set() } : undefined;
    if (this.#preflight !== undefined)
      for (const extractor of this.#extractors) extractor.detectCredentials(attributes);
    return this;
  }

  /** A copy that stays valid when this object reads the next request. */
  copy(): ParsedRequest {
    const copy = new ParsedRequest(this.#extractors, this.#isOverLimit);
    if (this.#attributes !== undefined)
      copy.read(this.#attributes, this.#cost, this.#getCustomKey, this.#limits, this.#calendars);
    copy.#preflight = this.#preflight;
    copy.#chosenKeys = this.#chosenKeys;
    copy.isAllowListed = this.isAllowListed;
    return copy;
  }

  listReadings(ruleIndex: number): readonly string[] | undefined {
    if (this.#getCustomKey?.(ruleIndex) !== undefined) return undefined;
    const extractor = this.#extractors[ruleIndex] as KeyExtractor;
    return extractor.listReadings(this.#attributes as RequestAttributes, this.client);
  }

  withKeys(keys: ReadonlyMap<number, string>): ParsedRequest {
    const copy = this.copy();
    copy.#chosenKeys = keys;
    copy.#preflight &&= { ...copy.#preflight, keys: new Map() };
    return copy;
  }

  get attributes(): RequestAttributes | undefined {
    return this.#attributes;
  }

  getKey(ruleIndex: number): KeyMessage {
    return this.isPreflight ? this.getKeyText(ruleIndex) : this.#getBaseKey(ruleIndex);
  }

  getKeyText(ruleIndex: number): string {
    const preflightKeys = this.isPreflight ? this.#preflight?.keys : undefined;
    const cached = preflightKeys?.get(ruleIndex);
    if (cached !== undefined) return cached;
    const text =
      this.#getSuppliedKey(ruleIndex) ??
      (this.#extractors[ruleIndex] as KeyExtractor).getKeyText(
        this.#attributes as RequestAttributes,
        this.client,
      );
    if (preflightKeys === undefined) return text;
    const isOverLimit = this.#isOverLimit(ruleIndex, this.#getBaseKey(ruleIndex));
    const prefixed = getPreflightPrefix(isOverLimit) + text;
    preflightKeys.set(ruleIndex, prefixed);
    return prefixed;
  }

  #getSuppliedKey(ruleIndex: number): string | undefined {
    const customKey = this.#getCustomKey?.(ruleIndex);
    if (customKey !== undefined) return formatCustomKey(customKey);
    const chosen = this.#chosenKeys?.get(ruleIndex);
    // An IP address alone is counted in binary form, which the extractor returns for a request with several keys.
    return chosen?.startsWith(IP_PREFIX) && !chosen.includes("&") ? undefined : chosen;
  }

  #getBaseKey(ruleIndex: number): KeyMessage {
    return (
      this.#getSuppliedKey(ruleIndex) ??
      (this.#extractors[ruleIndex] as KeyExtractor).getKey(this.#attributes as RequestAttributes, this.client)
    );
  }

  get isPreflight(): boolean {
    return this.#preflight !== undefined && !this.#attributes?.hasCredentials;
  }

  /** Notes that a function has read a preflight's key from its URL. */
  markUrlKey(ruleIndex: number): void {
    this.#preflight?.urlKeyRules.add(ruleIndex);
  }

  getPreflightClient(ruleIndex: number): PreflightClient | undefined {
    const key = this.#getBaseKey(ruleIndex);
    if (this.#getCustomKey?.(ruleIndex) !== undefined)
      return this.#preflight?.urlKeyRules.has(ruleIndex) ? { key, isInUrl: true } : undefined;
    const extractor = this.#extractors[ruleIndex] as KeyExtractor;
    const client = extractor.getPreflightClient(this.#attributes as RequestAttributes, key);
    // A function may identify the client of the actual request by a header.
    return client?.isInUrl || !this.#limits?.has(ruleIndex) ? client : undefined;
  }

  isFreePreflight(ruleIndex: number): boolean {
    // A preflight has an entry in `#limits` if a function supplies the key or the limit of the actual request.
    return (this.#extractors[ruleIndex] as KeyExtractor).isFreePreflight(
      this.#attributes as RequestAttributes,
      this.#limits?.has(ruleIndex) === true,
    );
  }

  isSkipped(ruleIndex: number): boolean {
    return (this.#extractors[ruleIndex] as KeyExtractor).isSkipped(this.#attributes as RequestAttributes);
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
    const supplied = typeof this.#cost === "function" ? this.#cost(ruleIndex) : this.#cost;
    const cost = extractor.cost ?? extractor.getCost(this.#attributes as RequestAttributes);
    if (supplied === undefined) return cost;
    return extractor.cost === undefined
      ? roundCost(cost * ceilCost(supplied))
      : toUnits(extractor.rule, supplied);
  }
}
