/** The key and cost of a request under each rule that covers it. */

import { type KeyMessage, UNKNOWN_ADDRESS } from "../keys/key.ts";
import type { RequestLimit } from "../protocol/limit.ts";
import { ClientAddress } from "../request/address.ts";
import { type Disguise, isAlias, readCaller } from "../request/caller.ts";
import { isTorn, type KeyPart, partOf, readKeyPart } from "../request/key-parts.ts";
import { escaped, isLikeAddress, isLikeParts, partText, valueMeant, valuesIn } from "../request/key-text.ts";
import { isPreflight } from "../request/preflight.ts";
import type { Traits } from "../request/traits.ts";
import type { Rule } from "./rule.ts";

/** The key and cost of a request, by rule index. */
export interface Charged {
  /** The key that is counted. Its bytes may be overwritten after the decision. */
  keyOf(ruleIndex: number): KeyMessage;
  /** The cost of the request. */
  costOf(ruleIndex: number): number;
  /** The request's own limit; `rule` if the method is missing. */
  getLimit?(ruleIndex: number): RequestLimit;
  /** The client's network, if known. A client with many keys is recognised by its network. */
  network?(): KeyMessage;
}

/** A request with everything needed to count and report it. */
export interface Countable extends Charged {
  /** `undefined` if a call named the keys instead. */
  readonly traits?: Traits | undefined;
  /** The readable key. */
  textOf(ruleIndex: number): string;
  /** A copy that stays valid after the request. */
  copy(): Countable;
}

/** A key named in a call under one rule, and the cost. */
export interface NamedPart {
  readonly key: KeyMessage;
  readonly text: string;
  readonly cost: number;
  readonly limit: RequestLimit;
}

/**
 * Represents a call that names its keys.
 * @param parts by rule index
 */
export const named = (parts: ReadonlyMap<number, NamedPart>): Countable => {
  const partOf = (ruleIndex: number): NamedPart => parts.get(ruleIndex) as NamedPart;
  const countable: Countable = {
    keyOf: (ruleIndex) => partOf(ruleIndex).key,
    costOf: (ruleIndex) => partOf(ruleIndex).cost,
    getLimit: (ruleIndex) => partOf(ruleIndex).limit,
    textOf: (ruleIndex) => partOf(ruleIndex).text,
    copy: () => countable,
  };
  return countable;
};

/** The largest IPv6 network that one customer usually gets. */
const NETWORK_PREFIX = 48;
/** Begins a readable key that is an address. */
const IP = "ip=";
/** Begins a readable key that the site's code or a call supplied. */
const CUSTOM = "key=";
/** Begins the key under which preflight requests are counted. No part of a key has this name. */
const PREFLIGHT = "preflight&";
/**
 * The same for preflights while the client's limit is used up. A page can read the denial of its request only
 * if the preflight passes, so these need quota of their own.
 */
const PREFLIGHT_OF_DENIED = "preflight:denied&";
/** A client may have a count under each of these. */
export const PREFLIGHTS: readonly string[] = [PREFLIGHT, PREFLIGHT_OF_DENIED];

/** The readable form of a supplied key. No key read from a request looks the same. */
export const customKey = (key: string): string => CUSTOM + escaped(key);

/** A key as it is counted, and in readable form. */
export interface KeyNamed {
  readonly key: KeyMessage;
  readonly text: string;
}

/** Reads keys and costs of requests under one rule. */
export class Counting {
  readonly #rule: Rule;
  readonly #parts: readonly KeyPart[];
  /** True if the rule counts by address only. */
  readonly isPlain: boolean;
  /** The fixed cost of a request, if the rule has one. */
  readonly cost: number | undefined;

  constructor(rule: Rule) {
    this.#rule = rule;
    this.#parts = rule.key.map(readKeyPart).filter((part) => part !== undefined);
    this.isPlain = rule.key.length === 1 && rule.key[0] === "ip";
    this.cost = rule.costBy === undefined ? rule.cost : undefined;
  }

  /**
   * True if the request lacks a part of the key. The address never counts as missing: clients without one are
   * counted together.
   */
  lacks(traits: Traits): boolean {
    return this.#parts.some((part) => part.kind !== "ip" && partOf(part, traits) === undefined);
  }

  /**
   * True if a part is unusable because it has several different values. A client can cause that on purpose.
   */
  isTorn(traits: Traits): boolean {
    return this.#parts.some((part) => isTorn(part, traits));
  }

