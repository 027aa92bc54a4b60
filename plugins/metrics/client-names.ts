/**
 * Keeps the labels and the whole hashes of the clients in the client table. A decision needs only a client's tag, but the
 * dashboard shows its label, and a command needs its hash.
 */
import type { ClientStore } from "../../shared/isolate/clients/clients.ts";
import { getTagAt, isEntryExpired } from "../../shared/isolate/view.ts";
import { hex64 } from "../../shared/keys/hash.ts";
import { type KeyHasher, parseTag } from "../../shared/keys/key.ts";
import type { CountedRequest } from "../../shared/rules/keys/request-key.ts";
import type { RuleSet } from "../../shared/rules/rule-set.ts";
import { epochMs } from "../../shared/time.ts";
import type { ClientNames } from "../../worker/engine/hooks/plugin-hooks.ts";
import type { KeyLabels } from "../../worker/engine/key-labels.ts";
import { Labels } from "./labels.ts";

export class ClientNameStore implements ClientNames {
  readonly #clients: ClientStore;
  readonly #getLabel: KeyLabels["getLabel"];
  /** The labels by key tag. */
  readonly #labels = new Labels<string>((tag) => {
    const { hi, lo } = parseTag(tag);
    const slot = this.#clients.table.lookup(hi, lo);
    return slot < 0 || isEntryExpired(this.#clients, slot, epochMs(Date.now()));
  });

  constructor(clients: ClientStore, { getLabel }: KeyLabels) {
    this.#clients = clients;
    this.#getLabel = getLabel;
  }

  remember(set: RuleSet, parsedRequest: CountedRequest): void {
    for (const ruleIndex of set.indexes) {
      this.#rememberHash(ruleIndex, parsedRequest);
    }
    if (this.#getLabel === undefined) {
      return;
    }
    for (const ruleIndex of set.indexes) {
      const label = this.#getLabel(parsedRequest, ruleIndex);
      if (label === undefined) {
        continue;
      }
      const hasher = this.#clients.hashers[ruleIndex] as KeyHasher;
      hasher.tag(parsedRequest.getKey(ruleIndex));
      if (this.#clients.table.lookup(hasher.hi, hasher.lo) >= 0) {
        this.#labels.set(hex64(hasher.hi, hasher.lo), label);
      }
    }
  }

  #rememberHash(ruleIndex: number, parsedRequest: CountedRequest): void {
    const { table, hashers } = this.#clients;
    const hasher = hashers[ruleIndex] as KeyHasher;
    // The hasher still has the tag from the decision, so a known client is not hashed again.
    const slot = table.lookup(hasher.hi, hasher.lo);
    if (slot < 0 || table.getRest(slot, 0) !== 0) {
      return;
    }
    const rest = hasher.hashRest(parsedRequest.getKey(ruleIndex));
    // The tag is that of an earlier request if the decision has ended before this rule.
    if (table.isAt(slot, hasher.hi, hasher.lo)) {
      table.setRest(slot, rest);
    }
  }

  getBySlot(slot: number): string | undefined {
    return this.#labels.get(getTagAt(this.#clients, slot)) ?? this.#clients.getRecordAt(slot)?.label;
  }
}
