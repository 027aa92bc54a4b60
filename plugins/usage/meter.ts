/** Counts client usage under rules with `usage = true`, and buffers it until a collector has stored it. */

import type { RulePart } from "../../shared/isolate/part.ts";
import { hex64 } from "../../shared/keys/hash.ts";
import { KeyHasher, type KeyMessage } from "../../shared/keys/key.ts";
import type { KeyAndCost } from "../../shared/rules/request-key.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { type DurationMs, durationMs, type EpochMs } from "../../shared/time.ts";
import type { UsageRecorder } from "../../worker/plugin-hooks.ts";
import type { UsageIdentity } from "./logic/counter-table.ts";
import { parseUsageAck, parseUsageCut, stringifyRuleParts, USAGE_INTERVAL } from "./logic/parts.ts";
import type { PendingUsage } from "./logic/topic.ts";
import { type MeteredClient, UsageBuffer } from "./logic/usage-buffer.ts";

/**
 * The interval before unacknowledged usage is sent again. The hub itself waits for USAGE_INTERVAL before it
 * stores anything.
 */
const RESEND_INTERVAL: DurationMs = durationMs(2 * USAGE_INTERVAL);

/** Hashes by the rule's name, not by its version, so that clients keep their usage if the rule changes. */
export const createUsageHasher = (secret: Uint32Array, { name }: Pick<Rule, "name">): KeyHasher =>
  new KeyHasher(secret, `usage.${name}`);

export class UsageMeter implements UsageRecorder, PendingUsage {
  readonly #rules: readonly Rule[];
  readonly #hashers: readonly (KeyHasher | undefined)[];
  /** Keyed by rule name. Rules with the same name, such as the plans of one rule, share a buffer. */
  readonly #buffers: ReadonlyMap<string, UsageBuffer>;
  readonly #getLabel: ((request: KeyAndCost, ruleIndex: number) => string) | undefined;

  constructor(
    rules: readonly Rule[],
    isolate: string,
    secret: Uint32Array,
    getLabel?: (request: KeyAndCost, ruleIndex: number) => string,
  ) {
    this.#rules = rules;
    this.#getLabel = getLabel;
    this.#hashers = rules.map((rule) => (rule.usage === true ? createUsageHasher(secret, rule) : undefined));
    const names = new Set(rules.flatMap(({ usage, name }) => (usage === true ? [name] : [])));
    this.#buffers = new Map(Array.from(names, (name) => [name, new UsageBuffer(isolate)]));
  }

  count(request: KeyAndCost, { index, hi, lo, cost }: RulePart, isAdmitted: boolean, now: EpochMs): void {
    const buffer = this.#getBuffer(index);
    const found = buffer.find(hi, lo, now);
    const slot = found < 0 ? buffer.insert(hi, lo, this.#getIdentity(request, index)) : found;
    buffer.add(slot, cost, isAdmitted);
  }

  getUser(request: KeyAndCost, { index, hi, lo }: RulePart): MeteredClient {
    return { hi, lo, ...this.#getIdentity(request, index) };
  }

  #getIdentity(request: KeyAndCost, index: number): UsageIdentity {
    const key = this.getUsageKey(index, request.getKey(index));
    return this.#getLabel === undefined ? { key } : { key, label: this.#getLabel(request, index) };
  }

  /** Returns the key that identifies a client in usage records. */
  getUsageKey(ruleIndex: number, key: KeyMessage): string {
    const hasher = this.#hashers[ruleIndex] as KeyHasher;
    hasher.tag(key);
    return hex64(hasher.hi, hasher.lo);
  }

  add(ruleIndex: number, client: object, cost: number, now: EpochMs): void {
    this.#getBuffer(ruleIndex).addForClient(client as MeteredClient, cost, now);
  }

  /** Adds usage that a caller reports. */
  record(ruleIndex: number, key: KeyMessage, label: string | undefined, amount: number, now: EpochMs): void {
    const name = { key: this.getUsageKey(ruleIndex, key), ...(label !== undefined && { label }) };
    const { hi, lo } = this.#hashers[ruleIndex] as KeyHasher;
    this.add(ruleIndex, { hi, lo, ...name }, amount, now);
  }

  #getBuffer = (ruleIndex: number): UsageBuffer =>
    this.#buffers.get(this.#rules[ruleIndex]?.name ?? "") as UsageBuffer;

  get batchDelayMs(): DurationMs | undefined {
    const buffers = [...this.#buffers.values()];
    if (buffers.some(({ hasUnsent }) => hasUnsent)) return USAGE_INTERVAL;
    return buffers.some(({ hasUnacked }) => hasUnacked) ? RESEND_INTERVAL : undefined;
  }

  getPendingMessages(): readonly string[] {
    return Array.from(this.#buffers, ([rule, buffer]) => ({ rule, parts: buffer.takePartsToSend() }))
      .filter(({ parts }) => parts.length > 0)
      .map(stringifyRuleParts);
  }

  /** Starts new parts, because a client was erased at this time. */
  cut(at: number): void {
    for (const buffer of this.#buffers.values()) buffer.cut(at);
  }

  /** Handles a message from the hub: a cut, or an acknowledgement of stored parts, which are then dropped. */
  onMessage(text: string): void {
    const cutAt = parseUsageCut(text);
    if (cutAt !== undefined) this.cut(cutAt);
    const ackedSeqs = parseUsageAck(text);
    if (ackedSeqs === undefined) return;
    for (const [rule, buffer] of this.#buffers)
      buffer.acknowledge(ackedSeqs[`${rule} ${buffer.source}`] ?? 0);
  }
}
