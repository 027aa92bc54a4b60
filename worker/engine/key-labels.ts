/** The display labels of this isolate's keys. `KEY_DISPLAY` sets how much of a key they reveal. */
import type { ClientStore } from "../../shared/isolate/clients.ts";
import { getTagAt, isEntryExpired } from "../../shared/isolate/view.ts";
import { LABEL_MAX, maskKey, parseKeyDisplay } from "../../shared/keys/display.ts";
import { hex64 } from "../../shared/keys/hash.ts";
import { type KeyHasher, parseTag } from "../../shared/keys/key.ts";
import type { CountedRequest, KeyAndCost } from "../../shared/rules/request-key.ts";
import type { RuleSet } from "../../shared/rules/rule-set.ts";
import { epochMs } from "../../shared/time.ts";
import { Labels } from "./labels.ts";

export class KeyLabels {
  /**
   * Returns the label of a request's key under a rule. The property is `undefined` if only hashes are
   * displayed.
   */
  readonly getLabel: ((requested: KeyAndCost, ruleIndex: number) => string) | undefined;
  /** Set by a plug-in that shows clients. A command needs a client's whole hash, and a decision only its tag. */
  keepsHashes = false;
  readonly #clients: ClientStore;
  readonly #display: ((text: string) => string) | undefined;
  /** The labels by key tag. */
  readonly #labels = new Labels<string>((tag) => {
    const { hi, lo } = parseTag(tag);
    const slot = this.#clients.table.lookup(hi, lo);
    return slot < 0 || isEntryExpired(this.#clients, slot, epochMs(Date.now()));
  });

  /** @param setting the variable `KEY_DISPLAY` */
  constructor(clients: ClientStore, setting: string | undefined) {
    this.#clients = clients;
    const display = parseKeyDisplay(setting);
    if (display === "hash") return;
    this.#display = display === "plain" ? (text) => text : maskKey;
    // The cast is safe, because the limiter passes a `CountedRequest` to everything that requests labels.
    this.getLabel = (requested, ruleIndex) =>
      this.formatLabel((requested as CountedRequest).getKeyText(ruleIndex)) ?? "";
  }

  /**
   * Returns the label for a key's text. It is truncated, because clients control the length of a key, and
   * isolates and owners store labels.
   */
  formatLabel(text: string): string | undefined {
    const formatted = this.#display?.(text);
    return formatted === undefined || formatted.length <= LABEL_MAX
      ? formatted
      : `${formatted.slice(0, LABEL_MAX - 1)}…`;
  }

  /** Stores the names of those of a request's clients that are in the client table. Call it right after counting. */
  remember(set: RuleSet, requested: CountedRequest): void {
    if (this.keepsHashes) for (const ruleIndex of set.indexes) this.#rememberHash(ruleIndex, requested);
    if (this.getLabel === undefined) return;
    for (const ruleIndex of set.indexes) {
      const hasher = this.#clients.hashers[ruleIndex] as KeyHasher;
      hasher.tag(requested.getKey(ruleIndex));
      if (this.#clients.table.lookup(hasher.hi, hasher.lo) >= 0)
        this.#labels.set(hex64(hasher.hi, hasher.lo), this.getLabel(requested, ruleIndex));
    }
  }

  #rememberHash(ruleIndex: number, requested: CountedRequest): void {
    const { table, hashers } = this.#clients;
    const hasher = hashers[ruleIndex] as KeyHasher;
    // The hasher still has the tag from the decision, so a known client is not hashed again.
    const slot = table.lookup(hasher.hi, hasher.lo);
    if (slot < 0 || table.getRest(slot, 0) !== 0) return;
    const rest = hasher.hashRest(requested.getKey(ruleIndex));
    // The tag is that of an earlier request if the decision has ended before this rule.
    if (table.isAt(slot, hasher.hi, hasher.lo)) table.setRest(slot, rest);
  }

  /** Returns the label of the client in a slot of the table, or `undefined` if none is known. */
  getBySlot(slot: number): string | undefined {
    return this.#labels.get(getTagAt(this.#clients, slot)) ?? this.#clients.getRecordAt(slot)?.label;
  }
}
