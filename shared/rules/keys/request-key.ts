/**
 * Reads a request for a rule: its plan, its entry in the rule's lists, its key and its cost, and whether it is a
 * preflight. Middlewares and calls both use `KeyExtractor`, so that they cannot read one request differently.
 */

import { ALGORITHMS } from "../../algorithms/table.ts";
import type { ClientCalendar } from "../../calendar.ts";
import { type KeyMessage, UNKNOWN_ADDRESS } from "../../keys/key.ts";
import type { RequestLimit } from "../../protocol/limit.ts";
import type { ClientAddress } from "../../request/address.ts";
import { IP_PREFIX } from "../../request/address.ts";
import type { RequestAttributes } from "../../request/attributes.ts";
import { KEY_PART_TRAITS } from "../../request/key-part-kinds.ts";
import {
  getPartValue,
  getPartValues,
  isSingleValued,
  type KeyPart,
  parseKeyPart,
} from "../../request/key-parts.ts";
import { escapeKeyValue } from "../../request/key-text.ts";
import { isKnownHeader, isPreflight } from "../../request/preflight.ts";
import { getHeaderCost } from "../costs/cost.ts";
import {
  type AccessCheck,
  checkCallAccess,
  compileAccessCheck,
  isOnSiteList,
  type ScreenedCall,
} from "../lists/allow-deny.ts";
import { type Condition, compilePlanCondition } from "../matching/conditions.ts";
import type { Rule } from "../rule.ts";
import { isOnlyForPreflights } from "./preflight-rules.ts";

/** The key and cost of a request, by rule index. */
export interface KeyAndCost {
  /** Returns the key that is counted. */
  getKey(ruleIndex: number): KeyMessage;
  /** The cost of the request. */
  getCost(ruleIndex: number): number;
  /** Returns the rule's `defaultHoldMax` if the request reserves the default hold instead of its cost. */
  getHoldMax?(ruleIndex: number): number | undefined;
  /** Returns the limit that applies to this request. If this method is absent, the limit is `"rule"`. */
  getLimit?(ruleIndex: number): RequestLimit;
  /** Returns the rule's calendar with the request's anchor, or `undefined` if the request has none. */
  getCalendar?(ruleIndex: number): ClientCalendar | undefined;
  /**
   * Returns the client's network, if it is known. A client that uses many keys is recognised by its network.
   */
  getNetwork?(): KeyMessage;
  /** The request's attributes. It is `undefined` for an API call, which passes its keys explicitly. */
  readonly attributes?: RequestAttributes | undefined;
  /** True for `limiter.attempt`. It keeps its reservations while its work runs, and is exact by default. */
  readonly isAttempt?: boolean | undefined;
  /** Set while a request waits. If it returns true, the request is dropped instead of being allowed. */
  isAbandoned?: (() => boolean) | undefined;
}

/** A request with everything needed to count and report it. */
export interface CountedRequest extends KeyAndCost {
  /** Returns the IP addresses to which a rule's network bans apply. */
  listAddresses(rule: Rule): readonly ClientAddress[];
  /** The rules that a call names, including those that do not count it. */
  readonly namedRules?: readonly Rule[];
  /** True if an allow list exempts the whole request or call from site-wide bans. */
  readonly isAllowListed?: boolean;
  /** For a call from the handler of a request: the request's pass through a middleware, which the metrics have counted. */
  readonly pass?: object | undefined;
  /** See `Requester.isInKey`. */
  readonly hasAddressInKey?: boolean | undefined;
  readonly isPreflight: boolean;
  /** True if this is a preflight that the rule does not count. */
  isFreePreflight(ruleIndex: number): boolean;
  /** Returns the key of the client's own counter, which a preflight does not use. */
  getClientKey(ruleIndex: number): KeyMessage;
  /** Selects one of a preflight's two counters. With `limit`, the counter gets that limit instead of the request's. */
  selectPreflightCounter(ruleIndex: number, isSecond: boolean, limit: number | undefined): void;
  /** Returns a preflight's key if it is in the URL, where it may be a credential. */
  getUrlKey(ruleIndex: number): KeyMessage | undefined;
  /** True if the request lacks its key, and the rule has `missing = "skip"`. */
  isSkipped(ruleIndex: number): boolean;
  /** Returns the key in readable form. */
  getKeyText(ruleIndex: number): string;
  /** Returns `undefined` if the request's key is unambiguous, or if the application's code has supplied it. */
  findAmbiguity(ruleIndex: number): KeyAmbiguity | undefined;
}

/** A part of a key for which a request has several values. The application may read any of them. */
export interface KeyAmbiguity {
  readonly part: KeyPart;
  /** False if the request is counted by its IP address instead. */
  readonly isRefused: boolean;
}

