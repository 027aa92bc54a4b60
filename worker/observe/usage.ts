/** Counts what clients use, under rules with `usage = true`, until a collector has stored it. */
import type { UsageTopic } from "../../shared/hub/letters.ts";
import type { RulePart } from "../../shared/isolate/part.ts";
import type { Meter } from "../../shared/isolate/request.ts";
import { hex64 } from "../../shared/keys/hash.ts";
import { KeyHasher, type KeyMessage } from "../../shared/keys/key.ts";
import type { Charged } from "../../shared/rules/requested.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { type DurationMs, durationMs, type EpochMs } from "../../shared/time.ts";
import { type MeteredClient, UsageBook } from "../../shared/usage/book.ts";
import type { Name } from "../../shared/usage/cells.ts";
import { readCut, readThrough, USAGE_PAUSE, writeTold } from "../../shared/usage/parts.ts";

/** The pause before unconfirmed usage is sent again. The hub itself waits for USAGE_PAUSE before it stores anything. */
const UNHEARD_PAUSE: DurationMs = durationMs(2 * USAGE_PAUSE);

/** Hashes by the rule's name, not by its version, so that clients keep their usage if the rule changes. */
export const usageHasher = (secret: Uint32Array, { name }: Pick<Rule, "name">): KeyHasher =>
  new KeyHasher(secret, `usage.${name}`);

export class Usage implements Meter, UsageTopic {
  readonly #rules: readonly Rule[];
  readonly #hashers: readonly (KeyHasher | undefined)[];
  /** By name: rules of one name, such as those of its plans, share a book. */
  readonly #books: ReadonlyMap<string, UsageBook>;
  readonly #labelOf: ((charged: Charged, ruleIndex: number) => string) | undefined;

  constructor(
    rules: readonly Rule[],
    isolate: string,
    secret: Uint32Array,
    labelOf?: (charged: Charged, ruleIndex: number) => string,
  ) {
    this.#rules = rules;
    this.#labelOf = labelOf;
    this.#hashers = rules.map((rule) => (rule.usage === true ? usageHasher(secret, rule) : undefined));
    const names = new Set(rules.flatMap(({ usage, name }) => (usage === true ? [name] : [])));
    this.#books = new Map(Array.from(names, (name) => [name, new UsageBook(isolate)]));
  }

  count(charged: Charged, { index, hi, lo, cost }: RulePart, isAdmitted: boolean, now: EpochMs): void {
    const book = this.#bookOf(index);
    const found = book.find(hi, lo, now);
    const place = found < 0 ? book.enter(hi, lo, this.#nameOf(charged, index)) : found;
    book.add(place, cost, isAdmitted);
  }

  userOf(charged: Charged, { index, hi, lo }: RulePart): MeteredClient {
    return { hi, lo, ...this.#nameOf(charged, index) };
  }

  #nameOf(charged: Charged, index: number): Name {
    const key = this.keyOf(index, charged.keyOf(index));
    return this.#labelOf === undefined ? { key } : { key, label: this.#labelOf(charged, index) };
  }

  /** The name of a client in records of usage. */
  keyOf(ruleIndex: number, key: KeyMessage): string {
    const hasher = this.#hashers[ruleIndex] as KeyHasher;
    hasher.tag(key);
    return hex64(hasher.hi, hasher.lo);
  }

  add(ruleIndex: number, user: object, cost: number, now: EpochMs): void {
    this.#bookOf(ruleIndex).addFor(user as MeteredClient, cost, now);
  }

  /** Adds usage that a caller reports. */
  record(ruleIndex: number, key: KeyMessage, label: string | undefined, amount: number, now: EpochMs): void {
    const name = { key: this.keyOf(ruleIndex, key), ...(label !== undefined && { label }) };
    const { hi, lo } = this.#hashers[ruleIndex] as KeyHasher;
    this.add(ruleIndex, { hi, lo, ...name }, amount, now);
  }

  #bookOf = (ruleIndex: number): UsageBook =>
    this.#books.get(this.#rules[ruleIndex]?.name ?? "") as UsageBook;

  get pause(): DurationMs | undefined {
    const books = [...this.#books.values()];
    if (books.some(({ hasNews }) => hasNews)) return USAGE_PAUSE;
    return books.some(({ hasUnheard }) => hasUnheard) ? UNHEARD_PAUSE : undefined;
  }

  tell(): readonly string[] {
    return Array.from(this.#books, ([rule, book]) => ({ rule, parts: book.tell() }))
      .filter(({ parts }) => parts.length > 0)
      .map(writeTold);
  }

  /** Starts new parts, because a client was erased at this time. */
  cut(at: number): void {
    for (const book of this.#books.values()) book.cut(at);
  }

  /** Handles a message from the hub: a cut, or a confirmation of stored parts, which are then dropped. */
  heard(text: string): void {
    const cutAt = readCut(text);
    if (cutAt !== undefined) this.cut(cutAt);
    const through = readThrough(text);
    if (through === undefined) return;
    for (const [rule, book] of this.#books) book.heard(through[`${rule} ${book.source}`] ?? 0);
  }
}
