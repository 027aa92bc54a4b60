/**
 * Remembers the limit that the Worker's code passed with each client's latest request, for display. The client table
 * has no space for the limit of a client that is below the threshold.
 */
import type { ClientStore } from "../../../shared/isolate/clients/clients.ts";
import { getRuleAt } from "../../../shared/isolate/view.ts";
import type { KeyHasher } from "../../../shared/keys/key.ts";
import type { KeyAndCost } from "../../../shared/rules/keys/request-key.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { tagToId } from "./limited-client-set.ts";

/** Above this number of clients, about 50 bytes each, all are forgotten. Busy clients return with their next request. */
export const CODE_LIMITS_MAX = 4_096;

export class CodeLimits {
  readonly #clients: ClientStore;
  /** Keyed by 53 bits of the tag. */
  readonly #limits = new Map<number, number | "rule">();
  /** The versions of the rules for which code has passed a limit. The requests of other rules are not recorded. */
  readonly #versions = new Set<string>();
  #isComplete = true;

  constructor(clients: ClientStore) {
    this.#clients = clients;
  }

  record(request: KeyAndCost, ruleIndex: number): void {
    const limit = request.getLimit?.(ruleIndex) ?? "rule";
    if (limit === "rule" && this.#versions.size === 0) {
      return;
    }
    const { ruleId } = this.#clients.rules[ruleIndex] as Rule;
    if (typeof limit === "number") {
      this.#versions.add(ruleId);
    } else if (limit !== "rule" || !this.#versions.has(ruleId)) {
      return;
    }
    const hasher = this.#clients.hashers[ruleIndex] as KeyHasher;
    hasher.tag(request.getKey(ruleIndex));
    if (this.#limits.size > CODE_LIMITS_MAX) {
      this.#limits.clear();
      this.#isComplete = false;
    }
    this.#limits.set(tagToId(hasher), limit);
  }

  /** Returns `undefined` if the client has the limit of its rule or plan, and `null` if its limit was forgotten. */
  getBySlot(slot: number): number | null | undefined {
    const clients = this.#clients;
    const limit =
      this.#limits.get(tagToId(clients.table.getTag(slot))) ??
      clients.getRecordAt(slot)?.lease.limits.codeLimit;
    if (limit !== undefined) {
      return limit === "rule" ? undefined : limit;
    }
    return this.#isComplete || !this.#versions.has(getRuleAt(clients, slot).ruleId) ? undefined : null;
  }
}