/**
 * What a rule does with a request:
 * - `counted`: the client's counter decides.
 * - `exempt`: the client is on an allow list, so the rule neither counts nor rejects the request.
 * - `skipped`: the key is missing under `missing = "skip"`. The request is not counted, but a network ban rejects it.
 * - `refused`: the client is on a deny list, or the key is missing under `missing = "deny"`. The request is rejected.
 */
export type Treatment = "counted" | "exempt" | "skipped" | "refused";

/** The largest IPv6 network that one customer usually gets. */
export const NETWORK_PREFIX_BITS = 48;
/** The prefix of a readable key that the application's code or an API call supplied. */
export const CUSTOM_PREFIX = "key=";
/** The prefix of the key under which CORS preflights are counted. No key part has this name. */
const PREFLIGHT_PREFIX = "preflight&";
/**
 * The prefix of the second counter, for preflights while the client is rejected. A web page can read the rejection of its
 * request only if the preflight passes, so these preflights need their own quota.
 */
const DENIED_PREFLIGHT_PREFIX = "preflight:denied&";
/** A client may have a separate counter under each of these prefixes. */
export const PREFLIGHT_PREFIXES: readonly string[] = [PREFLIGHT_PREFIX, DENIED_PREFLIGHT_PREFIX];

export const getPreflightPrefix = (isSecond: boolean): string =>
  isSecond ? DENIED_PREFLIGHT_PREFIX : PREFLIGHT_PREFIX;

/**
 * Returns the readable form of a custom key. It never collides with a key that is extracted from a request.
 */
export const formatCustomKey = (key: string): string => CUSTOM_PREFIX + escapeKeyValue(key);

const appendPart = (key: string, part: KeyPart, value: string): string =>
  `${key}${key === "" ? "" : "&"}${part.text}=${escapeKeyValue(value)}`;

/** Reads requests for one rule. Each method reads only what it needs, because most requests need no more than a key. */
export class KeyExtractor {
  readonly rule: Rule;
  readonly parts: readonly KeyPart[];
  /** True if the rule counts only by IP address. */
  readonly isPlain: boolean;
  /** The fixed cost of a request, if the rule has one. */
  readonly cost: number | undefined;
  /** True if the rule counts every request that it matches. */
  readonly countsAll: boolean;
  readonly #isInPlan: Condition | undefined;
  readonly #checkLists: AccessCheck | undefined;

  constructor(rule: Rule) {
    this.rule = rule;
    this.parts = rule.key.map(parseKeyPart).filter((part) => part !== undefined);
    this.isPlain = rule.key.length === 1 && rule.key[0] === "ip";
    this.cost = rule.costBy === undefined ? rule.cost : undefined;
    this.#isInPlan = compilePlanCondition(rule);
    this.#checkLists = compileAccessCheck(rule);
    this.countsAll = this.#isInPlan === undefined && this.#checkLists === undefined && rule.missing === "ip";
  }

  /** False if another plan of the rule is responsible for the request. */
  isInPlan(attributes: RequestAttributes): boolean {
    return this.#isInPlan?.(attributes) !== false;
  }

  /**
   * Returns what the rule does with a request, given its `allow` and `deny` lists and its `missing` setting. The
   * site-wide allow list applies later, in `ParsedRequest.isLifted`, because it depends on the request's final key.
   */
  screen(attributes: RequestAttributes, client: ClientAddress): Treatment {
    const isAllowListed = this.#checkLists?.(attributes, client);
    const treatment = this.#getTreatment(isAllowListed, attributes);

    // A request from the site-wide allow list needs no key, but a function may yet name its account.
    const lacksKey = treatment === "refused" && isAllowListed === undefined;
    return lacksKey && isOnSiteList(this.rule, client) ? "counted" : treatment;
  }