  keyOf(traits: Traits, client: ClientAddress): KeyMessage {
    return this.isPlain || this.lacks(traits)
      ? client.under(this.#rule.ipv6Prefix)
      : this.#text(traits, client);
  }

  /** The readable key: `ip=203.0.113.9`, `header:x-api-key=k1&path=/a`. */
  textOf(traits: Traits, client: ClientAddress): string {
    return this.isPlain || this.lacks(traits) ? IP + this.#addressOf(client) : this.#text(traits, client);
  }

  costOf(traits: Traits): number {
    const { cost, costBy } = this.#rule;
    if (costBy === undefined) return cost;
    const said = traits.header(costBy.header);
    // Anything but a whole number from 1 costs the default, so that no client pays less by sending nonsense.
    if (said === undefined || !/^\d+$/.test(said)) return cost;
    return Math.min(costBy.max, Math.max(cost, Number(said)));
  }

  /**
   * The key that a supplied text is counted by. A text in the form of `textOf`, also with unescaped values,
   * names that key, as does a bare address under a rule that counts by address. Any other text is a key of
   * its own, `key=bob` too: a user of that name must not spend bob's quota. Returns `undefined` for an empty
   * text.
   */
  keyNamed(text: string): KeyNamed | undefined {
    return text === "" ? undefined : (this.#keyWritten(text) ?? ownKey(text));
  }

  /**
   * The key meant by a person who looks up or changes a client, also as it is shown. Returns `undefined` if the text looks like a
   * request's key but is impossible under this rule: nobody would ever be counted by it.
   */
  keyMeant(text: string): KeyNamed | undefined {
    return perhapsPreflight(text, (own) => {
      if (own.startsWith(CUSTOM) && own !== CUSTOM) return ownKey(valueMeant(own.slice(CUSTOM.length)));
      const written = this.#keyWritten(own);
      if (written !== undefined) return written;
      const isWrong =
        own === "" || own === CUSTOM || isLikeParts(own) || (this.isPlain && isLikeAddress(own));
      return isWrong ? undefined : ownKey(own);
    });
  }

  /** Describes the texts that `keyMeant` accepts. */
  get keysAllowed(): string {
    const own = "key=… for one that a caller counts by name";
    const address = "an address, of IPv6 also its network of /";
    if (this.isPlain) return `${address}${this.#rule.ipv6Prefix}, or ${own}`;
    const parts = this.#parts.map((part) => `${part.text}=…`).join("&");
    return `${parts}, ip=… for a client without that, or ${own}`;
  }

  #keyWritten(text: string): KeyNamed | undefined {
    // A client that lacks a part is counted by address, so `ip=…` is valid under every rule.
    const isBare = this.isPlain && !text.startsWith(IP) && text !== UNKNOWN_ADDRESS && !isAlias(text);
    const client = this.#clientNamed(isBare ? IP + text : text);
    if (client !== undefined)
      return { key: client.under(this.#rule.ipv6Prefix), text: IP + this.#addressOf(client) };
    const written = this.#written(text);
    return written === undefined ? undefined : { key: written, text: written };
  }

  /**
   * Reads `ip=203.0.113.9`, `ip=2001:db8::1`, `ip=2001:db8::/64` or `ip=unknown`; `undefined` for other
   * texts.
   */
  #clientNamed(text: string): ClientAddress | undefined {
    if (!text.startsWith(IP)) return undefined;
    const said = text.slice(IP.length);
    const end = `/${this.#rule.ipv6Prefix}`;
    const isRange = said.endsWith(end);
    const client = new ClientAddress().read(isRange ? said.slice(0, -end.length) : said);
    if (said === UNKNOWN_ADDRESS) return client;
    if (isAlias(said)) {
      client.alias = said;
      return client;
    }
    return client.bytes === 0 || (isRange && client.bytes === 4) ? undefined : client;
  }

  /** The canonical form of a text that names all parts of the key; `undefined` for other texts. */
  #written(text: string): string | undefined {
    const values = this.isPlain ? undefined : valuesIn(text, this.#parts);
    const written = values?.map((value, at) => {
      const part = this.#parts[at] as KeyPart;
      if (part.kind !== "ip") return partText(part, value);
      const client = this.#clientNamed(IP + value);
      return client && IP + this.#addressOf(client);
    });
    return written?.includes(undefined) ? undefined : written?.join("&");
  }

  #text(traits: Traits, client: ClientAddress): string {
    let text = "";
    for (const part of this.#parts) {
      const value = part.kind === "ip" ? this.#addressOf(client) : (partOf(part, traits) ?? "");
      text += `${text === "" ? "" : "&"}${part.text}=${escaped(value)}`;
    }
    return text;
  }

  #addressOf = (client: ClientAddress): string => client.textUnder(this.#rule.ipv6Prefix) ?? UNKNOWN_ADDRESS;
}

function ownKey(key: string): KeyNamed {
  const text = customKey(key);
  return { key: text, text };
}

/** Reads a key with or without a preflight prefix. */
function perhapsPreflight(text: string, keyOf: (own: string) => KeyNamed | undefined): KeyNamed | undefined {
  const start = [PREFLIGHT, PREFLIGHT_OF_DENIED].find((one) => text.startsWith(one));
  if (start === undefined) return keyOf(text);
  const own = keyOf(text.slice(start.length));
  return own && { key: start + own.text, text: start + own.text };
}

/** Tells whether a client's limit is used up, as far as this isolate knows. */
export type IsSpent = (ruleIndex: number, key: KeyMessage) => boolean;

/**
 * A request whose key and cost are read when needed. One object is reused for all requests that are decided
 * without waiting.
 */
export class Requested implements Countable {
  readonly client: ClientAddress = new ClientAddress();
  /** Set if the address belongs to somebody other than the client. */
  disguise: Disguise | undefined;
  readonly #countings: readonly Counting[];
  readonly #isSpent: IsSpent;
  #traits: Traits | undefined;
  #cost = 1;
  #custom: ((ruleIndex: number) => string | undefined) | undefined;
  #limits: ReadonlyMap<number, RequestLimit> | undefined;
  /** A preflight's keys by rule. They must not change while it waits. */
  #preflight: Map<number, string> | undefined;