  /** Like `screen`, for a call. Its key can be on a list too, and can be missing only if it is read from a request. */
  screenCall(call: ScreenedCall): Treatment {
    const { requester } = call;
    return this.#getTreatment(
      checkCallAccess(call),
      requester?.suppliesKey ? requester.attributes : undefined,
    );
  }

  /**
   * @param isAllowListed true if the client is on an allow list, false if it is on a deny list, and otherwise `undefined`
   * @param keySource the request from which the key is read, if there is one
   */
  #getTreatment(isAllowListed: boolean | undefined, keySource: RequestAttributes | undefined): Treatment {
    if (isAllowListed !== undefined) {
      return isAllowListed ? "exempt" : "refused";
    }

    const { missing } = this.rule;
    if (missing === "ip" || keySource === undefined || !this.#isMissingPart(keySource)) {
      return "counted";
    }

    // A CORS preflight carries no credentials, so it is counted by IP address instead of being rejected for a
    // missing key part.
    if (missing === "deny") {
      return isPreflight(keySource) ? "counted" : "refused";
    }
    return "skipped";
  }

  /**
   * True for a preflight that the rule must not count, because the rule bills the actual request, or may give it another
   * key or limit.
   * @param attributes `undefined` to ask about every preflight that a browser could send
   * @param isSetByCode true if the application supplies the key or the limit
   */
  isFreePreflight(attributes: RequestAttributes | undefined, isSetByCode: boolean): boolean {
    const { parts, rule } = this;
    const { plan, usage, algorithm } = rule;
    if (isOnlyForPreflights(rule)) {
      return false;
    }

    // If the key has headers, the preflight is free if it lacks one, because the actual request then has another key.
    const headers = parts.filter(({ kind }) => KEY_PART_TRAITS[kind].source === "header");
    if (headers.length > 0) {
      return headers.some((part) =>
        attributes === undefined
          ? part.kind !== "header" || !isKnownHeader(part.name)
          : getPartValue(part, attributes) === undefined,
      );
    }

    if (isSetByCode || plan !== undefined || usage === true) {
      return true;
    }

    // A preflight must not use up purchased credits, which exist only in fixed windows. A key with an IP address is
    // assumed to have no credits, unless the limit is 0 and all of its quota has to be bought.
    return (
      ALGORITHMS[algorithm].hasFixedWindows && (rule.limit === 0 || parts.every(({ kind }) => kind !== "ip"))
    );
  }

  /** Sets `attributes.hasCredentials` if the key uses a header that this request has, but a real preflight never does. */
  detectCredentials(attributes: RequestAttributes): void {
    attributes.hasCredentials ||= this.parts.some(
      (part) => part.kind === "header" && !isKnownHeader(part.name) && attributes.header(part.name),
    );
  }

  /** True if the request's URL identifies its client. */
  hasKeyInUrl(attributes: RequestAttributes): boolean {
    if (this.#isMissingPart(attributes)) {
      return false;
    }
    const has = (wanted: KeyPart["kind"]): boolean => this.parts.some(({ kind }) => kind === wanted);
    return has("query") || (!has("ip") && (has("path") || has("host")));
  }

  /**
   * True if the request lacks a part of the key. The IP address never counts as missing, because clients
   * without one share a counter.
   */
  #isMissingPart(attributes: RequestAttributes): boolean {
    return this.parts.some((part) => part.kind !== "ip" && getPartValues(part, attributes).length === 0);
  }

  /** True if `missing = "skip"` applies. */
  isSkipped(attributes: RequestAttributes): boolean {
    return this.rule.missing === "skip" && this.#isMissingPart(attributes);
  }

  /**
   * Finds a part of the key for which the request has several values. A part that causes a refusal takes precedence over
   * one that makes the request count by IP address.
   */
  findAmbiguity(attributes: RequestAttributes): KeyAmbiguity | undefined {
    if (this.isPlain) {
      return undefined;
    }

    let found: KeyAmbiguity | undefined;
    for (const part of this.parts) {
      if (part.kind === "ip" || getPartValues(part, attributes).length < 2) {
        continue;
      }
      if (this.rule.missing === "deny" || isSingleValued(part)) {
        return { part, isRefused: true };
      }
      if (getPartValue(part, attributes) === undefined) {
        found ??= { part, isRefused: false };
      }
    }
    return found;
  }

  /** True if a part of the key has no value to count by. */
  #lacksSingleKey(attributes: RequestAttributes): boolean {
    return this.parts.some((part) => part.kind !== "ip" && getPartValue(part, attributes) === undefined);
  }

  /** Returns the key that is counted. That is the IP address for a request that has no key, or several. */
  getKey(attributes: RequestAttributes, client: ClientAddress): KeyMessage {
    return this.isPlain || this.#lacksSingleKey(attributes)
      ? client.toKey(this.rule.ipv6Prefix, this.rule.ipv4Prefix)
      : this.#buildKeyText(attributes, client);
  }

  /** The readable key: `ip=203.0.113.9`, `header:x-api-key=k1&path=/a`. */
  getKeyText(attributes: RequestAttributes, client: ClientAddress): string {
    return this.isPlain || this.#lacksSingleKey(attributes)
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
      text = appendPart(text, part, value);
    }
    return text;
  }

  formatAddress(client: ClientAddress): string {
    return client.format(this.rule.ipv6Prefix, this.rule.ipv4Prefix) ?? UNKNOWN_ADDRESS;
  }
}