  constructor(countings: readonly Counting[], isSpent: IsSpent = () => false) {
    this.#countings = countings;
    this.#isSpent = isSpent;
  }

  /**
   * @param cost number of requests that it counts as
   * @param custom supplies a key for a rule, in place of the rule's own `key`
   * @param limits the request's own limits by rule index
   */
  read(
    traits: Traits,
    cost: number,
    custom?: (ruleIndex: number) => string | undefined,
    limits?: ReadonlyMap<number, RequestLimit>,
  ): this {
    this.#limits = limits;
    this.#traits = traits;
    this.#cost = cost;
    this.#custom = custom;
    this.disguise = readCaller(this.client, traits);
    this.#preflight = isPreflight(traits) ? new Map() : undefined;
    return this;
  }

  /** A copy that stays valid when this object reads the next request. */
  copy(): Requested {
    const copy = new Requested(this.#countings, this.#isSpent);
    if (this.#traits !== undefined) copy.read(this.#traits, this.#cost, this.#custom, this.#limits);
    copy.#preflight = this.#preflight;
    return copy;
  }

  get traits(): Traits | undefined {
    return this.#traits;
  }

  keyOf(ruleIndex: number): KeyMessage {
    return this.#preflight === undefined ? this.#ownKey(ruleIndex) : this.textOf(ruleIndex);
  }

  textOf(ruleIndex: number): string {
    const known = this.#preflight?.get(ruleIndex);
    if (known !== undefined) return known;
    const own = this.#custom?.(ruleIndex);
    const text =
      own === undefined
        ? (this.#countings[ruleIndex] as Counting).textOf(this.#traits as Traits, this.client)
        : customKey(own);
    if (this.#preflight === undefined) return text;
    const isSpent = this.#isSpent(ruleIndex, this.#ownKey(ruleIndex));
    const counted = (isSpent ? PREFLIGHT_OF_DENIED : PREFLIGHT) + text;
    this.#preflight.set(ruleIndex, counted);
    return counted;
  }

  #ownKey(ruleIndex: number): KeyMessage {
    const own = this.#custom?.(ruleIndex);
    if (own !== undefined) return customKey(own);
    return (this.#countings[ruleIndex] as Counting).keyOf(this.#traits as Traits, this.client);
  }

  getLimit(ruleIndex: number): RequestLimit {
    return this.#limits?.get(ruleIndex) ?? "rule";
  }

  network(): KeyMessage {
    return this.client.under(NETWORK_PREFIX);
  }

  costOf(ruleIndex: number): number {
    const counting = this.#countings[ruleIndex] as Counting;
    return (counting.cost ?? counting.costOf(this.#traits as Traits)) * this.#cost;
  }
}
